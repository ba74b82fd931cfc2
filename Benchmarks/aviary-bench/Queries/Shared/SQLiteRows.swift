/// A SQLite table of keys and values.
struct SQLiteRows: PagedRowStore {
    private let database: SQLiteConnection
    private let statements: (insert: Int, update: Int, select: Int)
    private let selectPage: SQLiteStatement

    init(path: String, locking: SQLiteConnection.Locking = .exclusive) throws {
        database = try SQLiteConnection(
            path: path, schema: "CREATE TABLE IF NOT EXISTS rows (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID",
            locking: locking)
        statements = try (
            database.prepare("INSERT INTO rows VALUES (?1, ?2)"),
            database.prepare("UPDATE rows SET value = ?2 WHERE key = ?1"),
            database.prepare("SELECT value FROM rows WHERE key = ?1")
        )
        selectPage = try database.statement("SELECT key, value FROM rows WHERE key > ? ORDER BY key LIMIT ?")
    }

    func reader() throws -> any PagedRowStore {
        database.locking == .exclusive ? self : try SQLiteRows(path: database.path, locking: .normal)
    }

    func insert(_ keys: ArraySlice<String>, _ value: [UInt8]) throws {
        try database.transaction { for key in keys { try database.run(statements.insert, key, value) } }
    }

    func set(_ key: String, _ value: [UInt8]) throws {
        _ = try database.locked { try database.run(statements.update, key, value) }
    }

    func get(_ key: String) throws -> [UInt8] { try database.locked { try database.run(statements.select, key) } }

    func page(after name: String, limit: Int) throws -> PageSummary {
        try database.locked {
            PageSummary(try selectPage.rows(.text("/rows/" + name), .integer(limit)) { ($0.text(0), $0.bytes(1)) })
        }
    }

    func transfer(from source: String, to target: String) throws {
        try database.transaction {
            var (debited, credited) = try (
                database.run(statements.select, source), database.run(statements.select, target)
            )
            debited[0] &-= 1
            credited[0] &+= 1
            try database.run(statements.update, source, debited)
            try database.run(statements.update, target, credited)
        }
    }

    func close() throws { try database.close() }
}
