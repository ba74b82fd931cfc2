import Foundation
import GRDB

/// A customer in flat columns, because GRDB would store a nested value as JSON, and a date as text.
private struct CustomerColumns: Codable, FetchableRecord, PersistableRecord {
    static let databaseTableName = "customer"

    let id: Int
    let email: String
    let name: String
    let score: Int
    var balance: Int
    let isActive: Bool
    let created: Double
    let notes: String
    let street: String
    let city: String
    let postalCode: Int

    init(_ customer: Customer) {
        id = customer.id
        email = customer.email
        name = customer.name
        score = customer.score
        balance = customer.balance
        isActive = customer.isActive
        created = customer.created.timeIntervalSinceReferenceDate
        notes = customer.notes
        street = customer.address.street
        city = customer.address.city
        postalCode = customer.address.postalCode
    }

    var customer: Customer {
        Customer(
            id: id, email: email, name: name, score: score, balance: balance, isActive: isActive,
            created: Date(timeIntervalSinceReferenceDate: created), notes: notes,
            address: Customer.Address(street: street, city: city, postalCode: postalCode))
    }
}

/// Customers as `Codable` records in GRDB. The synchronous calls avoid the thread switches of the asynchronous ones.
struct GRDBCustomers: CustomerStore {
    enum Access: String, CaseIterable {
        case queue, pool
    }

    private static let id = Column("id")
    private static let score = Column("score")

    private let database: any DatabaseWriter

    init(_ access: Access, directory: String) throws {
        var configuration = Configuration()
        configuration.journalMode = .wal
        configuration.prepareDatabase { connection in
            if access == .queue { try connection.execute(sql: "PRAGMA locking_mode = EXCLUSIVE") }
            try connection.execute(sql: SQLiteConnection.cacheSettings)
        }
        let path = "\(directory)/customers.db"
        switch access {
        case .queue: database = try DatabaseQueue(path: path, configuration: configuration)
        case .pool: database = try DatabasePool(path: path, configuration: configuration)
        }
        // GRDB selects NORMAL when it enables WAL mode, which is after `prepareDatabase`.
        try database.writeWithoutTransaction { try $0.execute(sql: "PRAGMA synchronous = FULL") }
        try database.write { connection in
            try connection.create(table: CustomerColumns.databaseTableName) { table in
                table.primaryKey("id", .integer)
                table.column("email", .text).notNull().unique()
                table.column("name", .text).notNull()
                table.column("score", .integer).notNull().indexed()
                table.column("balance", .integer).notNull()
                table.column("isActive", .boolean).notNull()
                table.column("created", .real).notNull()
                table.column("notes", .text).notNull()
                table.column("street", .text).notNull()
                table.column("city", .text).notNull()
                table.column("postalCode", .integer).notNull()
            }
        }
    }

    func find(email: String) throws -> Customer? {
        try database.read { try CustomerColumns.filter(Column("email") == email).fetchOne($0)?.customer }
    }

    func customers(scores: Range<Int>) throws -> [Customer] {
        try database.read {
            try CustomerColumns.filter(scores.contains(Self.score)).order(Self.score, Self.id).fetchAll($0).map(
                \.customer)
        }
    }

    func page(fromScore score: Int, limit: Int) throws -> [Customer] {
        try database.read {
            try CustomerColumns.filter(Self.score >= score).order(Self.score, Self.id).limit(limit).fetchAll($0).map(
                \.customer)
        }
    }

    func page(fromID id: Int, limit: Int) throws -> [Customer] {
        try database.read {
            try CustomerColumns.filter(Self.id >= id).order(Self.id).limit(limit).fetchAll($0).map(\.customer)
        }
    }

    func count(scores: Range<Int>) throws -> Int {
        try database.read { try CustomerColumns.filter(scores.contains(Self.score)).fetchCount($0) }
    }

    func credit(_ ids: [Int]) throws -> Int {
        try database.write { connection in
            var sum = 0
            for id in ids {
                guard var customer = try CustomerColumns.fetchOne(connection, key: id) else { continue }
                customer.balance += 1
                try customer.update(connection, columns: ["balance"])
                sum += customer.balance
            }
            return sum
        }
    }

    func insert(_ customers: [Customer]) throws {
        try database.write { connection in
            for customer in customers { try CustomerColumns(customer).insert(connection) }
        }
    }

    func close() throws { try database.close() }
}
