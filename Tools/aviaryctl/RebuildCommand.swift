import ArgumentParser
import DirectoryTools
import ReplicaEngine
import ToolOutput

/// Rebuilds the store of a data directory.
struct RebuildCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebuild",
        abstract: "Rebuild the store from the newest intact snapshot and the transaction log.",
        discussion: """
            A server does this automatically if it finds the store corrupt at startup. Use this command for \
            corruption that only a full read finds; see "aviaryctl verify". No acknowledged write is lost: the \
            snapshot and the log are verified first, and without a gap they hold everything that the store held. \
            The old store is kept next to the new one. If both do not fit, the old store stays. The oldest history \
            yields its space only if the store is known to be corrupt.

            If a replayed write gets another result than the journal recorded, it is listed, and the exit status is 1.

            In a cluster, if the snapshot and the log are not sufficient, the next start gets the rest from the other \
            replicas. An intact store is then not replaced, unless they dispute it.

            Example:
              aviaryctl rebuild /var/lib/aviary
            """)

    @OptionGroup var place: DirectoryOptions

    func run() throws {
        printError("reading the snapshots and the transaction log")
        let report: RepairReport
        do throws(EngineError) {
            let rebuild = try OfflineRebuild(place.directory, logDirectory: place.logDirectory)
            printError("applying the transaction log, and compacting the store")
            let result = try rebuild.finish()
            report = rebuild.report
            for line in report.lines { print(line) }
            switch result {
            case .success(let byteCount): print("the new store takes \(size(byteCount))")
            case .failure(let error): printError("the store was not compacted: \(error)")
            }
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
        if report.hasChangedResults { throw ExitCode.failure }
    }
}
