internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// The read operations on one state of a store. Used by one thread at a time.
struct StoreView: ~Copyable {
    var tables: TableSet
    private let key = ByteBuilder(capacity: ZnodeKey.byteCountMax + 8)
    private let chunkKey = ByteBuilder(capacity: ChunkKey.byteCount)
    private let copies = PageCopies()

    init(_ tables: TableSet) { self.tables = tables }

    var path: String { tables.path }

    /// Reads one znode, and returns false if it does not exist. Verifies the row's checksum. Large data, which is
    /// stored in chunks outside the row, is verified against the hash in the row. O(log n), no allocation.
    func read(
        parent: NodeID, keyName: RawSpan, includingLargeData: Bool, into buffer: ZnodeBuffer
    ) throws(StorageFault) -> Bool {
        let key = key
        key.removeAll()
        ZnodeKey.append(parent: parent, keyName: keyName, to: key)
        let wanted = key.bytes
        guard let value = try value(of: wanted, in: .nodes) else {
            buffer.removeAll()
            return false
        }
        do throws(RowError) {
            try ZnodeRow.decode(key: wanted, value: value, into: buffer)
        } catch {
            throw StorageFault(error.description, path, "nodes", key: wanted)
        }
        guard buffer.isDataLeftOut, includingLargeData, !buffer.reuseLargeData() else { return true }
        try readLargeData(wanted, into: buffer)
        buffer.noteDataVerified()
        return true
    }

    /// Verifies the pages, but not the row's own checksum. The value is valid until the next search.
    @_lifetime(borrow self)
    func value(of key: RawSpan, in section: Section) throws(StorageFault) -> RawSpan? {
        do throws(LMDBError) {
            guard let value = try tables.find(key, in: section, using: copies) else { return nil }
            return try value.verified()
        } catch {
            throw StorageFault(error, section.name, key: key)
        }
    }

    /// Nil if the store has no checkpoint yet.
    func meta() throws(StoreError) -> MetaRow? {
        let key = SystemKey.meta
        do throws(StorageFault) {
            guard let value = unsafe try value(of: key.span.bytes, in: .system) else { return nil }
            guard let payload = unsafe SystemRow.payload(key: key.span.bytes, value: value) else {
                throw unsafe StorageFault("the checksum does not match", path, "system", key: key.span.bytes)
            }
            do throws(RowError) {
                return try MetaRow(payload: payload)
            } catch {
                throw unsafe StorageFault(error.description, path, "system", key: key.span.bytes)
            }
        } catch {
            throw StoreError(error, path: path)
        }
    }

    /// Appends a znode's chunks to `buffer`, which must hold the decoded row, and verifies their hash.
    func readLargeData(_ row: RawSpan, into buffer: ZnodeBuffer) throws(StorageFault) {
        buffer.beginData()
        let key = chunkKey
        let byteCount = Int(buffer.node.dataByteCount)
        var index = 0
        while buffer.data.byteCount < byteCount {
            ChunkKey.replace(key, node: buffer.node.id, index: index)
            guard let chunk = try unverifiedChunk(key.bytes), chunk.byteCount <= byteCount else { break }
            buffer.appendData(chunk)
            index += 1
        }
        let data = buffer.data
        guard data.byteCount == byteCount, hash64(data) == buffer.dataHash else {
            throw StorageFault(
                "the data in \(index) chunks does not match the hash in its row", path, "chunks", key: row)
        }
    }

    @_lifetime(borrow self)
    private func unverifiedChunk(_ key: RawSpan) throws(StorageFault) -> RawSpan? {
        do throws(LMDBError) {
            guard let value = try tables.find(key, in: .chunks, using: copies) else { return nil }
            return try value.unverified()
        } catch {
            throw StorageFault(error, Section.chunks.name, key: key)
        }
    }

    /// Calls `body` with the row or tombstone of each child after `keyName`, in key order, until it returns false.
    func forEachRow(
        below parent: NodeID, after keyName: RawSpan, before endName: [UInt8]? = nil,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        let start = Self.key(parent, keyName)
        let runs = runs(withChildrenOf: start.bytes)
        // The least key that follows it.
        start.append(zeros: 1)
        let end = Self.end(below: parent, endName)
        try scan(.nodes, from: start.bytes, before: end.bytes, runs: runs) { key, value throws(StorageFault) in
            let isTombstone = Section.nodes.isTombstone(byteCount: value.byteCount)
            return try body(key.extracting(droppingFirst: 8), isTombstone ? value.extracting(first: 0) : value)
        }
    }

    /// Ignores read faults, which the list itself reports.
    func unmergedRowCount(below parent: NodeID, countMax: Int) -> Int {
        guard !tables.manifest.runs.isEmpty else { return 0 }
        let start = Self.key(parent, RawSpan())
        var count = 0
        for run in tables.databases(.nodes, runs: runs(withChildrenOf: start.bytes), partition: nil) {
            guard count < countMax, var rows = try? Cursor(run, at: start.bytes) else { break }
            while count < countMax, rows.isAtRow, rows.key.begins(with: start.bytes) {
                count += 1
                try? rows.advance()
            }
        }
        return count
    }

