import FoundationEssentials

/// Customers in ordinary columns of a SQLite table.
struct SQLiteCustomers: CustomerStore {
    private static let schema = """
        CREATE TABLE IF NOT EXISTS customers (
            id INTEGER PRIMARY KEY, email TEXT NOT NULL UNIQUE, name TEXT NOT NULL, score INTEGER NOT NULL,
            balance INTEGER NOT NULL, is_active INTEGER NOT NULL, created REAL NOT NULL, notes TEXT NOT NULL,
            street TEXT NOT NULL, city TEXT NOT NULL, postal_code INTEGER NOT NULL);
        CREATE INDEX IF NOT EXISTS customers_by_score ON customers (score);
        """

    private let database: SQLiteConnection
    private let selectByID: SQLiteStatement
    private let selectByEmail: SQLiteStatement
    private let selectRange: SQLiteStatement
    private let selectPageByScore: SQLiteStatement
    private let selectPageByID: SQLiteStatement
    private let countRange: SQLiteStatement
    private let updateBalance: SQLiteStatement
    private let insertCustomer: SQLiteStatement

    init(path: String, locking: SQLiteConnection.Locking) throws {
        let select = "SELECT * FROM customers WHERE"
        database = try SQLiteConnection(path: path, schema: Self.schema, locking: locking)
        selectByID = try database.statement("\(select) id = ?")
        selectByEmail = try database.statement("\(select) email = ?")
        selectRange = try database.statement("\(select) score >= ? AND score < ? ORDER BY score, id")
        selectPageByScore = try database.statement("\(select) score >= ? ORDER BY score, id LIMIT ?")
        selectPageByID = try database.statement("\(select) id >= ? ORDER BY id LIMIT ?")
        countRange = try database.statement("SELECT count(*) FROM customers WHERE score >= ? AND score < ?")
        updateBalance = try database.statement("UPDATE customers SET balance = ? WHERE id = ?")
        insertCustomer = try database.statement("INSERT INTO customers VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")
    }

    func reader() throws -> any CustomerStore {
        database.locking == .exclusive ? self : try SQLiteCustomers(path: database.path, locking: .normal)
    }

    func find(email: String) throws -> Customer? {
        try database.locked { try selectByEmail.rows(.text(email), decode: Self.customer).first }
    }

    func customers(scores: Range<Int>) throws -> [Customer] {
        try database.locked {
            try selectRange.rows(.integer(scores.lowerBound), .integer(scores.upperBound), decode: Self.customer)
        }
    }

    func page(fromScore score: Int, limit: Int) throws -> [Customer] {
        try database.locked { try selectPageByScore.rows(.integer(score), .integer(limit), decode: Self.customer) }
    }

    func page(fromID id: Int, limit: Int) throws -> [Customer] {
        try database.locked { try selectPageByID.rows(.integer(id), .integer(limit), decode: Self.customer) }
    }

    func count(scores: Range<Int>) throws -> Int {
        try database.locked {
            try countRange.rows(.integer(scores.lowerBound), .integer(scores.upperBound)) { $0.integer(0) }.first ?? 0
        }
    }

    func credit(_ ids: [Int]) throws -> Int {
        var sum = 0
        try database.transaction {
            for id in ids {
                guard var customer = try selectByID.rows(.integer(id), decode: Self.customer).first else { continue }
                customer.balance += 1
                try updateBalance.execute(.integer(customer.balance), .integer(id))
                sum += customer.balance
            }
        }
        return sum
    }

    func insert(_ customers: [Customer]) throws {
        try database.transaction {
            for customer in customers {
                try insertCustomer.execute(
                    .integer(customer.id), .text(customer.email), .text(customer.name), .integer(customer.score),
                    .integer(customer.balance), .integer(customer.isActive ? 1 : 0),
                    .real(customer.created.timeIntervalSinceReferenceDate), .text(customer.notes),
                    .text(customer.address.street), .text(customer.address.city), .integer(customer.address.postalCode))
            }
        }
    }

    func close() throws { try database.close() }

    private static func customer(_ row: SQLiteStatement) -> Customer {
        Customer(
            id: row.integer(0), email: row.text(1), name: row.text(2), score: row.integer(3), balance: row.integer(4),
            isActive: row.integer(5) != 0, created: Date(timeIntervalSinceReferenceDate: row.real(6)),
            notes: row.text(7),
            address: Customer.Address(street: row.text(8), city: row.text(9), postalCode: row.integer(10)))
    }
}
