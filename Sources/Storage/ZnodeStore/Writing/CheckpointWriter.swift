internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// Writes a delta as a run. The newest runs go into it too while they are small, so that few runs accumulate.
@safe struct CheckpointWriter {
    /// The former manifest without the combined runs, and with the delta's rows pending in their partitions.
    private(set) var manifest: Manifest
    private(set) var counts = CheckpointCounts()
    let output: TableWriter
    private let former: TableSet
    private let combined: UInt64
    private var section = Section.nodes
    /// The rows of the combined runs in `section`.
    private var older: MergedCursor?
    /// The partition of the last row.
    private var partition = 0
    /// The large data to write, which is in the delta's memory. Empty data removes the chunks.
    private var largeData: [NodeID: UnsafeRawBufferPointer] = unsafe [:]

    private static let rowsPerProgressUpdate = 1_024
    /// A run of this size is always worth combining.
    private static let smallRunByteCount = 65_536

    init(_ delta: Delta, after former: TableSet, _ tuning: StoreTuning, number: Int, in folder: TableFolder)
        throws(StoreError)
    {
        self.former = former
        manifest = former.manifest
        let limit = tuning.combinedRunByteCountMax(baseByteCount: manifest.baseByteCount)
        var byteCount = delta.rowByteCount
        while let size = manifest.runs.first?.rowByteCount, size <= max(2 * byteCount, Self.smallRunByteCount),
            byteCount + size <= limit
        {
            byteCount += manifest.runs.removeFirst().rowByteCount
        }
        combined = TableSet.newestRuns(former.manifest.runs.count - manifest.runs.count)
        output = try TableWriter(number, in: folder, isRun: true, rowByteCountMax: byteCount + delta.byteCount)
    }

    mutating func write(_ delta: Delta, progress: WriteProgress) throws(StoreError) {
        try begin(.nodes)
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
        try begin(.chunks)
        try addChunks()
        try begin(.system)
        try delta.forEachSystemRow { key, value, isRemoved throws(StoreError) in
            try add(key, value.extracting(first: isRemoved ? 0 : value.byteCount))
        }
        try copyOlderRows(before: nil)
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

    private mutating func begin(_ next: Section) throws(StoreError) {
        try copyOlderRows(before: nil)
        section = next
        guard combined != 0 else { return }
        do throws(LMDBError) {
            older = try MergedCursor(former.databases(next, runs: combined, partition: nil), at: RawSpan())
        } catch {
            throw StoreError(error)
        }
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
        try copyOlderRows(before: key)
        advancePartition(to: key)
        // Looking up every row would cost more than a better estimate of the freed space is worth.
        if value.isEmpty || section == .chunks, let old = try find(key) {
            let freed = value.isEmpty ? key.byteCount + old.byteCount : max(old.byteCount - value.byteCount, 0)
            manifest.partitions[partition].removedByteCount += freed
        } else if value.isEmpty {
            // The key is absent already, but possibly only through a tombstone in a combined run.
            return combined == 0 ? () : try append(key, value)
        }
        manifest.partitions[partition].pendingByteCount += key.byteCount + value.byteCount
        try append(key, value)
    }

    /// Copies the combined runs' rows up to a key, and skips those with that key.
    private mutating func copyOlderRows(before limit: RawSpan?) throws(StoreError) {
        guard var rows = older.take() else { return }
        while rows.isAtRow {
            let key = rows.key
            var isReplaced = rows.isDuplicate
            if let limit {
                if limit.precedes(key) { break }
                if limit.equals(key) { isReplaced = true }
            }
            advancePartition(to: key)
            if !isReplaced, former.unmergedRuns(ofPartition: partition) >> rows.source & 1 == 1 {
                try append(key, rows.value.bytes())
            }
            do throws(LMDBError) { try rows.advance() } catch { throw StoreError(error) }
        }
        older = rows
    }

    /// Omits a tombstone that hides only rows of the combined runs.
    private func append(_ key: RawSpan, _ value: RawSpan) throws(StoreError) {
        if value.isEmpty, combined != 0, try find(key, ignoring: combined) == nil { return }
        try output.append(section, key, value)
    }

    private mutating func advancePartition(to key: RawSpan) {
        while partition + 1 < manifest.partitions.count, !manifest.partitions[partition + 1].start.isAfter(section, key)
        {
            partition += 1
        }
    }

    private func find(_ key: RawSpan, ignoring runs: UInt64 = 0) throws(StoreError) -> StoredValue? {
        do throws(LMDBError) { return try former.find(key, in: section, ignoring: runs) } catch {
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
