package import CoreTypes
package import SnapshotFile
package import SystemPackage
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
    func writeCheckpoint(_ delta: Delta) throws(MaintenanceFailure)

    /// Writes a snapshot of the last checkpoint. Durable and verified on return.
    ///
    /// - Parameters:
    ///   - path: the file to write; nil to write into `snapshots`, with the slot as the name.
    ///   - identity: the origin to record in the snapshot.
    func writeSnapshot(
        to path: FilePath?, in snapshots: SnapshotDirectory, identity: DirectoryIdentity, time: WallClockTime
    ) throws(MaintenanceFailure) -> SnapshotReport

    /// Builds a new store from a snapshot, next to this one. Blocks, and is durable on return.
    ///
    /// - Parameter afterStep: called periodically with the bytes stored since the last call. Return false to cancel.
    func prepare(
        from reader: SnapshotReader, afterStep: @escaping (_ byteCount: Int) -> Bool
    ) throws(MaintenanceFailure) -> PreparedStore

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

    /// Releases the memory of cached pages, after a bulk read whose data is unlikely to be needed soon.
    func releaseCachedPages()

    /// Releases the memory of cached pages if little was read since the last call. Called about once a second.
    func releaseCachedPagesIfIdle()

    /// Bytes on disk.
    var byteCount: Int { get }

    /// The store's own metrics, for `mntr` and the metrics endpoint.
    var figures: [(key: String, value: String)] { get }

    /// Closes the store. No method may be called afterwards.
    func close()
}
