internal import CoreTypes
internal import SnapshotFile

/// Writes the snapshots in the data directory.
final class Snapshotter {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let store: any EngineStore
    private let threads: MaintenanceThreads
    private let cluster: ClusterView
    private let scheduler: MaintenanceScheduler
    private let snapshots: SnapshotDirectory
    private let wallClock: @Sendable () -> WallClockTime

    var waiters = JobWaiters<SnapshotReport>()
    /// The last snapshot that was begun. Its file can hold a later slot.
    private(set) var current = (control: JobControl(), slot: Slot.none, isRequested: false)

    /// A peer with a failed store stops if it gets no snapshot, so several attempts must fit into its wait.
    static let retryMillisecondsForPeer = Installation.repairMillisecondsMax / 6

    init(state: EngineState, scheduler: MaintenanceScheduler) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        cluster = state.cluster
        self.scheduler = scheduler
        store = state.parts.store
        threads = state.parts.threads
        snapshots = state.parts.directory.snapshots
        wallClock = state.parts.wallClock
    }

    /// - Parameter cleanUp: runs on the snapshot thread, once the new snapshot is verified.
    func start(cleanUp: @escaping @Sendable (Slot) -> Void) {
        let (control, identity, now) = (JobControl(), cluster.identity, wallClock())
        current = (control, scheduler.checkpointSlot, !scheduler[.snapshot].requests.isEmpty)
        scheduler.began(.snapshot, now: time.now)
        threads.snapshots.perform { [store, snapshots] in
            do throws(MaintenanceFailure) {
                let report = try store.writeSnapshot(in: snapshots, identity: identity, time: now, control)
                cleanUp(report.slot)
                return .snapshot(.success(report), StoredSnapshot.all(in: snapshots))
            } catch {
                return .snapshot(.failure(error), StoredSnapshot.all(in: snapshots))
            }
        } cancel: {
            .snapshot(.failure(.cancelled), nil)
        }
    }

    func ended(_ result: Result<SnapshotReport, MaintenanceFailure>) {
        var slot = current.slot
        switch result {
        case .success(let report):
            diagnostics.counters.snapshots += 1
            diagnostics.snapshotTimes.add(nanoseconds: report.milliseconds * 1_000_000)
            scheduler.snapshotWritten(slot: report.slot, now: time.now)
            slot = report.slot
        case .failure(let failure):
            if !failure.isCancellation { diagnostics.counters.failedSnapshots += 1 }
            scheduler.ended(.snapshot, failure: failure, now: time.now)
            // History may yield its space to the next attempt, and writes may be waiting for the log that it frees.
            if failure.isOutOfSpace, scheduler.plan.space.mayFitSnapshot {
                scheduler.retry(.snapshot, by: time.now.adding(milliseconds: 10_000))
            }
        }
        for waiter in waiters.take(where: { $0 <= slot }) { waiter.done(result) }
        if case .failure(let failure) = result, failure.isPermanent {
            faults.corruptionFound("a snapshot failed: \(failure.message)")
        }
    }
}
