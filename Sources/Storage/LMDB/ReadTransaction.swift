internal import CLMDB
internal import Synchronization

/// A consistent read-only view of an environment. Returned values point into the memory map, without copying.
///
/// A transaction may move between threads, but only one may use it at a time. While it is open, LMDB cannot reuse its
/// pages, so the file grows with every commit. End it promptly.
@safe package struct ReadTransaction: ~Copyable {
    let environment: Environment
    let handle: ReadHandle

    init(_ environment: Environment) throws(LMDBError) {
        self.environment = environment
        if let pooled = environment.pool.withLock({ $0.popLast() }) {
            let code = unsafe mdb_txn_renew(pooled.transaction)
            guard code == 0 else {
                pooled.end()
                throw LMDBError(code: code, "begin reading", path: environment.path)
            }
            handle = pooled
        } else {
            var begun: OpaquePointer?
            try check(
                unsafe mdb_txn_begin(environment.pointer, nil, UInt32(MDB_RDONLY), &begun), "begin reading",
                environment.path)
            guard let begun = unsafe begun else { throw LMDBError(.fatal, "begin reading", path: environment.path) }
            handle = unsafe ReadHandle(begun)
        }
        handle.bounds = environment.valueBounds
    }

    deinit {
        unsafe mdb_txn_reset(handle.transaction)
        environment.pool.withLock { $0.append(handle) }
    }

    /// The ID of the write transaction that committed this state.
    package var transactionID: UInt64 { UInt64(unsafe mdb_txn_id(handle.transaction)) }

    /// Returns a key's value without copying it, or nil if the key is absent. O(log n), no allocation.
    @_lifetime(borrow self)
    package func value(_ database: Database, _ key: RawSpan) throws(LMDBError) -> RawSpan? {
        guard let value = unsafe try environment.get(key, in: database, handle.transaction, handle.bounds) else {
            return nil
        }
        return unsafe _overrideLifetime(value.bytes, borrowing: self)
    }

    /// Returns an unpositioned cursor over a database. Reuses a cached cursor to avoid an allocation.
    @_lifetime(borrow self)
    package func cursor(_ database: Database) throws(LMDBError) -> Cursor {
        unsafe Cursor(try handle.openCursor(database, environment.path), database, handle, environment.path)
    }

    /// Pages and entries of a database.
    package func statistics(_ database: Database) throws(LMDBError) -> DatabaseStatistics {
        var statistics = MDB_stat()
        try check(
            unsafe mdb_stat(handle.transaction, database.handle, &statistics), "read statistics", environment.path)
        return DatabaseStatistics(statistics)
    }

    /// Counts the reusable pages in LMDB's free lists. O(number of free lists).
    package func freePageCount() throws(LMDBError) -> Int {
        var total = 0
        var cursor = try cursor(.free)
        while try cursor.moveToNext() {
            if cursor.value.byteCount >= 8 { total &+= unsafe cursor.value.unsafeLoad(as: Int.self) }
        }
        return total
    }
}

extension Environment {
    /// Begins to read the newest committed state.
    @available(*, noasync, message: "a read transaction pins pages of the file: do not hold one across an await")
    package func beginReading() throws(LMDBError) -> ReadTransaction { try ReadTransaction(self) }

    /// Returns the database with this name, or nil if it does not exist.
    package func database(named name: String) throws(LMDBError) -> Database? {
        var begun: OpaquePointer?
        try check(unsafe mdb_txn_begin(pointer, nil, UInt32(MDB_RDONLY), &begun), "begin reading", path)
        var handle: UInt32 = 0
        let code = unsafe mdb_dbi_open(begun, name, 0, &handle)
        // LMDB keeps a database handle only if the transaction that opened it commits, so commit even this read-only
        // one.
        let committed = unsafe mdb_txn_commit(begun)
        if code == MDB_NOTFOUND { return nil }
        try check(code, "open database \(name)", path)
        try check(committed, "open database \(name)", path)
        return Database(handle: handle)
    }
}

/// A pooled LMDB read transaction. It is reset when it returns to the pool, and renewed when it is taken.
// Safe to share: it belongs to one transaction, or to the pool, which is guarded by a Mutex.
@safe final class ReadHandle: @unchecked Sendable {
    let transaction: OpaquePointer
    /// The address range in which this transaction's values must be. A value outside it indicates a corrupt page.
    var bounds = ValueBounds()
    /// Cached cursors, indexed by database handle. Handles beyond the array have no cached cursor.
    private var cursors: InlineArray<64, OpaquePointer?>

    init(_ transaction: OpaquePointer) {
        unsafe self.transaction = transaction
        unsafe cursors = InlineArray(repeating: nil)
    }

    /// Returns a cursor for a database. Reuses the cached one if there is one.
    func openCursor(_ database: Database, _ path: String) throws(LMDBError) -> OpaquePointer {
        let index = Int(database.handle)
        if unsafe index < cursors.count, let kept = unsafe cursors[index] {
            unsafe cursors[index] = nil
            let code = unsafe mdb_cursor_renew(transaction, kept)
            if code == 0 { return unsafe kept }
            unsafe mdb_cursor_close(kept)
            throw LMDBError(code: code, "renew cursor", path: path)
        }
        var opened: OpaquePointer?
        try check(unsafe mdb_cursor_open(transaction, database.handle, &opened), "open cursor", path)
        guard let opened = unsafe opened else { throw LMDBError(.fatal, "open cursor", path: path) }
        return unsafe opened
    }

    /// Keeps a cursor for the next use, or closes it.
    func giveBack(cursor: OpaquePointer, _ database: UInt32) {
        if unsafe database < cursors.count, unsafe cursors[Int(database)] == nil {
            unsafe cursors[Int(database)] = cursor
        } else {
            unsafe mdb_cursor_close(cursor)
        }
    }

    /// Ends the transaction for good; the handle must not be used again.
    func end() {
        for index in unsafe cursors.indices {
            if let cursor = unsafe cursors[index] { unsafe mdb_cursor_close(cursor) }
        }
        unsafe mdb_txn_abort(transaction)
    }
}
