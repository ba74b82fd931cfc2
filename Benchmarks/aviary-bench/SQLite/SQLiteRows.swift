import BenchmarkSupport
import CSQLite
import Synchronization

/// A SQLite table in WAL mode with `synchronous=FULL`. SQLite allows one writer at a time, so tasks share one connection
/// and its prepared statements under a mutex.
final class SQLiteRows: RowStore, @unchecked Sendable {
    private enum Statement: String, CaseIterable {
        case begin = "BEGIN IMMEDIATE"
        case commit = "COMMIT"
        case insert = "INSERT INTO rows VALUES (?1, ?2)"
        case update = "UPDATE rows SET value = ?2 WHERE key = ?1"
        case select = "SELECT value FROM rows WHERE key = ?1"
    }

    static var version: String { String(cString: sqlite3_libversion()) }

    private let mutex = Mutex(())
    private var connection: OpaquePointer?
    private var prepared: [Statement: OpaquePointer] = [:]

    init(path: String) throws {
        try check(sqlite3_open(path, &connection))
        let schema = """
            PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -65536;
            CREATE TABLE rows (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID
            """
        try check(sqlite3_exec(connection, schema, nil, nil, nil))
        for statement in Statement.allCases {
            try check(sqlite3_prepare_v2(connection, statement.rawValue, -1, &prepared[statement], nil))
        }
    }

    func insert(_ keys: ArraySlice<String>, _ value: [UInt8]) throws {
        try transaction { for key in keys { try run(.insert, key, value) } }
    }

    func set(_ key: String, _ value: [UInt8]) throws { _ = try mutex.withLock { _ in try run(.update, key, value) } }

    func get(_ key: String) throws -> [UInt8] { try mutex.withLock { _ in try run(.select, key) } }

    func transfer(from source: String, to target: String) throws {
        try transaction {
            var (debited, credited) = (try run(.select, source), try run(.select, target))
            debited[0] &-= 1
            credited[0] &+= 1
            try run(.update, source, debited)
            try run(.update, target, credited)
        }
    }

    func close() throws {
        for statement in prepared.values { sqlite3_finalize(statement) }
        try check(sqlite3_close(connection))
    }

    private func transaction(_ body: () throws -> Void) throws {
        try mutex.withLock { _ in
            try run(.begin)
            try body()
            try run(.commit)
        }
    }

    /// Returns the first column of the first row, if any.
    @discardableResult
    private func run(_ statement: Statement, _ key: String? = nil, _ value: [UInt8]? = nil) throws -> [UInt8] {
        let handle = prepared[statement]
        defer { sqlite3_reset(handle) }
        let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        if let key { try check(sqlite3_bind_text(handle, 1, key, -1, transient)) }
        if let value { try check(sqlite3_bind_blob(handle, 2, value, Int32(value.count), transient)) }
        let status = sqlite3_step(handle)
        try check(status)
        guard status == SQLITE_ROW else { return [] }
        return Array(
            UnsafeRawBufferPointer(start: sqlite3_column_blob(handle, 0), count: Int(sqlite3_column_bytes(handle, 0))))
    }

    private func check(_ status: Int32) throws {
        guard status != SQLITE_OK, status != SQLITE_ROW, status != SQLITE_DONE else { return }
        throw BenchmarkError("SQLite failed: \(String(cString: sqlite3_errmsg(connection)))")
    }
}
