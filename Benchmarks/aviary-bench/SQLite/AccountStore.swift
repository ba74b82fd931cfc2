import Aviary
import CoreTypes
import FoundationEssentials

/// The record that `CollectionsCommand` stores. Consecutive IDs have unrelated addresses.
struct Account: Codable {
    var id: Int
    var email: String
    var name: String
    var balance: Int

    init(_ id: Int) { (self.id, email, name, balance) = (id, Self.email(of: id), "Customer \(id)", id % 1_000) }

    static func email(of id: Int) -> String { String(mixedBits(UInt64(id)), radix: 16) + "@example.com" }
}

/// Accounts as JSON, by ID and with a unique index of their addresses.
protocol AccountStore: Sendable {
    /// Inserts accounts in one synced transaction.
    func insert(_ ids: Range<Int>) async throws
    func find(email: String) async throws -> Account?
}

struct AviaryAccounts: AccountStore {
    private static let byEmail = RecordIndex("email", unique: true, key: \Account.email)
    static let accounts = RecordCollection("/accounts", key: \Account.id).indexed(by: byEmail)

    let store: MetadataStore

    func insert(_ ids: Range<Int>) async throws {
        try await Self.accounts.insert(contentsOf: ids.map(Account.init), into: store)
    }

    func insertInClosure(_ id: Int) async throws {
        let account = Account(id)
        try await store.write { try await Self.accounts.insert(account, in: $0) }
    }

    func find(email: String) async throws -> Account? {
        try await store.read { try await Self.accounts.find(email, by: Self.byEmail, in: $0) }
    }
}

struct SQLiteAccounts: AccountStore {
    let database: SQLiteConnection
    private let statements: (insert: Int, select: Int)
    private let encoder = JSONEncoder()
    private let decoder = JSONDecoder()

    init(path: String) throws {
        database = try SQLiteConnection(
            path: path, schema: "CREATE TABLE accounts (email TEXT UNIQUE, record BLOB, id INTEGER PRIMARY KEY)")
        statements = try (
            database.prepare("INSERT INTO accounts VALUES (?1, ?2, ?3)"),
            database.prepare("SELECT record FROM accounts WHERE email = ?1")
        )
    }

    func insert(_ ids: Range<Int>) throws {
        let rows = try ids.map(Account.init).map { ($0.email, Array(try encoder.encode($0)), $0.id) }
        try database.transaction {
            for (email, record, id) in rows { try database.run(statements.insert, email, record, id) }
        }
    }

    func find(email: String) throws -> Account? {
        let record = try database.locked { try database.run(statements.select, email) }
        return record.isEmpty ? nil : try decoder.decode(Account.self, from: Data(record))
    }
}