    /// Ignores read faults, which the list itself reports.
    func tombstoneCount(below parent: NodeID, after: RawSpan, countMax: Int, continues: (RawSpan) -> Bool) -> Int {
        let start = Self.key(parent, after)
        let runs = runs(withChildrenOf: start.bytes)
        guard runs != 0 else { return 0 }
        var count = 0
        let end = Self.end(below: parent, nil)
        try? scan(.nodes, from: start.bytes, before: end.bytes, runs: runs) { key, value in
            guard Section.nodes.isTombstone(byteCount: value.byteCount) else {
                return key.equals(start.bytes) || continues(key.extracting(droppingFirst: 8))
            }
            count += 1
            return count < countMax
        }
        return count
    }

    /// The last `count` keys before `keyName` in the partitions, and in each run that has children of `parent`.
    func lastKeyNames(of parent: NodeID, before keyName: [UInt8]?, count: Int) throws(StorageFault) -> [[UInt8]] {
        let start = Self.key(parent, RawSpan())
        let end = Self.end(below: parent, keyName)
        var names: [[UInt8]] = []
        func collect(_ database: Database, from lowest: RowPosition, countMax: Int) throws(LMDBError) {
            var rows = try Cursor(database, at: end.bytes, isBackward: true)
            while rows.isAtRow, names.count < countMax, rows.key.begins(with: start.bytes),
                !lowest.isAfter(.nodes, rows.key)
            {
                names.append([UInt8](copying: rows.key.extracting(droppingFirst: 8)))
                try rows.advance()
            }
        }
        do throws(LMDBError) {
            let partitions = tables.partition(of: start.bytes, in: .nodes)...tables.partition(of: end.bytes, in: .nodes)
            for index in partitions.reversed() where names.count < count {
                let database = tables.newest(.nodes, runs: 0, partition: index)
                try collect(database, from: tables.manifest.partitions[index].start, countMax: count)
            }
            for run in tables.databases(.nodes, runs: runs(withChildrenOf: start.bytes), partition: nil) {
                try collect(run, from: RowPosition(), countMax: names.count + count)
            }
        } catch {
            throw StorageFault(error, "nodes", key: end.bytes)
        }
        return names
    }

    /// Calls `body` with the current rows of a section from a key on, until it returns false.
    func forEachRow(
        _ section: Section, from start: [UInt8] = [],
        _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        unsafe try scan(section, from: start.span.bytes, before: RawSpan(), runs: .max) {
            key, value throws(StorageFault) in
            section.isTombstone(byteCount: value.byteCount) ? true : try body(key, value)
        }
    }

    /// A buffer of its own, because the body of a scan may read through this view.
    private static func key(_ parent: NodeID, _ keyName: RawSpan) -> ByteBuilder {
        let key = ByteBuilder(capacity: 9 + keyName.byteCount)
        ZnodeKey.append(parent: parent, keyName: keyName, to: key)
        return key
    }

    /// The key of a child, or for nil the least key after all children.
    private static func end(below parent: NodeID, _ keyName: [UInt8]?) -> ByteBuilder {
        guard let keyName else { return key(NodeID(rawValue: parent.rawValue + 1), RawSpan()) }
        return unsafe key(parent, keyName.span.bytes)
    }

    /// The unmerged runs that may hold this key or later siblings.
    private func runs(withChildrenOf key: RawSpan) -> UInt64 {
        let parent = key.extracting(first: 8)
        var index = tables.partition(of: key, in: .nodes)
        var runs = tables.unmergedRuns(ofPartition: index)
        while let end = tables.end(ofPartition: index, in: .nodes), unsafe end.span.bytes.begins(with: parent) {
            index += 1
            runs |= tables.unmergedRuns(ofPartition: index)
        }
        return runs == 0 ? 0 : tables.candidates(among: runs, hash: hash64(parent))
    }

    /// Calls `body` with the newest row or tombstone of each key in a range, until it returns false.
    ///
    /// - Parameter end: empty for no bound.
    @inline(__always)
    private func scan(
        _ section: Section, from start: RawSpan, before end: RawSpan, runs: UInt64,
        _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        var partition = tables.partition(of: start, in: section)
        let first = ByteBuilder(capacity: start.byteCount)
        first.append(start)
        var fault: StorageFault?
        while true {
            // Runs have rows beyond the partition.
            let next = tables.end(ofPartition: partition, in: section) ?? []
            let isLast = unsafe next.isEmpty || !end.isEmpty && !next.span.bytes.precedes(end)
            let databases = tables.databases(
                section, runs: runs & tables.unmergedRuns(ofPartition: partition), partition: partition)
            let continues: Bool
            do throws(LMDBError) {
                var rows = try MergedCursor(databases, at: first.bytes)
                continues = unsafe try rows.forEachRow(before: isLast ? end : next.span.bytes) { key, value in
                    do throws(StorageFault) { return try body(key, value) } catch { fault = error }
                    return false
                }
            } catch {
                throw StorageFault(error, section.name, key: start)
            }
            if let fault { throw fault }
            guard continues, !isLast else { return }
            partition += 1
            first.removeAll()
            unsafe first.append(next.span.bytes)
        }
    }
}
