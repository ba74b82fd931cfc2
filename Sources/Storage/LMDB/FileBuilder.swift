internal import CLMDB

/// Writes a new LMDB file from rows in key order. It syncs nothing, and must not be used after an error.
///
/// One thread at a time may use it, and the file may be read only between `commit` and the next row.
@safe package final class FileBuilder {
    private let path: String
    private var environment: OpaquePointer?
    private var transaction: OpaquePointer?
    @exclusivity(unchecked) private var cursor: OpaquePointer?
    private var database: MDB_dbi = 0
    @safe @exclusivity(unchecked) private var uncommittedByteCount = 0
    /// The pages that were free at the start of a transaction, which LMDB may have reused.
    private var reusablePages: Set<Int> = []

    /// LMDB keeps a transaction's pages in memory, and reuses that memory after a commit.
    private static let transactionByteCount = 2 * 1_048_576

    /// - Parameters:
    ///   - systemPath: opens the file, if `path` is only for messages.
    ///   - byteCountMax: the address space to reserve, which limits the file's size.
    package init(_ path: String, systemPath: String? = nil, databaseCount: Int, byteCountMax: Int) throws(LMDBError) {
        _ = try FileFormat.linked(for: path)
        self.path = path
        let flags = UInt32(MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOSYNC | MDB_NORDAHEAD)
        try check(unsafe mdb_env_create(&environment), "create", path)
        try check(unsafe mdb_env_set_mapsize(environment, (byteCountMax / 65_536 + 1) * 65_536), "create", path)
        try check(unsafe mdb_env_set_maxdbs(environment, UInt32(databaseCount)), "create", path)
        try check(unsafe mdb_env_open(environment, systemPath ?? path, flags, 0o600), "create", path)
        try check(unsafe aviary_mdb_close_on_exec(environment), "create", path)
    }

    deinit {
        unsafe mdb_txn_abort(transaction)
        unsafe mdb_env_close(environment)
    }

    /// Creates the database that receives the next rows.
    package func beginDatabase(named name: String) throws(LMDBError) {
        if unsafe transaction == nil { try beginTransaction() }
        try check(unsafe mdb_dbi_open(transaction, name, UInt32(MDB_CREATE), &database), "write", path)
        try check(unsafe mdb_cursor_open(transaction, database, &cursor), "write", path)
    }

    package func append(_ key: RawSpan, _ value: RawSpan) throws(LMDBError) {
        if uncommittedByteCount >= Self.transactionByteCount { try commit() }
        if unsafe cursor == nil {
            try beginTransaction()
            try check(unsafe mdb_cursor_open(transaction, database, &cursor), "write", path)
        }
        uncommittedByteCount += key.byteCount + value.byteCount
        var key = unsafe MDB_val(mv_size: key.byteCount, mv_data: .init(mutating: key.start))
        var value = unsafe MDB_val(mv_size: value.byteCount, mv_data: .init(mutating: value.start))
        let code = unsafe mdb_cursor_put(cursor, &key, &value, UInt32(MDB_APPEND))
        if code != 0 { try check(code, "write", path) }
    }

    /// Writes the rows so far to the page cache.
    package func commit() throws(LMDBError) {
        uncommittedByteCount = 0
        unsafe cursor = nil
        if unsafe transaction != nil { try check(unsafe mdb_txn_commit(transaction.take()), "commit", path) }
    }

    /// Returns the pages that LMDB may have written again since the last call. All its other writes have extended the file.
    package func takeRewrittenPages() -> Set<Int> {
        defer { reusablePages = [] }
        return reusablePages.union([0, 1])
    }

    private func beginTransaction() throws(LMDBError) {
        try noteFreePages()
        try check(unsafe mdb_txn_begin(environment, nil, 0, &transaction), "write", path)
    }

    /// Each value of database 0 is a count, followed by that many page numbers. Only a reader may open it.
    private func noteFreePages() throws(LMDBError) {
        var reader: OpaquePointer?
        try check(unsafe mdb_txn_begin(environment, nil, UInt32(MDB_RDONLY), &reader), "write", path)
        defer { unsafe mdb_txn_abort(reader) }
        var lists: OpaquePointer?
        try check(unsafe mdb_cursor_open(reader, 0, &lists), "write", path)
        defer { unsafe mdb_cursor_close(lists) }
        var key = unsafe MDB_val()
        var value = unsafe MDB_val()
        while case let code = unsafe mdb_cursor_get(lists, &key, &value, MDB_NEXT), code != MDB_NOTFOUND {
            try check(code, "write", path)
            let list = unsafe UnsafeRawBufferPointer(start: value.mv_data, count: value.mv_size)
            let count = unsafe min(list.loadUnaligned(as: Int.self), list.count / 8 - 1)
            for index in 0..<max(count, 0) {
                unsafe reusablePages.insert(list.loadUnaligned(fromByteOffset: 8 + 8 * index, as: Int.self))
            }
        }
    }
}
