#if canImport(GRDBSQLite)
import GRDBSQLite
#else
import CSQLite
#endif

/// A prepared statement with typed columns. Its connection owns it, and callers hold the connection's mutex.
struct SQLiteStatement: @unchecked Sendable {
    enum Argument {
        case integer(Int)
        case real(Double)
        case text(String)
    }

    let handle: OpaquePointer?

    /// Runs a query. `decode` reads the columns of the current row.
    func rows<Value>(_ arguments: Argument..., decode: (SQLiteStatement) -> Value) throws -> [Value] {
        defer { sqlite3_reset(handle) }
        try bind(arguments)
        var values: [Value] = []
        while try step() { values.append(decode(self)) }
        return values
    }

    func execute(_ arguments: Argument...) throws {
        defer { sqlite3_reset(handle) }
        try bind(arguments)
        _ = try step()
    }

    func integer(_ column: Int32) -> Int { Int(sqlite3_column_int64(handle, column)) }

    func real(_ column: Int32) -> Double { sqlite3_column_double(handle, column) }

    func text(_ column: Int32) -> String { String(decoding: buffer(column), as: UTF8.self) }

    func bytes(_ column: Int32) -> [UInt8] { Array(buffer(column)) }

    private func buffer(_ column: Int32) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(
            start: sqlite3_column_blob(handle, column), count: Int(sqlite3_column_bytes(handle, column)))
    }

    private func bind(_ arguments: [Argument]) throws {
        let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        for (position, argument) in zip(Int32(1)..., arguments) {
            let status =
                switch argument {
                case .integer(let number): sqlite3_bind_int64(handle, position, Int64(number))
                case .real(let number): sqlite3_bind_double(handle, position, number)
                case .text(let text): sqlite3_bind_text(handle, position, text, -1, transient)
                }
            guard status == SQLITE_OK else { throw lastError }
        }
    }

    /// Returns whether the statement has produced a row.
    private func step() throws -> Bool {
        let status = sqlite3_step(handle)
        guard status == SQLITE_ROW || status == SQLITE_DONE else { throw lastError }
        return status == SQLITE_ROW
    }

    private var lastError: SQLiteFailure { SQLiteFailure(of: sqlite3_db_handle(handle)) }
}

/// The last error of a connection.
struct SQLiteFailure: Error, CustomStringConvertible {
    let description: String

    init(of connection: OpaquePointer?) {
        description = "SQLite failed: \(String(cString: sqlite3_errmsg(connection)))"
    }
}
