import Synchronization

#if canImport(GRDBSQLite)
import GRDBSQLite
#else
import CSQLite
#endif

/// A SQLite database in WAL mode with `synchronous=FULL` and a memory map. SQLite allows one writer at a time, so writers share
/// one connection and its prepared statements under a mutex.
final class SQLiteConnection: @unchecked Sendable {
    enum Locking: String, CaseIterable {
        /// One connection, which takes no file lock for a read.
        case exclusive
        /// Each further reader has a connection of its own.
        case normal
    }

    static let cacheSettings = "PRAGMA cache_size = -65536; PRAGMA mmap_size = 2147418112;"

    static var version: String { String(cString: sqlite3_libversion()) }

    let path: String
    let locking: Locking
    private let mutex = Mutex(())
    private var connection: OpaquePointer?
    /// A statement is identified by its index. The first two begin and commit a transaction.
    private var prepared: [OpaquePointer?] = []

    init(path: String, schema: String, locking: Locking = .exclusive) throws {
        self.path = path
        self.locking = locking
        try check(
            sqlite3_open_v2(path, &connection, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, nil))
        let settings = "PRAGMA locking_mode = \(locking); PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;"
        try check(sqlite3_exec(connection, settings + Self.cacheSettings + schema, nil, nil, nil))
        _ = try (prepare("BEGIN IMMEDIATE"), prepare("COMMIT"))
    }

    deinit { try? close() }

    func prepare(_ statement: String) throws -> Int {
        var handle: OpaquePointer?
        try check(sqlite3_prepare_v2(connection, statement, -1, &handle, nil))
        prepared.append(handle)
        return prepared.count - 1
    }

    func statement(_ text: String) throws -> SQLiteStatement {
        let index = try prepare(text)
        return SQLiteStatement(handle: prepared[index])
    }

    func close() throws {
        while let statement = prepared.popLast() { sqlite3_finalize(statement) }
        try check(sqlite3_close(connection))
        connection = nil
    }

    func locked<Value: Sendable>(_ body: () throws -> Value) throws -> Value { try mutex.withLock { _ in try body() } }

    func transaction(_ body: () throws -> Void) throws {
        try locked {
            try run(0)
            try body()
            try run(1)
        }
    }

    /// Returns the first column of the first row, if any.
    @discardableResult
    func run(_ statement: Int, _ key: String? = nil, _ value: [UInt8]? = nil, _ number: Int? = nil) throws -> [UInt8] {
        let handle = prepared[statement]
        defer { sqlite3_reset(handle) }
        let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        if let key { try check(sqlite3_bind_text(handle, 1, key, -1, transient)) }
        if let value { try check(sqlite3_bind_blob(handle, 2, value, Int32(value.count), transient)) }
        if let number { try check(sqlite3_bind_int64(handle, 3, Int64(number))) }
        let status = sqlite3_step(handle)
        try check(status)
        guard status == SQLITE_ROW else { return [] }
        return Array(
            UnsafeRawBufferPointer(start: sqlite3_column_blob(handle, 0), count: Int(sqlite3_column_bytes(handle, 0))))
    }

    private func check(_ status: Int32) throws {
        guard status != SQLITE_OK, status != SQLITE_ROW, status != SQLITE_DONE else { return }
        throw SQLiteFailure(of: connection)
    }
}
