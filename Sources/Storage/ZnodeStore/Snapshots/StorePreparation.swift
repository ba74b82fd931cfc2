package import CoreTypes
package import SnapshotFile
package import SystemPackage
internal import ZnodeTree

/// Builds a new store file from a snapshot under a temporary name, even while the store is open. The snapshot may
/// still be growing. The next open removes the file, unless `ZnodeStore.switchToPrepared` was called first.
package final class StorePreparation {
    private let directory: FilePath
    /// Nil once the file is closed.
    private var load: BulkLoad?
    /// Set when the file is complete, durable and closed.
    package private(set) var result: (slot: Slot, zxid: Zxid, nodeCount: UInt64)?

    package init(in directory: FilePath, from reader: SnapshotReader) throws(StoreError) {
        self.directory = directory
        try StoreBuilder.removeTemporary(in: directory)
        do throws(StoreError) {
            load = try BulkLoad(StoreFiles.temporary(in: directory), reader)
        } catch {
            try? StoreBuilder.removeTemporary(in: directory)
            throw error
        }
    }

    /// Loads a few megabytes of rows. Must not be called again after an error.
    ///
    /// - Returns: the size of those rows; 0 if the reader has none at present.
    /// - Throws: `.damagedSnapshot` if the rows are not a complete, consistent state.
    package func step() throws(StoreError) -> Int {
        let meta = try load?.step()
        let byteCount = load?.stepByteCount ?? 0
        if let meta {
            load = nil
            result = (meta.appliedSlot, meta.lastZxid, meta.nodeCount)
        }
        return byteCount
    }

    /// Closes and removes the file, unless it has become the store's file.
    package func discard() throws(StoreError) {
        load = nil
        try StoreBuilder.removeTemporary(in: directory)
    }
}
