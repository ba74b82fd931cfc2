internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// A read transaction with the store's read operations. Used by one thread at a time.
struct StoreView: ~Copyable {
    let transaction: ReadTransaction
    let file: StoreFile
    let databases: StoreDatabases
    /// Nil if this state has no runs.
    let runs: RunSet?
    let path: String
    private let key = ByteBuilder(capacity: ZnodeKey.byteCountMax + 8)
    private let chunkKey = ByteBuilder(capacity: ChunkKey.byteCount)

    /// A view of the newest state.
    init(_ file: StoreFile) throws(StoreError) { try self.init(file, try file.beginReading()) }

    init(_ file: StoreFile, _ transaction: consuming ReadTransaction) throws(StoreError) {
        let runs = try file.runSet(transaction)
        self.runs = runs
        self.transaction = transaction
        self.file = file
        databases = file.databases
        path = file.path
    }

    /// Reads one znode, and returns false if it does not exist. Verifies the row's checksum. Large data, which is
    /// stored in chunks outside the row, is verified against the hash in the row. O(log n), no allocation.
    func read(
        parent: NodeID, keyName: RawSpan, includingLargeData: Bool, into buffer: ZnodeBuffer
    ) throws(StorageFault) -> Bool {
        let key = key
        key.removeAll()
        ZnodeKey.append(parent: parent, keyName: keyName, to: key)
        let wanted = key.bytes
        guard let value = try nodeValue(wanted) else {
            buffer.removeAll()
            return false
        }
        do throws(RowError) {
            try ZnodeRow.decode(key: wanted, value: value, into: buffer)
        } catch {
            throw StorageFault(error.description, path, "nodes", key: wanted)
        }
        if buffer.isDataLeftOut, includingLargeData { try readLargeData(wanted, into: buffer) }
        return true
    }

    /// Returns the newest row of a znode, unverified, or nil if the znode does not exist.
    @_lifetime(borrow self)
    func nodeValue(_ key: RawSpan) throws(StorageFault) -> RawSpan? {
        if let value = try runValue(key) {
            if Tombstone.matches(key: key, value: value) { return nil }
            return unsafe _overrideLifetime(value, borrowing: self)
        }
        do throws(LMDBError) {
            return try transaction.value(databases.nodes, key)
        } catch {
            throw StorageFault(error, "nodes", key: key)
        }
    }

    /// Returns the row or tombstone in the newest run that has the key.
    @_lifetime(borrow self)
    func runValue(_ key: RawSpan) throws(StorageFault) -> RawSpan? {
        guard let runs else { return nil }
        var candidates = runs.candidates(for: key)
        while candidates != 0 {
            let database = runs.databases[candidates.trailingZeroBitCount]
            do throws(LMDBError) {
                if let value = try transaction.value(database, key) { return value }
                guard try provesAbsence(of: key, in: database) else { break }
            } catch {
                throw StorageFault(error, "run", key: key)
            }
            candidates &= candidates - 1
        }
        guard candidates == 0 else { throw StorageFault("a row next to the key is corrupt", path, "run", key: key) }
        return nil
    }

    /// Whether the rows on both sides of a missing key are intact, and no rows are hidden between them. Corruption in a
    /// run would otherwise uncover an older row, which has a valid checksum.
    private func provesAbsence(of key: RawSpan, in run: Database) throws(LMDBError) -> Bool {
        var cursor = try transaction.cursor(run)
        let hasNext = try cursor.move(toOrAfter: key)
        if hasNext, !key.precedes(cursor.key) || !ZnodeRow.verify(key: cursor.key, value: cursor.value) { return false }
        if hasNext, !transaction.isCompleteAppendedPage(holding: cursor.key) { return false }
        guard try hasNext ? cursor.moveToPrevious() : cursor.moveToLast() else { return hasNext }
        return cursor.key.precedes(key) && ZnodeRow.verify(key: cursor.key, value: cursor.value)
            && transaction.isCompleteAppendedPage(holding: cursor.key)
    }

    /// Returns the value of a row in the system database, or nil if there is none. Does not verify its checksum.
    @_lifetime(borrow self)
    func systemValue(_ key: RawSpan) throws(StorageFault) -> RawSpan? {
        do throws(LMDBError) {
            return try transaction.value(databases.system, key)
        } catch {
            throw StorageFault(error, "system", key: key)
        }
    }

