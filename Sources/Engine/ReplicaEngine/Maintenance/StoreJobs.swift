internal import CoreTypes
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Writes checkpoints and snapshots on the maintenance threads. Each job ends with a `MaintenanceOutcome`.
final class StoreJobs {
    private let store: any EngineStore
    private let journal: Journal?
    private let maintenance: Maintenance
    private let cluster: ClusterView

    private let snapshots: SnapshotDirectory
    private let snapshotCountKept: Int
    private let wallClock: @Sendable () -> WallClockTime

    init(
        _ store: any EngineStore, _ journal: Journal?, _ maintenance: Maintenance, _ cluster: ClusterView,
        snapshots: SnapshotDirectory, snapshotCountKept: Int, wallClock: @escaping @Sendable () -> WallClockTime
    ) {
        (self.store, self.journal, self.maintenance, self.cluster) = (store, journal, maintenance, cluster)
        (self.snapshots, self.snapshotCountKept, self.wallClock) = (snapshots, snapshotCountKept, wallClock)
    }

    func writeCheckpoint(_ delta: Delta, allowsRuns: Bool) {
        let job: @Sendable () -> MaintenanceOutcome = { [store, journal] in
            journal?.flush()
            let start = MonotonicClock.nanoseconds
            do throws(MaintenanceFailure) {
                try store.writeCheckpoint(delta, allowsRuns: allowsRuns)
            } catch {
                return .checkpoint(.failure(error))
            }
            let milliseconds = (MonotonicClock.nanoseconds - start) / 1_000_000
            return .checkpoint(.success(CheckpointReport(slot: delta.meta.appliedSlot, milliseconds: milliseconds)))
        }
        maintenance.checkpoints.perform(job) {
            .checkpoint(.failure(MaintenanceFailure("cancelled because the store was closed")))
        }
    }

    /// - Parameters:
    ///   - path: nil for a snapshot in the data directory.
    ///   - isAwaited: whether a caller is waiting, so that the job must not queue behind a scheduled snapshot.
    func writeSnapshot(to path: FilePath?, isAwaited: Bool, done: @escaping Checkpointer.Completion) {
        let (store, snapshots, isOwn) = (store, snapshots, path == nil)
        let (identity, countKept, time) = (cluster.identity, snapshotCountKept, wallClock())
        let job: @Sendable () -> MaintenanceOutcome = {
            do throws(MaintenanceFailure) {
                let report = try store.writeSnapshot(to: path, in: snapshots, identity: identity, time: time)
                // An old snapshot that cannot be removed now is removed after the next one.
                if isOwn { _ = try? snapshots.keepNewest(countKept) }
                return .snapshot(.success(report), isOwn: isOwn, done)
            } catch {
                return .snapshot(.failure(error), isOwn: isOwn, done)
            }
        }
        (isAwaited ? maintenance.transfers : maintenance.snapshots).perform(job) {
            .snapshot(.failure(MaintenanceFailure("cancelled because the store was closed")), isOwn: isOwn, done)
        }
    }
}
