internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage

/// Adds the identity and snapshots to the log archive, and removes the history that is past its retention.
///
/// Invariant: after a successful update, the archive has a snapshot from which its log continues, unless that log
/// starts at the first slot. It does not matter whether this replica wrote the snapshot or received it.
struct SnapshotArchiver: ArchiveSupplement {
    let identity: FilePath
    let snapshots: SnapshotDirectory
    let retentionMilliseconds: UInt64?
    let wallClock: @Sendable () -> WallClockTime

    /// The time between archived snapshots, which bounds the log that a restore replays.
    private static let intervalMilliseconds: Int64 = 86_400_000

    func update(_ archive: LogArchive, logStart: Slot, snapshot: Slot, while shouldContinue: () -> Bool) throws {
        guard try archive.keep(identity, while: shouldContinue) else { return }
        let archived = SnapshotDirectory(archive.folder, fileSystem: snapshots.fileSystem)
        var newest = try archived.slots().first { time(of: $0, in: archived) != nil } ?? .none
        if snapshot > newest, newest < logStart || isDue(snapshot, after: time(of: newest, in: archived)) {
            guard try archive.keep(snapshots.path(of: snapshot), while: shouldContinue) else { return }
            newest = snapshot
        }
        guard newest >= logStart else {
            throw EngineError(
                .directoryNotUsable,
                "\(archive.folder) has no snapshot of slot \(logStart.rawValue) or later, where its log begins; take "
                    + "one with aviaryctl snapshot")
        }
        try prune(archive, archived, through: snapshot, while: shouldContinue)
    }

    private func isDue(_ snapshot: Slot, after last: Int64?) -> Bool {
        guard let time = time(of: snapshot, in: snapshots) else { return false }
        return last.map { !(0..<Self.intervalMilliseconds).contains(time - $0) } ?? true
    }

    /// Removes the files that precede the newest snapshot from before the retention period, once it is verified.
    private func prune(
        _ archive: LogArchive, _ archived: SnapshotDirectory, through newest: Slot, while shouldContinue: () -> Bool
    ) throws {
        guard let retentionMilliseconds else { return }
        let (slots, limit) = (try archived.slots(), wallClock().rawValue - Int64(retentionMilliseconds))
        guard let first = slots.first(where: { $0 <= newest && time(of: $0, in: archived) ?? .max <= limit }) else {
            return
        }
        let obsolete = slots.filter { $0 < first }.map(archived.path(of:)) + (try archive.segments(through: first))
        guard !obsolete.isEmpty else { return }
        try withoutActuallyEscaping(shouldContinue) { shouldContinue in
            try archived.verify(first) { _ in shouldContinue() }
        }
        for file in obsolete where shouldContinue() { try archived.fileSystem.remove(file) }
        try archived.fileSystem.syncDirectory(archive.folder)
    }

    /// When a snapshot was taken; nil if it is missing or unreadable.
    private func time(of slot: Slot, in directory: SnapshotDirectory) -> Int64? {
        try? SnapshotReader(directory.path(of: slot), fileSystem: directory.fileSystem).header.time.rawValue
    }
}
