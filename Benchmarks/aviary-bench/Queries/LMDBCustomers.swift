import BenchmarkSupport

/// Customers as binary records in raw LMDB. The value of an index entry is the key of its record.
struct LMDBCustomers: CustomerStore {
    /// The first byte of a key.
    private enum Table: UInt8 {
        case records, emails, scores
    }

    private let database: RawLMDB

    init(directory: String) throws { database = try RawLMDB(opening: directory) }

    func find(email: String) throws -> Customer? {
        try database.read { transaction in
            try database.value(transaction, key: Self.key(email: email)).flatMap { try customer(at: $0, transaction) }
        }
    }

    func customers(scores: Range<Int>) throws -> [Customer] { try customers(scores: scores, limit: .max) }

    func page(fromScore score: Int, limit: Int) throws -> [Customer] {
        try customers(scores: score..<Int.max, limit: limit)
    }

    func page(fromID id: Int, limit: Int) throws -> [Customer] {
        try database.read { transaction in
            var customers: [Customer] = []
            try database.scan(transaction, from: Self.key(.records, id)) { key, value in
                guard key[0] == Table.records.rawValue else { return false }
                customers.append(Customer(binary: value))
                return customers.count < limit
            }
            return customers
        }
    }

    func count(scores: Range<Int>) throws -> Int {
        try database.read { transaction in
            var count = 0
            try database.scan(transaction, from: Self.key(.scores, scores.lowerBound)) { key, _ in
                guard Self.score(in: key) < scores.upperBound else { return false }
                count += 1
                return true
            }
            return count
        }
    }

    func credit(_ ids: [Int]) throws -> Int {
        var sum = 0
        try database.write { transaction in
            for id in ids {
                let key = Self.key(.records, id)
                guard let value = try database.value(transaction, key: key) else { continue }
                var customer = Customer(binary: value)
                customer.balance += 1
                try database.put(transaction, key: key, value: customer.binary, replaces: true)
                sum += customer.balance
            }
        }
        return sum
    }

    func insert(_ customers: [Customer]) throws {
        try database.write { transaction in
            for customer in customers {
                let key = Self.key(.records, customer.id)
                try database.put(transaction, key: key, value: customer.binary, replaces: false)
                try database.put(transaction, key: Self.key(email: customer.email), value: key, replaces: false)
                try database.put(transaction, key: Self.key(.scores, customer.score) + key, value: key, replaces: false)
            }
        }
    }

    func close() { database.close() }

    private func customers(scores: Range<Int>, limit: Int) throws -> [Customer] {
        try database.read { transaction in
            var customers: [Customer] = []
            try database.scan(transaction, from: Self.key(.scores, scores.lowerBound)) { key, value in
                guard Self.score(in: key) < scores.upperBound, let customer = try customer(at: value, transaction)
                else { return false }
                customers.append(customer)
                return customers.count < limit
            }
            return customers
        }
    }

    private func customer(at key: UnsafeRawBufferPointer, _ transaction: OpaquePointer?) throws -> Customer? {
        try database.value(transaction, key: key).map(Customer.init(binary:))
    }

    private static func key(_ table: Table, _ number: Int) -> [UInt8] {
        var key = [UInt8](repeating: table.rawValue, count: 9)
        key.withUnsafeMutableBytes { $0.storeBytes(of: number.bigEndian, toByteOffset: 1, as: Int.self) }
        return key
    }

    private static func key(email: String) -> [UInt8] { [Table.emails.rawValue] + email.utf8 }

    /// The score index is the last table, so a scan of it sees no other keys.
    private static func score(in key: UnsafeRawBufferPointer) -> Int {
        Int(bigEndian: key.loadUnaligned(fromByteOffset: 1, as: Int.self))
    }
}
