internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// Writes a delta as a run.
@safe struct CheckpointWriter {
    /// The former manifest, with the delta's rows pending in their partitions.
    private(set) var manifest: Manifest
    private(set) var counts = CheckpointCounts()
    let output: TableWriter
    private let former: TableSet
    private let copies = PageCopies()
    private var section = Section.nodes
    /// The partition of the last row.
    private var partition = 0
    /// The large data to write, which is in the delta's memory. Empty data removes the chunks.
    private var largeData: [NodeID: UnsafeRawBufferPointer] = unsafe [:]

    private static let rowsPerProgressUpdate = 1_024

    init(_ delta: Delta, after former: TableSet, number: Int, in folder: TableFolder) throws(StoreError) {
        self.former = former
        manifest = former.manifest
        output = try TableWriter(
            number, in: folder, filter: RunFilterBuilder(), rowByteCountMax: delta.rowByteCount + delta.byteCount)
    }

    mutating func write(_ delta: Delta, progress: WriteProgress) throws(StoreError) {
        try delta.forEachRow { row throws(StoreError) in
            try noteLargeData(of: row)
            try add(row.key, row.value)
            if row.isRemoved { counts.removedRowCount += 1 } else { counts.rowCount += 1 }
            let done = counts.rowCount + counts.removedRowCount
            guard done.isMultiple(of: Self.rowsPerProgressUpdate) else { return }
            guard progress(0.5 * Double(done) / Double(max(delta.count, done))) else {
                throw StoreError(.cancelled, former.path, "checkpoint")
            }
        }
        section = .chunks
        try addChunks()
        section = .system
        try delta.forEachSystemRow { key, value, isRemoved throws(StoreError) in
            try add(key, value.extracting(first: isRemoved ? 0 : value.byteCount))
        }
    }

    /// Accounts for rows that were replaced by shorter ones, which `add` does not notice.
    ///
    /// - Parameter byteCount: how much the tree's paths and data have shrunk.
    mutating func noteShrinkage(byteCount: Int) {
        let pairs = zip(manifest.partitions, former.manifest.partitions)
        let explained = pairs.reduce(0) { $0 + $1.0.removedByteCount - $1.1.removedByteCount }
        let rest = min(byteCount - explained, counts.rowCount * Limits.inlineDataByteCountMax)
        guard rest > 0 else { return }
        let added = pairs.map { $0.pendingByteCount - $1.pendingByteCount }
        let factor = Double(rest) / Double(added.reduce(1, +))
        for index in added.indices { manifest.partitions[index].removedByteCount += Int(Double(added[index]) * factor) }
    }

    private mutating func noteLargeData(of row: borrowing DeltaRow) throws(StoreError) {
        if row.largeDataChange == .replaced { unsafe largeData[row.node] = row.largeData.withUnsafeBytes { unsafe $0 } }
        guard row.replacesLargeRow, let stored = try find(row.key) else { return }
        let value = try stored.bytes()
        guard ZnodeRow.verify(key: row.key, value: value), let old = try? ZnodeRow.peek(value: value) else {
            throw StoreError(.damaged, former.path, "checkpoint: the row with key \(row.key.hexadecimal) is corrupt")
        }
        if row.largeDataChange == .unchanged, old.id == row.node { return }
        if unsafe largeData[old.id] == nil { unsafe largeData[old.id] = UnsafeRawBufferPointer(start: nil, count: 0) }
    }

    /// Writes all three chunks of each value, so that the empty ones delete those of a longer predecessor.
    private mutating func addChunks() throws(StoreError) {
        let key = ByteBuilder(capacity: ChunkKey.byteCount)
        for node in unsafe largeData.keys.sorted() {
            guard let buffer = unsafe largeData[node] else { continue }
            let data = unsafe RawSpan(_unsafeBytes: buffer)
            for (index, range) in ChunkKey.ranges(dataByteCount: data.byteCount).enumerated() {
                ChunkKey.replace(key, node: node, index: index)
                try add(key.bytes, data.extracting(range))
                if !range.isEmpty { counts.chunkCount += 1 }
            }
        }
    }

    /// - Parameter value: empty to delete the key.
    private mutating func add(_ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        partition = manifest.partition(of: key, in: section, from: partition)
        // Looking up every row would cost more than a better estimate of the freed space is worth.
        if value.isEmpty || section == .chunks, let old = try find(key) {
            let freed = value.isEmpty ? key.byteCount + old.byteCount : max(old.byteCount - value.byteCount, 0)
            manifest.partitions[partition].removedByteCount += freed
        } else if value.isEmpty {
            return
        }
        manifest.partitions[partition].pendingByteCount += key.byteCount + value.byteCount
        try output.append(section, key, value)
    }

    private func find(_ key: RawSpan) throws(StoreError) -> StoredValue? {
        do throws(LMDBError) { return try former.find(key, in: section, using: copies) } catch {
            throw StoreError(error)
        }
    }
}

/// The numbers of rows that one checkpoint changed.
package struct CheckpointCounts: Equatable, Sendable {
    /// Rows of znodes written.
    package var rowCount = 0
    /// The number of znode deletions, including those of rows that were never in the store.
    package var removedRowCount = 0
    package var chunkCount = 0
}
