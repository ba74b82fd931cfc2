import ArgumentParser
import ConfigurationParser
import ControlSocket
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput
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
    @OptionGroup var properties: PropertyOptions
    @Flag(help: "Print one JSON object.") var json = false

    func run() async throws {
        try await exitingOnMigrationError {
            let settings = try ZooKeeperConfiguration(path: config, properties: properties.all)
            let problems = try await settings.problems.map(\.description) + znodeProblems(settings)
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
