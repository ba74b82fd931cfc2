import GRDB

extension Customer: FetchableRecord, PersistableRecord {}

/// Customers as `Codable` records in GRDB. The synchronous calls avoid the thread switches of the asynchronous ones.
struct GRDBCustomers: CustomerStore {
    enum Access: String, CaseIterable {
        case queue = "grdb-queue"
        case pool = "grdb-pool"
    }

    private static let id = Column("id")
    private static let score = Column("score")

    let name: String
    private let database: any DatabaseWriter

    init(_ access: Access, directory: String) throws {
        var configuration = Configuration()
        configuration.journalMode = .wal
        configuration.prepareDatabase { try $0.execute(sql: "PRAGMA cache_size = -65536") }
        name = access.rawValue
        let path = "\(directory)/\(name).db"
        switch access {
        case .queue: database = try DatabaseQueue(path: path, configuration: configuration)
        case .pool: database = try DatabasePool(path: path, configuration: configuration)
        }
        // GRDB selects NORMAL when it enables WAL mode, which is after `prepareDatabase`.
        try database.writeWithoutTransaction { try $0.execute(sql: "PRAGMA synchronous = FULL") }
        try database.write { connection in
            try connection.create(table: Customer.databaseTableName) { table in
                table.primaryKey("id", .integer)
                table.column("email", .text).notNull().unique()
                table.column("name", .text).notNull()
                table.column("score", .integer).notNull().indexed()
                table.column("balance", .integer).notNull()
            }
        }
    }

    func find(email: String) throws -> Customer? {
        try database.read { try Customer.filter(Column("email") == email).fetchOne($0) }
    }

    func customers(scores: Range<Int>) throws -> [Customer] {
        try database.read { try Customer.filter(scores.contains(Self.score)).order(Self.score, Self.id).fetchAll($0) }
    }

    func page(fromScore score: Int, limit: Int) throws -> [Customer] {
        try database.read {
            try Customer.filter(Self.score >= score).order(Self.score, Self.id).limit(limit).fetchAll($0)
        }
    }

    func page(fromID id: Int, limit: Int) throws -> [Customer] {
        try database.read { try Customer.filter(Self.id >= id).order(Self.id).limit(limit).fetchAll($0) }
    }

    func count(scores: Range<Int>) throws -> Int {
        try database.read { try Customer.filter(scores.contains(Self.score)).fetchCount($0) }
    }

    func credit(_ ids: [Int]) throws -> Int {
        try database.write { connection in
            var sum = 0
            for id in ids {
                guard var customer = try Customer.fetchOne(connection, key: id) else { continue }
                customer.balance += 1
                try customer.update(connection, columns: ["balance"])
                sum += customer.balance
            }
            return sum
        }
    }

    func insert(_ customers: [Customer]) throws {
        try database.write { connection in
            for customer in customers { try customer.insert(connection) }
        }
    }

    func close() throws { try database.close() }
}
