import ArgumentParser
import CoreTypes
import DirectoryTools
import Glibc
import ReplicaEngine
import SystemPackage
import ToolOutput

/// Creates a data directory from a snapshot, or from another directory or archive at a point in time.
struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create a data directory from a snapshot, for a standalone server or each server of a new cluster.",
        discussion: """
            The whole snapshot is verified first. The target directory must be empty or absent. If the command is \
            interrupted, run it again.

            The source can also be a data directory, or a log archive (aviary.archiveDir). These \
            allow point-in-time recovery to any zxid or time that their snapshots and logs cover. The source is \
            not changed.

            The result is a new cluster: it has a new ID, its sessions and ephemeral znodes are removed, and its \
            zxids start above those of the old cluster. If a cluster lost all its data, restore the same file on \
            every server and start them all. A single server of a working cluster needs no restore: start it with \
            an empty directory.

            Examples:
              aviaryctl restore /backup/snapshot-00000000000000004711 /var/lib/aviary
              gunzip < today.gz | aviaryctl restore - /var/lib/aviary
              aviaryctl restore /srv/old /srv/new --to-time 2026-03-01T04:05:06
              aviaryctl restore /mnt/archive /var/lib/aviary
            """)

    @Argument(help: "A snapshot file (- for standard input), a data directory, or a log archive.")
    var source: String
    @Argument(help: "The data directory to create.")
    var directory: String
    @Option(
        name: .customLong("log-dir"),
        help: "A separate directory for the new transaction log (dataLogDir). It must be empty too.")
    var logDirectory: String?
    @Option(
        name: .customLong("skip-zxids"),
        help: """
            Skip at least this many zxids. Only a cluster that was started with a wrong clock needs it. Use the same \
            value on every server.
            """)
    var skippedZxidCount: UInt64?
    @OptionGroup var past: PointInTimeOptions
    @Option(
        name: .customLong("source-log-dir"),
        help: "The transaction log directory (dataLogDir) of the source, if it is separate.")
    var sourceLogDirectory: String?
    @Flag(name: .customLong("dry-run"), help: "Check the source and the target, and change nothing.")
    var isDryRun = false
    @Flag(help: "Print one JSON object.")
    var json = false

    func validate() throws {
        guard skippedZxidCount ?? .max >= DirectoryRestore.skippedZxidCountMin else {
            throw ValidationError("--skip-zxids must be at least \(DirectoryRestore.skippedZxidCountMin)")
        }
        let isFile = source == "-" || !isSourceDirectory && access(source, F_OK) == 0
        guard !isFile || !past.isGiven && sourceLogDirectory == nil else {
            throw ValidationError(
                """
                \(source): a snapshot file holds a single point in time; to choose another, give the data \
                directory as the source and the snapshot as --from
                """
            )
        }
    }

    /// Whether the source is a data directory or archive, which allows point-in-time recovery.
    private var isSourceDirectory: Bool {
        var status = stat()
        return source != "-" && stat(source, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    func run() throws {
        let isNew = access(directory, F_OK) != 0
        // A dry run or a failed one may create the target to hold its scratch directory. Remove the target again if it
        // did not exist before. `rmdir` removes only an empty directory.
        defer { if isNew { rmdir(directory) } }
        do throws(EngineError) {
            guard isSourceDirectory else { return try restoreSnapshot() }
            let restore = makeRestore(of: source)
            let store = try makeStore()
            let base = isDryRun ? nil : try restore.run(movingStoreIn: store.folder)
            let found = withExtendedLifetime(store) { store.contents }
            report((found.slot, found.zxid, found.time, found.znodeCount), base: base)
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }

    private func restoreSnapshot() throws(EngineError) {
        let target = NewDirectory(directory, logDirectory: logDirectory)
        try target.refuseContents()
        try BackupSource(name: source).withFile(scratch: target.workBeginning) { file throws(EngineError) in
            let restore = makeRestore(of: file)
            let found = try restore.check()
            report(
                (found.slot, found.zxid, found.time, found.znodeCount), base: isDryRun ? nil : try restore.run(found))
        }
    }

    private func makeRestore(of snapshot: String) -> DirectoryRestore {
        var (lines, step) = (ProgressReporter(), DirectoryRestore.Progress.Step.verifying)
        return DirectoryRestore(
            snapshot: snapshot, to: directory, logDirectory: logDirectory, skippedZxidCount: skippedZxidCount ?? 0
        ) { progress in
            if progress.step != step { (lines, step) = (ProgressReporter(), progress.step) }
            let things = step == .endingSessions ? "sessions" : nil
            lines.note(step.rawValue, progress.done, of: progress.total, things)
        }
    }

    /// Builds the selected state of a directory or archive, in a scratch directory inside the target.
    private func makeStore() throws(EngineError) -> PointInTimeStore {
        let target = NewDirectory(directory, logDirectory: logDirectory)
        try target.refuseContents()
        let stopped = try openSource(scratch: target.workBeginning)
        try stopped.requireFinalState(at: past.moment.point)
        return try past.build(stopped, in: try ScratchDirectory(target.workBeginning))
    }

    private func openSource(scratch: FilePath) throws(EngineError) -> StoppedDirectory {
        let log = sourceLogDirectory
        let archive = past.archive.archive
        if let found = try StoppedDirectory.withoutIdentity(source, logDirectory: log, archive: archive) {
            return found
        }
        return try StoppedDirectory.history(at: source, logDirectory: log, archive: archive, scratch: scratch)
    }

    private func report(_ found: (slot: Slot, zxid: Zxid, time: WallClockTime, znodeCount: UInt64), base: RestoredBase?)
    {
        if json {
            var members: [(name: String, value: JSONValue)] = [
                ("snapshot", .text(source)), ("directory", .text(directory)), ("restored", .flag(base != nil)),
                ("slot", .number(found.slot.rawValue)), ("zxid", .number(found.zxid.rawValue)),
                ("time_ms", .number(UInt64(max(found.time.rawValue, 0)))), ("znodes", .number(found.znodeCount)),
            ]
            if let base { members += [("first_zxid", .number(base.zxid.rawValue + 1)), ("base", .text(base.text))] }
            return print(jsonObject(members))
        }
        print(
            "\(source): intact; \(found.znodeCount) znodes up to zxid 0x\(String(found.zxid.rawValue, radix: 16)), \(found.time.utcText)"
        )
        guard let base else { return print("\(directory): can be restored; nothing was changed") }
        print(
            "\(directory): restored; ready to start; base \(base.text), which must match on every server of a cluster")
    }
}