    /// Nil if the store has no checkpoint yet.
    func meta() throws(StoreError) -> MetaRow? {
        let key = SystemKey.meta
        do throws(StorageFault) {
            guard let value = unsafe try systemValue(key.span.bytes) else { return nil }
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

    /// Reads znode data that is too large for its row from the chunks database, and verifies its hash. Appends it to
    /// `buffer`, which must hold the decoded row.
    func readLargeData(_ row: RawSpan, into buffer: ZnodeBuffer) throws(StorageFault) {
        buffer.beginData()
        let byteCount = Int(buffer.node.dataByteCount)
        let found = try forEachChunk(of: buffer.node.id) { piece in
            guard buffer.data.byteCount + piece.byteCount <= byteCount else { return false }
            buffer.appendData(piece)
            return true
        }
        let data = buffer.data
        guard data.byteCount == byteCount, hash64(data) == buffer.dataHash else {
            throw StorageFault(
                "the data in \(found) chunks does not match the hash in its row", path, "chunks", key: row)
        }
    }

    /// Calls `body` with each chunk of a znode's large data in order, until it returns false. Returns the number
    /// visited.
    @discardableResult
    func forEachChunk(
        of node: NodeID, _ body: (_ piece: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) -> Int {
        let key = chunkKey
        var count = 0
        ChunkKey.replace(key, node: node, index: 0)
        let prefix = key.bytes.extracting(0..<ChunkKey.prefixByteCount)
        try forEachRow(databases.chunks, "chunks", from: key.bytes) { found, value throws(StorageFault) in
            guard found.begins(with: prefix) else { return false }
            guard ChunkKey.parse(found)?.index == count else {
                throw StorageFault("chunk \(count) is missing", path, "chunks", key: found)
            }
            count += 1
            return try body(value)
        }
        return count
    }

    /// Calls `body` with the row of each child after `keyName`, in key order, until it returns false.
    @discardableResult
    func forEachChild(
        of parent: NodeID, after keyName: RawSpan, end: [UInt8]? = nil,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) -> Int {
        // Use a separate key buffer, because `body` may read through this view.
        let start = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        ZnodeKey.append(parent: parent, keyName: keyName, to: start)
        let first = start.bytes
        let prefix = first.extracting(0..<8)
        let (unmerged, bound) = (runs?.databases(withChildrenOf: prefix) ?? [], end ?? [])
        var skippedCount = 0
        try forEachNode(from: first, in: unmerged, within: prefix, includingTombstones: true) {
            key, value throws(StorageFault) in
            guard key.begins(with: prefix) else { return false }
            if key.equals(first) { return true }
            let name = key.extracting(8..<key.byteCount)
            guard !unmerged.isEmpty, Tombstone.matches(key: key, value: value) else { return try body(name, value) }
            if end != nil, unsafe !name.precedes(bound.span.bytes) { return false }
            skippedCount += 1
            return true
        }
        return skippedCount
    }

    /// Ignores read faults, which the list itself reports.
    func unmergedRowCount(below parent: NodeID, countMax: Int) -> Int {
        guard let runs else { return 0 }
        let start = ByteBuilder(capacity: 16)
        ZnodeKey.append(parent: parent, keyName: RawSpan(), to: start)
        var count = 0
        for run in runs.databases(withChildrenOf: start.bytes) where count < countMax {
            try? forEachRow(run, "run", from: start.bytes) { key, _ in
                guard key.begins(with: start.bytes) else { return false }
                count += 1
                return count < countMax
            }
        }
        return count
    }

    /// Ignores read faults, which the list itself reports.
    func tombstoneCount(below parent: NodeID, after: RawSpan, countMax: Int, continues: (RawSpan) -> Bool) -> Int {
        let start = ByteBuilder(capacity: ZnodeKey.byteCountMax)
        ZnodeKey.append(parent: parent, keyName: after, to: start)
        let prefix = start.bytes.extracting(0..<8)
        guard let runs = runs?.databases(withChildrenOf: prefix), !runs.isEmpty else { return 0 }
        var count = 0
        try? forEachNode(from: start.bytes, in: runs, within: prefix, includingTombstones: true) { key, value in
            guard Tombstone.matches(key: key, value: value) else {
                return key.equals(start.bytes) || continues(key.extracting(droppingFirst: 8))
            }
            count += 1
            return count < countMax
        }
        return count
    }

    /// The last `count` keys before `keyName` in each database that has children of `parent`.
    func lastKeyNames(of parent: NodeID, before keyName: [UInt8]?, count: Int) throws(StorageFault) -> [[UInt8]] {
        let (start, end, name) = (ByteBuilder(), ByteBuilder(), keyName ?? [])
        ZnodeKey.append(parent: parent, keyName: RawSpan(), to: start)
        let endParent = keyName == nil ? NodeID(rawValue: parent.rawValue + 1) : parent
        unsafe ZnodeKey.append(parent: endParent, keyName: name.span.bytes, to: end)
        var names: [[UInt8]] = []
        for database in (runs?.databases(withChildrenOf: start.bytes) ?? []) + [databases.nodes] {
            var cursor = try cursor(database, "nodes")
            let countMax = names.count + count
            do throws(LMDBError) {
                var isAtRow = try cursor.move(toOrAfter: end.bytes) ? cursor.moveToPrevious() : cursor.moveToLast()
                while isAtRow, names.count < countMax, cursor.key.begins(with: start.bytes) {
                    names.append([UInt8](copying: cursor.key.extracting(droppingFirst: start.count)))
                    isAtRow = try cursor.moveToPrevious()
                }
            } catch {
                throw StorageFault(error, "nodes", key: end.bytes)
            }
        }
        return names
    }

    /// Calls `body` with the newest row of each znode from a key on, until it returns false.
    func forEachNode(
        from start: RawSpan, includingTombstones: Bool = false,
        _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        try forEachNode(
            from: start, in: runs?.databases ?? [], within: RawSpan(), includingTombstones: includingTombstones, body)
    }

    /// - Parameter prefix: the scan may end at the first key without it.
    private func forEachNode(
        from start: RawSpan, in runs: [Database], within prefix: RawSpan, includingTombstones: Bool = false,
        _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        guard !runs.isEmpty else { return try forEachRow(databases.nodes, "nodes", from: start, body) }
        var rows = MergedCursor(transaction, runs + [databases.nodes])
        do throws(LMDBError) { try rows.move(toOrAfter: start) } catch {
            throw StorageFault(error, "nodes", key: start)
        }
        while rows.isAtRow, rows.key.begins(with: prefix) {
            if !rows.isDuplicate, includingTombstones || !Tombstone.matches(key: rows.key, value: rows.value) {
                guard try body(rows.key, rows.value) else { return }
            }
            do throws(LMDBError) { try rows.moveToNext() } catch { throw StorageFault(error, "nodes", key: start) }
        }
    }

    /// Calls `body` with all rows of a database, or for nil with those of all znodes, until it returns false.
    func scan(
        _ database: Database?, _ name: String, _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        guard let database else { return try forEachNode(from: RawSpan(), body) }
        try forEachRow(database, name, from: RawSpan(), body)
    }

    /// Calls `body` with all rows of a database from a key on, until it returns false.
    func forEachRow(
        _ database: Database, _ name: String, from start: RawSpan,
        _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        var cursor = try cursor(database, name)
        var isAtRow: Bool
        do throws(LMDBError) {
            isAtRow = try cursor.move(toOrAfter: start)
        } catch {
            throw StorageFault(error, name, key: start)
        }
        while isAtRow {
            guard try body(cursor.key, cursor.value) else { return }
            do throws(LMDBError) {
                isAtRow = try cursor.moveToNext()
            } catch {
                throw StorageFault(error, name, key: start)
            }
        }
    }

    @_lifetime(borrow self)
    private func cursor(_ database: Database, _ name: String) throws(StorageFault) -> Cursor {
        do throws(LMDBError) {
            return try transaction.cursor(database)
        } catch {
            throw StorageFault(
                "\(error.operation): \(error.kind.text)", at: "\(path), \(name)", remedy: "close readers")
        }
    }
}
