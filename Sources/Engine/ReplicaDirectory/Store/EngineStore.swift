package import CoreTypes
package import SnapshotFile
package import ZnodeTree

/// The engine's interface to its store, which holds the tree as of the last checkpoint, receives checkpoints and
/// produces snapshots.
///
/// The real store uses LMDB. Tests and the simulator use a model with the same contract. Checkpoints and snapshots
/// block, and run on the maintenance threads. The driver calls the other methods.
package protocol EngineStore: ZnodeBase {
    /// A message for the server log if the store's file was converted to another format when it was opened; otherwise
    /// nil.
    var conversionNotice: String? { get }

    /// Writes a frozen delta to the store atomically. Durable on return.
    @discardableResult
    func writeCheckpoint(_ delta: Delta, _ control: JobControl) throws(MaintenanceFailure)
        -> StoreWork

    var shape: StoreShape { get }

    /// Lets the runs take this much space from the next checkpoint on (article *Merging*).
    func allowRuns(byteCount: Int)

    /// Runs on the thread that writes checkpoints.
    func perform(_ step: StoreStep, _ control: JobControl) throws(MaintenanceFailure) -> StoreWork

    /// Writes a snapshot of the last checkpoint, with the slot as its name. Durable and verified on return.
    ///
    /// - Parameter identity: the origin to record in the snapshot.
    func writeSnapshot(
        in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime, _ control: JobControl
    ) throws(MaintenanceFailure) -> SnapshotReport

    /// Begins to build a new store next to this one, from a snapshot that may still be growing.
    func beginReplacement(from reader: SnapshotReader) throws(MaintenanceFailure) -> any StoreReplacement

    /// Replaces this store with the prepared one. Durable on return. No other thread may use the store meanwhile, and
    /// existing readers become invalid.
    ///
    /// - Throws: if the switch fails, which leaves the store closed.
    func switchToPrepared() throws(MaintenanceFailure)

    /// Verifies the whole last checkpoint, concurrently with other work.
    ///
    /// - Parameter afterBytes: called periodically with the bytes read since the last call. It may block. Return false
    ///   to cancel.
    /// - Returns: the corruption found, each finding with its file, position and remedy.
    /// - Throws: if the store could not be checked, which does not imply corruption.
    func scrub(afterBytes: @escaping @Sendable (Int) -> Bool) throws(MaintenanceFailure) -> [String]

    /// Throws `.damagedStore` if the store belongs to another cluster. Otherwise it now belongs to this one.
    func claim(for cluster: ClusterID) throws(EngineError)

    /// Does the periodic work of the store.
    ///
    /// - Returns: corruption that the store has found in the background.
    func tick(now: Tick) -> String?

    /// Records that the store is corrupt, so that the next start rebuilds it.
    func requireRebuild()

    /// A problem of the environment that slows the store down, with the remedy.
    var warning: String? { get }

    /// The store's own metrics, for `mntr` and the metrics endpoint.
    var metrics: [Metric] { get }

    /// Closes the store. No method may be called afterwards.
    func close()
}

extension EngineStore {
    package var warning: String? { nil }
    package func allowRuns(byteCount: Int) {}
    package func tick(now: Tick) -> String? { nil }
    package func claim(for cluster: ClusterID) throws(EngineError) {}
    /// Bytes on disk.
    package var byteCount: Int { shape.usedByteCount }
    package var hasRuns: Bool { shape.backlog.runCount > 0 }

    package func writeCheckpoint(_ delta: Delta) throws(MaintenanceFailure) {
        try writeCheckpoint(delta, JobControl())
    }
}

/// A store that is being built from a peer's snapshot. Used by one thread at a time.
package protocol StoreReplacement: AnyObject {
    /// Set once the whole snapshot is verified, and the new store is durable.
    var prepared: PreparedStore? { get }

    /// Loads a few megabytes of rows. Must not be called again after an error.
    ///
    /// - Returns: false if the snapshot has no further row at present.
    func advance() throws(MaintenanceFailure) -> Bool

    /// Frees the new store's space, unless `switchToPrepared` has made it the current one.
    func abandon()
}
