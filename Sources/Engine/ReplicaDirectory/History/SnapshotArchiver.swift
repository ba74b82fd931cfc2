package import CoreTypes
internal import DurableLog
internal import PosixIO
package import SnapshotFile
internal import Synchronization
package import SystemPackage

/// Adds the identity and snapshots to the log archive, and removes the history that is past its retention.
///
/// Invariant: after a successful update, the archive has a snapshot from which its log continues, unless that log
/// starts at the first slot. It does not matter whether this replica wrote the snapshot or received it.
package final class SnapshotArchiver: ArchiveSupplement {
    let identity: FilePath
    package let snapshots: SnapshotDirectory
    let retentionMilliseconds: UInt64?
    let wallClock: @Sendable () -> WallClockTime
    /// Until the first update: the last slot that the replica had at startup. Archived snapshots of later slots hold
    /// writes that a repair has given up.
    private let lastSlotAtStart: Mutex<Slot?>
    /// The last failed verification, which is repeated only after `retryMilliseconds`.
    private let failure = Mutex<(slot: Slot, time: Int64, error: any Error)?>(nil)

    /// See `AddressHistory.moveID`.
    private let moveID = Atomic<UInt32>(0)

    /// The time between archived snapshots, which bounds the log that a restore replays.
    private static let intervalMilliseconds: Int64 = 86_400_000
    private static let retryMilliseconds: Int64 = 600_000

    package init(
        identity: FilePath, snapshots: SnapshotDirectory, lastSlot: Slot, retentionMilliseconds: UInt64?,
        wallClock: @escaping @Sendable () -> WallClockTime
    ) {
        self.identity = identity
        self.snapshots = snapshots
        self.retentionMilliseconds = retentionMilliseconds
        self.wallClock = wallClock
        lastSlotAtStart = Mutex(lastSlot)
    }

    /// Archives the full segments of a directory whose log is not open, and the snapshot that they need.
    ///
    /// - Returns: a notice of the failure.
    package func archiveHistory(of directory: DataDirectory, _ owner: DirectoryIdentity, to place: FilePath) -> String?
    {
        let failure: String?
        do {
            let log = try StoppedLog(
                fileSystem: directory.fileSystem, directory: directory.logPath, dataDirectory: directory.path,
                policy: owner.policy, firstSlotNeeded: Slot(rawValue: .max))
            let oldest = try snapshots.slots().last { $0 >= log.extent.start }
            failure = log.archive(to: place, with: self, snapshot: oldest ?? .none)
        } catch {
            failure = "\(error)"
        }
        return failure.map { "the history could not be archived first: \($0)" }
    }

    package func note(moveID id: UInt32) { moveID.store(id, ordering: .relaxed) }

    /// A directory that has moved may be a copy, so it uses only a folder that it has created itself, or that an operator has marked.
    func claim(_ archive: LogArchive) throws {
        let id = moveID.load(ordering: .relaxed)
        let marker = archive.folder.appending("moved-\(id)")
        let fileSystem = snapshots.fileSystem
        if try id == 0 || fileSystem.exists(marker) { return }
        if try fileSystem.exists(archive.folder) && fileSystem.list(archive.folder).count > 0 {
            throw EngineError(
                .directoryNotUsable,
                "\(archive.folder) was written under other server addresses; in a clone, set another archive directory; if "
                    + "the cluster was renamed and its former servers are gone, create the empty file \(marker)")
        }
        try fileSystem.createDirectories(archive.folder)
        _ = try fileSystem.open(marker, [.write, .ensure])
        try fileSystem.syncDirectory(archive.folder)
    }

    func update(_ archive: LogArchive, logStart: Slot, snapshot: Slot, while shouldContinue: () -> Bool) throws {
        guard try archive.keep(identity, while: shouldContinue) else { return }
        let archived = SnapshotDirectory(archive.folder, fileSystem: snapshots.fileSystem)
        if let last = lastSlotAtStart.withLock({ $0 }) {
            try archive.setAside(try archived.slots().filter { $0 > last }.map(archived.path(of:)))
            lastSlotAtStart.withLock { $0 = nil }
        }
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
        let now = wallClock().rawValue
        if let last = failure.withLock({ $0 }), last.slot == first, now < last.time + Self.retryMilliseconds {
            throw last.error
        }
        do {
            try withoutActuallyEscaping(shouldContinue) { shouldContinue in
                try archived.verify(first) { _ in shouldContinue() }
            }
        } catch {
            failure.withLock { $0 = (first, now, error) }
            throw error
        }
        for file in obsolete where shouldContinue() { try archived.fileSystem.remove(file) }
        try archived.fileSystem.syncDirectory(archive.folder)
    }

    /// When a snapshot was taken; nil if it is missing or unreadable.
    private func time(of slot: Slot, in directory: SnapshotDirectory) -> Int64? {
        try? SnapshotReader(directory.path(of: slot), fileSystem: directory.fileSystem).header.time.rawValue
    }
}
