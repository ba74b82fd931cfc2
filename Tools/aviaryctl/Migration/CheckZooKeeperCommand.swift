import ArgumentParser
import ConfigurationParser
import ControlSocket
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput
import ZooKeeperMigration
import ZooKeeperServer

struct CheckZooKeeperCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-zookeeper",
        abstract: "Report the settings and znodes that would behave differently on Aviary.",
        discussion: """
            A problem prevents the move or affects clients, and makes the exit status 1. A note is a setting that \
            Aviary ignores or that its configuration must add. The import keeps running during the check.

            Example:
              aviaryctl check-zookeeper /etc/zookeeper/conf/zoo.cfg /var/lib/aviary
            """)

    @Argument(help: "ZooKeeper's zoo.cfg.") var config: String
    @Argument(help: "A data directory that follows ZooKeeper, or was imported from it.") var directory: String
    @Option(name: .customLong("log-dir"), help: "The transaction log directory (dataLogDir) of an imported directory.")
    var logDirectory: String?
    @Option(
        help: ArgumentHelp(
            "Aviary's configuration, which aviaryd --check reads. (default: assume a copy of ZooKeeper's)",
            valueName: "zoo.cfg"))
    var aviaryConfig: String?
    @OptionGroup var zooKeeper: ZooKeeperOptions
    @Flag(help: "Print one JSON object.") var json = false

    func run() async throws {
        try await exitingOnMigrationError {
            let source = try ZooKeeperSource(config, zooKeeper)
            let status = source.ownStatus
            let settings = try source.reread(version: status?.version ?? []).configuration
            var problems = settings.problems.map(\.description)
            problems += await changes(from: settings) + fileProblems(source, status)
            problems += try await znodeProblems(settings)
            let notes = settings.remarks.map(\.description)
            if json {
                print(
                    jsonObject([
                        ("problems", .list(problems.map { .text($0) })), ("notes", .list(notes.map { .text($0) })),
                    ]))
            } else {
                for note in notes { print("note: \(note)") }
                for problem in problems { print("problem: \(problem)") }
                print("\(problems.count) problems, \(notes.count) notes")
            }
            if !problems.isEmpty { throw ExitCode(1) }
        }
    }

    private func changes(from settings: ZooKeeperConfiguration) -> [String] {
        guard let aviaryConfig else { return settings.problemsOfCopy.map(\.description) }
        do {
            return settings.behavior.changes(in: try AviarySettings(aviaryConfig).behavior)
        } catch {
            return ["\(error)"]
        }
    }

    private func fileProblems(_ source: ZooKeeperSource, _ status: ZooKeeperStatus?) async -> [String] {
        guard let status, status.isServing else { return [] }
        do {
            try source.requireMode(of: status)
            _ = try await source.liveTail(from: status.zxid, reported: status.zxid)
            return []
        } catch {
            return ["\(error)"]
        }
    }

    private func znodeProblems(_ settings: ZooKeeperConfiguration) async throws -> [String] {
        printError("checking every znode in \(directory)")
        let limit = settings.file.server.frameByteCountMax
        guard access(NewDirectory(directory, logDirectory: nil).followPath.string, F_OK) == 0 else {
            let tree = try StoppedDirectory(directory, logDirectory: logDirectory).openTree()
            try tree.advance()
            return try MigrationCheck(frameByteCountMax: limit, hasSASL: settings.hasSASL).problems(in: tree)
        }
        let request = ControlMessage(("command", "check"), ("frame", "\(limit)"), ("sasl", "\(settings.hasSASL)"))
        return try await FollowProcess.ask(request, in: directory).values("problem")
    }
}
