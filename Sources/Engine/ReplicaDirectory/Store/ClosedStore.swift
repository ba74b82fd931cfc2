package import CoreTypes
internal import PosixIO
package import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// The operations on a closed store that a rebuild needs. The simulator implements them on its model of the store.
package protocol ClosedStore {
    func exists(in directory: DataDirectory) -> Bool

    /// The slot of the last checkpoint; nil if the store is missing or too corrupt to say.
    func checkpointSlot(in directory: DataDirectory) throws(MaintenanceFailure) -> Slot?

    /// Replaces the store with the contents of a snapshot, or with an empty store. Durable on return.
    ///
    /// - Returns: where the old store is kept, if there was one.
    /// - Throws: a permanent failure if the snapshot is corrupt.
    func replace(in directory: DataDirectory, with snapshot: SnapshotReader?) throws(MaintenanceFailure) -> FilePath?
}

/// The LMDB files of a data directory.
package struct ClosedDiskStore: ClosedStore {
    package init() {}

    package func exists(in directory: DataDirectory) -> Bool {
        StoreDirectory(directory.storePath).hasStore
    }

    package func checkpointSlot(in directory: DataDirectory) throws(MaintenanceFailure) -> Slot? {
        do throws(StoreError) {
            return try ZnodeStore.checkpointSlot(in: directory.storePath)
        } catch {
            throw MaintenanceFailure(error)
        }
    }

    package func replace(in directory: DataDirectory, with snapshot: SnapshotReader?) throws(MaintenanceFailure)
        -> FilePath?
    {
        do throws(StoreError) {
            let aside: FilePath?
            if let snapshot {
                aside = try ZnodeStore.restore(
                    in: directory.storePath, from: snapshot, keepsOld: true, afterStep: WorkProgress.loading(snapshot)
                ).aside
            } else {
                aside = try ZnodeStore.reset(in: directory.storePath)
            }
            // The recorded crashes and corruption concern the old store.
            StoreCrashCounter(in: directory.storePath, fileSystem: directory.fileSystem).pagesWereVerified()
            return aside
        } catch {
            var failure = MaintenanceFailure(error)
            failure.isPermanent = error.kind == .damagedSnapshot
            throw failure
        }
    }
}
