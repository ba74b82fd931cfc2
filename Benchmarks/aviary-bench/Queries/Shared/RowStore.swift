import Aviary

/// The operations that `SQLiteComparison` measures. Every write is synced before it returns.
protocol RowStore: Sendable {
    /// Inserts rows in one transaction.
    func insert(_ keys: ArraySlice<String>, _ value: [UInt8]) async throws
    func set(_ key: String, _ value: [UInt8]) async throws
    func get(_ key: String) throws -> [UInt8]
    /// Reads two rows, and moves one unit between their first bytes, in one serializable transaction.
    func transfer(from source: String, to target: String) async throws
    func close() async throws
}

struct AviaryRows: RowStore {
    let store: MetadataStore

    func insert(_ keys: ArraySlice<String>, _ value: [UInt8]) async throws {
        try await store.transaction { for key in keys { $0.create(key, value) } }
    }

    func set(_ key: String, _ value: [UInt8]) async throws { try await store.set(key, value) }

    func get(_ key: String) throws -> [UInt8] { try store.get(key).data ?? [] }

    func transfer(from source: String, to target: String) async throws {
        try await store.write { transaction in
            var (debited, credited) = (
                try await transaction.get(source).data, try await transaction.get(target).data
            )
            debited?[0] &-= 1
            credited?[0] &+= 1
            try await transaction.set(source, debited)
            try await transaction.set(target, credited)
        }
    }

    func close() async throws { try await store.close() }
}
