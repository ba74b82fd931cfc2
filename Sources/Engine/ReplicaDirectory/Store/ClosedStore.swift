package import CoreTypes
package import SnapshotFile
package import SystemPackage
internal import ZnodeStore

/// What a survey has found in a store.
package struct StoreFinding: Sendable {
    /// The slot of the last checkpoint; `none` if there is none, or if it is unreadable.
    package var checkpoint: Slot
    /// Why the store cannot be used.
    package var fault: EngineError?

    package init(checkpoint: Slot = .none, fault: EngineError? = nil) {
        self.checkpoint = checkpoint
        self.fault = fault
    }
}

/// The operations on a closed store that a recovery needs. The simulator implements them on its model of the store.
package protocol ClosedStore {
    /// False for a model that only a peer's snapshot can replace.
    var isRebuildable: Bool { get }

    /// Reads the store's checkpoint, but not its rows. Changes nothing.
    func survey(in directory: DataDirectory, of cluster: ClusterID) -> StoreFinding

    /// See `StoreCrashCounter.rebuildBegins`.
    func rebuildBegins(in directory: DataDirectory)

    /// Replaces the store with the contents of a snapshot, or with an empty store. Durable on return.
    ///
    /// - Returns: where the old store is kept, if there was one.
    /// - Throws: a permanent failure if the snapshot is corrupt.
    func replace(in directory: DataDirectory, with snapshot: SnapshotReader?) throws(MaintenanceFailure) -> FilePath?
}

extension ClosedStore {
    package var isRebuildable: Bool { true }
    package func rebuildBegins(in directory: DataDirectory) {}
}

/// The LMDB files of a data directory.
package struct ClosedDiskStore: ClosedStore {
    /// The size up to which a survey checks all pages.
    private let checkedByteCountMax: Int
    /// Whether the caller verifies the whole store, which outweighs what the previous run has recorded about it.
    private let isVerified: Bool

    package init(checkedByteCountMax: Int = 0, isVerified: Bool = false) {
        self.checkedByteCountMax = checkedByteCountMax
        self.isVerified = isVerified
    }

    package func survey(in directory: DataDirectory, of cluster: ClusterID) -> StoreFinding {
        let path = directory.storePath
        let files = StoreDirectory(path, fileSystem: directory.fileSystem)
        guard files.hasStore else {
            return StoreFinding(fault: EngineError(.damagedStore, "the store was missing from \(path)"))
        }
        var finding = StoreFinding()
        let crashes = StoreCrashCounter(in: path, fileSystem: directory.fileSystem)
        do throws(StoreError) {
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            options.pagesCheckedByteCountMax = 0
            let store = try ZnodeStore.open(path, fileSystem: directory.fileSystem, options: options)
            try store.claim(for: cluster)
            finding.checkpoint = try store.meta()?.slot ?? .none
            if checkedByteCountMax > 0 {
                options.pagesCheckedByteCountMax = crashes.needsFullPageCheck ? .max : checkedByteCountMax
                _ = try ZnodeStore.open(path, fileSystem: directory.fileSystem, options: options)
            }
        } catch {
            finding.fault = EngineError(store: error)
        }
        if crashes.isRebuildRequired, !isVerified, finding.fault?.isAccessFailure != true,
            finding.fault?.kind != .newerVersion
        {
            finding.fault = EngineError(
                .damagedStore, "\(path): the previous run found corruption or failed with an I/O error")
        }
        return finding
    }

    package func rebuildBegins(in directory: DataDirectory) {
        StoreCrashCounter(in: directory.storePath, fileSystem: directory.fileSystem).rebuildBegins()
    }

    package func replace(in directory: DataDirectory, with snapshot: SnapshotReader?) throws(MaintenanceFailure)
        -> FilePath?
    {
        do throws(StoreError) {
            let aside: FilePath?
            if let snapshot {
                aside = try ZnodeStore.restore(
                    in: directory.storePath, fileSystem: directory.fileSystem, from: snapshot, keepsOld: true,
                    afterStep: WorkProgress.loading(snapshot)
                ).aside
            } else {
                aside = try ZnodeStore.reset(in: directory.storePath, fileSystem: directory.fileSystem)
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
