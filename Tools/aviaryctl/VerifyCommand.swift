import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Checks a whole data directory for corruption.
struct VerifyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Read every byte of a data directory and report corruption. Changes nothing.",
        discussion: """
            Checks the identity file, the transaction log, the store (pages, row checksums and parent-child \
            consistency) and the snapshots. A torn log tail that was never acknowledged is not corruption. In a \
            cluster, the next start fetches corrupt data from the peers. You can also give a snapshot file \
            (- for standard input), an archive, or, with --running, the directory of a running server, whose own \
            scrub checks its store.

            Example:
              aviaryctl verify /var/lib/aviary
              aviaryctl verify --json /var/lib/aviary
            """)

    @OptionGroup var place: DirectoryOptions
    @Flag(
        help: """
            Also rebuild the tree from the newest snapshot and the log, in a temporary directory next to the data \
            directory or else in TMPDIR, and compare it with the store.
            """)
    var replay = false
    @Flag(help: "Accept the directory of a running server, and read only its snapshots and transaction log.")
    var running = false
    @Flag(help: "Print one JSON array: part, whole, text.")
    var json = false

    func run() throws {
        if place.isFile {
            return try SnapshotCheck(file: place.directory, json: json).run()
        }
        let findings: [DirectoryCheck.Finding]
        let stopped: DirectoryCheck?
        do throws(EngineError) {
            stopped = try lock()
            findings = if let stopped { try check(stopped) } else { try checkHistory() }
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
        if json {
            print("[\(findings.map(object).joined(separator: ", "))]")
        } else {
            for finding in findings {
                print("\(finding.isWhole ? "intact " : "DAMAGED") \(finding.part): \(finding.text)")
            }
        }
        guard findings.contains(where: { !$0.isWhole }) else { return }
        let remedy =
            "to see the repair plan, \(stopped == nil ? "stop the server and " : "")run: aviaryctl repair \(place.directory) --dry-run"
        printError(StoppedDirectory.isThere(place.directory) ? remedy : "take a new backup with aviaryctl snapshot")
        throw ExitCode.damaged
    }

    /// Returns nil for an archive or a running server.
    private func lock() throws(EngineError) -> DirectoryCheck? {
        if StoppedDirectory.isArchive(place.directory) { return nil }
        do throws(EngineError) {
            return try DirectoryCheck(place.directory, logDirectory: place.logDirectory)
        } catch {
            guard error.kind == .directoryInUse else { throw error }
            guard running else {
                printError("to read the snapshots and transaction log of a running server, add --running")
                throw error
            }
            printError("\(place.directory) is in use, so its store is NOT checked; the server's scrub does that")
            return nil
        }
    }

    private var scratch: FilePath {
        let parent = place.directory + "/.."
        return FilePath(access(parent, W_OK) == 0 ? parent : ScratchOptions.defaultPath).appending("aviaryctl-replay")
    }

    private func check(_ stopped: DirectoryCheck) throws(EngineError) -> [DirectoryCheck.Finding] {
        let findings = try stopped.run { printError("reading \($0)") }.findings
        guard replay, findings.allSatisfy(\.isWhole) else { return findings }
        let directory = try StoppedDirectory(place.directory, logDirectory: place.logDirectory)
        let (isWhole, text) = try ReplayCheck(directory, scratch: scratch).run { printError($0) }
        return findings + [DirectoryCheck.Finding(part: "replay", isWhole: isWhole, text: text)]
    }

    private func checkHistory() throws(EngineError) -> [DirectoryCheck.Finding] {
        let check = HistoryCheck(
            try StoppedDirectory.history(
                at: place.directory, logDirectory: place.logDirectory, archive: nil, scratch: scratch))
        let findings = try check.run { printError("reading \($0)") }
        guard replay, findings.allSatisfy(\.isWhole) else { return findings }
        return findings + [try check.replay(scratch: scratch) { printError($0) }]
    }

    private func object(_ finding: DirectoryCheck.Finding) -> String {
        jsonObject([("part", .text(finding.part)), ("whole", .flag(finding.isWhole)), ("text", .text(finding.text))])
    }
}
