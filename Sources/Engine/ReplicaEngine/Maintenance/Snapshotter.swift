internal import CoreTypes
internal import PosixIO
internal import SnapshotFile

/// Writes the snapshots in the data directory, and removes the obsolete ones.
final class Snapshotter {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let store: any EngineStore
    private let maintenance: Maintenance
    private let cluster: ClusterView
    private let scheduler: MaintenanceScheduler
    private let snapshots: SnapshotDirectory
    private let countKept: Int
    private let wallClock: @Sendable () -> WallClockTime

    var waiters = JobWaiters<SnapshotReport>()
    /// The last snapshot that was begun. Its file can hold a later slot.
    private(set) var current = (control: JobControl(), slot: Slot.none, isRequested: false)
    /// The snapshots in the data directory, newest first.
    private(set) var files: [StoredSnapshot] = []

    /// A peer with a failed store stops if it gets no snapshot, so several attempts must fit into its wait.
    static let retryMillisecondsForPeer = Installation.repairMillisecondsMax / 6

    init(
        _ time: DriverClock, _ diagnostics: Diagnostics, _ faults: Faults, _ cluster: ClusterView,
        _ scheduler: MaintenanceScheduler, parts: EngineParts
    ) {
        (self.time, self.diagnostics, self.faults) = (time, diagnostics, faults)
        (self.cluster, self.scheduler, store, maintenance) = (cluster, scheduler, parts.store, parts.maintenance)
        (snapshots, countKept, wallClock) = (
            parts.directory.snapshots, parts.options.snapshotCountKept, parts.wallClock
        )
        if parts.snapshotSlot > .none { listFiles() }
    }

    func listFiles() { files = StoredSnapshot.all(in: snapshots) }

    /// - Parameter corrupt: the snapshots to remove once the new one is verified.
    func start(replacing corrupt: [Slot]) {
        let (control, identity, now) = (JobControl(), cluster.identity, wallClock())
        current = (control, scheduler.checkpointSlot, !scheduler[.snapshot].requests.isEmpty)
        scheduler.began(.snapshot, now: time.now)
        let count = scheduler.space.dropsOldSnapshots ? 1 : countKept
        if count < countKept {
            diagnostics.log("keeping only the next snapshot, because disk space is low", ["removed": files.count])
        }
        // If the reserve is missing, the older snapshots must make room first.
        let makesRoom =
            count < files.count && count == 1 && scheduler.space.freeByteCount < scheduler.space.copyByteCount
        maintenance.snapshots.perform { [store, snapshots, newest = scheduler.snapshotSlot] in
            if makesRoom, (try? snapshots.verify(newest) { _ in !control.isCancelled }) != nil {
                _ = try? snapshots.keepNewest(1, through: newest)
            }
            do throws(MaintenanceFailure) {
                let report = try store.writeSnapshot(in: snapshots, identity: identity, time: now, control)
                // A file that cannot be removed now is removed after the next snapshot.
                for slot in corrupt where slot != report.slot {
                    try? snapshots.fileSystem.remove(snapshots.path(of: slot))
                }
                _ = try? snapshots.keepNewest(count, through: report.slot)
                return .snapshot(.success(report), StoredSnapshot.all(in: snapshots))
            } catch {
                return .snapshot(.failure(error), StoredSnapshot.all(in: snapshots))
            }
        } cancel: {
            .snapshot(.failure(.cancelled), [])
        }
    }

    func ended(_ result: Result<SnapshotReport, MaintenanceFailure>, files: [StoredSnapshot]) {
        self.files = files
        var slot = current.slot
        switch result {
        case .success(let report):
            diagnostics.counters.snapshots += 1
            scheduler.snapshotWritten(slot: report.slot, now: time.now)
            slot = report.slot
        case .failure(let failure):
            if !failure.isCancellation { diagnostics.counters.failedSnapshots += 1 }
            scheduler.ended(.snapshot, failure: failure, now: time.now)
            // The disk may have filled after this attempt began. The next one removes the older snapshots first.
            if failure.isOutOfSpace, files.count > 1, scheduler.space.dropsOldSnapshots {
                scheduler.retry(.snapshot, by: time.now.adding(milliseconds: 10_000))
            }
        }
        for waiter in waiters.take(where: { $0 <= slot }) { waiter.done(result) }
        if case .failure(let failure) = result, failure.isPermanent {
            faults.corruptionFound("a snapshot failed: \(failure.message)")
        }
    }
}

struct StoredSnapshot {
    var slot: Slot
    var byteCount: Int

    static func all(in directory: SnapshotDirectory) -> [StoredSnapshot] {
        ((try? directory.slots()) ?? []).map { slot in
            let byteCount = try? directory.fileSystem.open(directory.path(of: slot), []).byteCount()
            return StoredSnapshot(slot: slot, byteCount: Int(clamping: byteCount ?? 0))
        }
    }
}
