import Aviary

/// Customers in a typed collection of an embedded store.
struct AviaryCustomers: CustomerStore {
    private static let byEmail = RecordIndex("email", unique: true, key: \Customer.email)
    private static let byScore = RecordIndex("score", key: \Customer.score)
    private static let all = RecordCollection("/customers", key: \Customer.id).indexed(by: byEmail).indexed(by: byScore)

    private let store: MetadataStore

    init(directory: String) async throws { store = try await MetadataStore.open(directory) }

    nonisolated(nonsending) func find(email: String) async throws -> Customer? {
        try await store.read { try await Self.all.find(email, by: Self.byEmail, in: $0) }
    }

    nonisolated(nonsending) func customers(scores: Range<Int>) async throws -> [Customer] {
        let range = KeyRange(from: scores.lowerBound, before: scores.upperBound)
        return try await store.read { try await Self.all.records(range, by: Self.byScore, in: $0) }
    }

    nonisolated(nonsending) func page(fromScore score: Int, limit: Int) async throws -> [Customer] {
        try await store.read {
            try await Self.all.records(KeyRange(from: score), by: Self.byScore, limit: limit, in: $0)
        }
    }

    nonisolated(nonsending) func scannedPage(fromScore score: Int, limit: Int) async throws -> [Customer] {
        var page: [Customer] = []
        var token: PageToken?
        for try await (customer, next) in Self.all.scan(KeyRange(from: score), by: Self.byScore, in: store).prefix(
            limit)
        {
            page.append(customer)
            token = next
        }
        return token?.rawValue.isEmpty == false ? page : []
    }

    nonisolated(nonsending) func page(fromID id: Int, limit: Int) async throws -> [Customer] {
        try await store.read { try await Self.all.records(KeyRange(from: id), limit: limit, in: $0) }
    }

    nonisolated(nonsending) func count(scores: Range<Int>) async throws -> Int {
        let range = KeyRange(from: scores.lowerBound, before: scores.upperBound)
        return try await store.read { try await Self.all.count(range, by: Self.byScore, in: $0) }
    }

    nonisolated(nonsending) func credit(_ ids: [Int]) async throws -> Int {
        try await store.write { transaction in
            var sum = 0
            for id in ids {
                guard var customer = try await Self.all.find(id, in: transaction) else { continue }
                customer.balance += 1
                try await Self.all.put(customer, in: transaction)
                sum += customer.balance
            }
            return sum
        }
    }

    nonisolated(nonsending) func insert(_ customers: [Customer]) async throws {
        try await Self.all.insert(contentsOf: customers, into: store)
    }

    func close() async throws { try await store.close() }
}
