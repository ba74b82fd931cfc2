package import CoreTypes
package import DurableLog
internal import SnapshotFile
package import ZnodeTree

/// Makes sure that the previous release can take over a directory, before this one acknowledges a write.
///
/// Releases up to 0.4 cannot read tables, but rebuild a missing store. So their file is removed only once a verified snapshot
/// and the log after it exist. Its space then suffices for that rebuild. Until then, the file overrides the tables.
package struct RollbackPreparation {
    private let directory: DataDirectory
    private let store: DiskStore
    private let needsSnapshot: Bool

    /// Call this before the log is opened. Returns nil if there is nothing to prepare.
    package init?(
        _ directory: DataDirectory, of known: DirectoryIdentity?, store: any EngineStore, checkpoint: Slot,
        isRestored: Bool,
        holdsUpgrades: Bool
    ) {
        guard let store = store as? DiskStore else { return nil }
        self.directory = directory
        self.store = store
        guard let known else {
            // The snapshot of an interrupted first start can have an earlier epoch, so it must be replaced.
            let hasSnapshot = (try? directory.snapshots.slots().isEmpty) == false
            needsSnapshot = isRestored && (store.hasLegacyFile || holdsUpgrades || hasSnapshot)
            return
        }
        guard store.hasLegacyFile else { return nil }
        needsSnapshot =
            DirectorySurveyor(directory, of: known).findSources(usesPeers: false, checkpoint: checkpoint).base == nil
    }

    /// Call this before a first start writes the identity, because the legacy file lacks a restored tree's epoch.
    package func run(_ tree: borrowing ZnodeTree, log: LogIdentity, replica: ReplicaID, time: WallClockTime)
        throws(EngineError)
    {
        if needsSnapshot, tree.appliedSlot > .none {
            var origin = DirectoryIdentity(
                cluster: log.clusterID, incarnation: log.incarnation, replica: replica, initialMembers: nil)
            origin.commandVersion = tree.commandVersion
            do throws(MaintenanceFailure) {
                _ = try store.writeSnapshot(in: directory.snapshots, identity: origin, time: time, JobControl())
            } catch {
                throw EngineError(
                    error.isOutOfSpace ? .diskFull : .directoryNotUsable,
                    "cannot write the snapshot that a rollback would need: \(error.message)")
            }
        }
        try store.removeLegacyFile()
    }
}
