import ArgumentParser
import CoreTypes
import DirectoryTools
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Recovers the data of a cluster that has permanently lost its quorum.
struct RecoverQuorumCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover-quorum",
        abstract: "Merge the remaining data directories of a cluster that lost its quorum into one snapshot.",
        discussion: """
            Stop all remaining servers and list their data directories. They may be corrupt in different places. \
            Their logs are merged as a new leader would merge them. With a majority of the voters, every \
            acknowledged write is recovered. With fewer, the newest writes may be missing, so the command needs --lossy. \
            Give the servers' own directories: an older copy of one lacks writes, and is not always recognized.

            The directories are not changed. Restore the snapshot into an empty directory on every server of the \
            new cluster. The old servers cannot join the new cluster by accident.

            Example:
              aviaryctl recover-quorum /srv/one /srv/two --to /backup/left
              aviaryctl restore /backup/left /var/lib/aviary
            """)

    @Argument(help: "The remaining data directories.")
    var directories: [String]
    @Option(
        name: .customLong("log-dir"),
        help:
            "The transaction log directory (dataLogDir), if it is separate. Give one per data directory, in order.")
    var logDirectories: [String] = []
    @Option(name: .customLong("to"), help: "Where to write the snapshot. The file must not hold another backup.")
    var target: String
    @OptionGroup var loss: LossOptions
    @Flag(help: "Print one JSON object.")
    var json = false

    func validate() throws {
        if target == "-" { throw ValidationError("--to must be a file, because the report goes to standard output") }
        guard Set(directories.map(resolvedPath)).count == directories.count else {
            throw ValidationError("give each data directory once")
        }
        guard logDirectories.isEmpty || logDirectories.count == directories.count else {
            throw ValidationError("--log-dir: give one for each of the \(directories.count) directories, or none")
        }
    }

    func run() throws {
        do throws(EngineError) {
            var opened: [StoppedDirectory] = []
            for (index, directory) in directories.enumerated() {
                let log = logDirectories.isEmpty ? nil : logDirectories[index]
                opened.append(try StoppedDirectory(directory, logDirectory: log))
            }
            let report = try QuorumRecovery(opened).run(to: FilePath(target), isLossy: loss.lossy) { printError($0) }
            report.omissions.report()
            if json { print(jsonObject(members(report))) } else { lines(report).forEach { print($0) } }
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }

    private func lines(_ report: QuorumRecovery.Report) -> [String] {
        let names = report.replicas.map { "\($0.rawValue)" }.joined(separator: ", ")
        var lines = ["remaining replicas: \(names), of \(report.voterCount) voters"]
        if report.unconfirmedSlotCount > 0 {
            lines.append(
                """
                the last \(report.unconfirmedSlotCount) slots are included, although no remaining server knows \
                whether they were committed
                """
            )
        }
        if report.omissions.losses.isEmpty { lines.append("every acknowledged write was recovered") }
        let written = report.written
        lines.append(
            "\(target): \(written.znodeCount) znodes up to zxid \(hexadecimal(written.zxid.rawValue)), "
                + "\(TimeText.text(written.time)); restore it on every server of the new cluster")
        return lines
    }

    private func members(_ report: QuorumRecovery.Report) -> [(name: String, value: JSONValue)] {
        [
            ("file", .text(target)), ("complete", .flag(report.omissions.losses.isEmpty)),
            ("quorum", .flag(report.isQuorum)),
            ("replicas", .list(report.replicas.map { .number(UInt64($0.rawValue)) })),
            ("voters", .number(UInt64(report.voterCount))),
            ("unconfirmed_slots", .number(UInt64(report.unconfirmedSlotCount))),
            ("damaged_slots", .list(report.damagedSlots.map { .number($0.rawValue) })),
            ("znodes", .number(report.written.znodeCount)), ("zxid", .number(report.written.zxid.rawValue)),
            ("time_ms", .signed(report.written.time.rawValue)),
        ]
    }
}
