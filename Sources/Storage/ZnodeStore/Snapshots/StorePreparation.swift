package import CoreTypes
package import PosixIO
package import SnapshotFile
package import SystemPackage
internal import ZnodeTree

/// Builds a new store from a snapshot under a temporary name, even while the store is open. The snapshot may still be growing.
/// The next open removes the result, unless `StoreDirectory.switchToPrepared` was called first.
package final class StorePreparation {
    private let directory: StoreDirectory
    private let reader: SnapshotReader
    /// Nil once the work has ended.
    private var builder: StoreBuilder?
    private var totals = RowTotals()
    /// Set when the new store is complete and durable.
    package private(set) var result: (slot: Slot, zxid: Zxid, nodeCount: UInt64)?

    private static let stepByteCount = 2 * 1_048_576

    package init(in directory: FilePath, fileSystem: any FileSystem = RealFileSystem(), from reader: SnapshotReader)
        throws(StoreError)
    {
        self.directory = StoreDirectory(directory, fileSystem: fileSystem)
        self.reader = reader
        builder = try StoreBuilder(in: self.directory)
    }

    /// Loads a few megabytes of rows. Must not be called again after an error.
    ///
    /// - Returns: the size of those rows; 0 if the reader has none at present.
    /// - Throws: `.damagedSnapshot` if the rows are not a complete, consistent state.
    package func step() throws(StoreError) -> Int {
        guard let builder else { return 0 }
        let reader = reader
        var byteCount = 0
        while byteCount < Self.stepByteCount, let section = try nextSection() {
            let key = reader.key
            if section == .system, !Section.isReplicated(systemKey: key) {
                throw refusal("a system row is corrupt, key \(key.hexadecimal)")
            }
            if let flaw = try totals.add(section, key, reader.value, to: builder) {
                throw refusal("\(flaw), key \(key.hexadecimal)")
            }
            byteCount += key.byteCount + reader.value.byteCount
        }
        guard reader.isAtEnd else { return byteCount }
        let meta = try checkedMeta()
        try builder.finish()
        self.builder = nil
        result = (meta.appliedSlot, meta.lastZxid, meta.nodeCount)
        return byteCount
    }

    /// Removes the new store, unless it has become the current one.
    package func discard() throws(StoreError) {
        builder = nil
        try directory.remove(directory.prepared.path)
    }

    /// Moves to the next row; nil if the reader has none.
    private func nextSection() throws(StoreError) -> Section? {
        let hasRow = try StoreError.ofSnapshots { () throws(SnapshotError) in try reader.moveToNext() }
        guard hasRow, let found = reader.section else { return nil }
        guard let section = Section(found) else { throw refusal("unknown section \(found.rawValue)") }
        return section
    }

    /// Compares the totals of all rows with the snapshot's meta row, header and footer.
    private func checkedMeta() throws(StoreError) -> MetaRow {
        guard let meta = totals.meta else { throw refusal("the meta row is missing") }
        if let flaw = totals.flaw { throw refusal(flaw) }
        // Larger values would leave no headroom for future slots and zxids.
        guard max(meta.appliedSlot.rawValue, meta.lastZxid.rawValue) <= 1 << 62 else {
            throw refusal("the slot or the zxid is out of range")
        }
        guard meta.appliedSlot == reader.header.slot, meta.lastZxid == reader.header.zxid,
            meta.snapshotDigest == reader.footer.digest
        else { throw refusal("the rows do not match the snapshot's slot, zxid or digest") }
        return meta
    }

    private func refusal(_ what: String) -> StoreError {
        StoreError(.damagedSnapshot, reader.path.string, "restore: \(what)")
    }
}
