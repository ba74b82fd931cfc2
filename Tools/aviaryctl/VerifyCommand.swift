import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import Synchronization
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
            instead of a directory.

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
    @Flag(help: "Print one JSON array: part, whole, text.")
    var json = false

    func run() throws {
        var status = stat()
        if stat(place.directory, &status) == 0, status.st_mode & S_IFMT == S_IFREG {
            return try VerifySnapshot.parse([place.directory] + (json ? ["--json"] : [])).run()
        }
        var findings: [DirectoryCheck.Finding]
        let progress = Mutex(ProgressReporter())
        do throws(EngineError) {
            findings = try DirectoryCheck(place.directory, logDirectory: place.logDirectory).run { part in
                printError("reading \(part)")
            } onProgress: { done, total in
                if total > 0 { progress.withLock { $0.note("checking the store", done, of: total, "znodes") } }
            }
            if replay, findings.allSatisfy(\.isWhole) {
                let directory = try StoppedDirectory(place.directory, logDirectory: place.logDirectory)
                let parent = place.directory + "/.."
                let isWritable = access(parent, W_OK) == 0
                let folder = FilePath(isWritable ? parent : ScratchOptions.defaultPath)
                let check = ReplayCheck(directory, scratch: folder.appending("aviaryctl-replay"))
                let (isWhole, text) = try check.run { printError($0) }
                findings.append(DirectoryCheck.Finding(part: "replay", isWhole: isWhole, text: text))
            }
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
        printError("to see the repair plan, run: aviaryctl repair \(place.directory) --dry-run")
        throw ExitCode.damaged
    }

    private func object(_ finding: DirectoryCheck.Finding) -> String {
        jsonObject([("part", .text(finding.part)), ("whole", .flag(finding.isWhole)), ("text", .text(finding.text))])
    }
}
