/// A store of customers with two indexes. Each call is one transaction, and a write is synced before it returns.
///
/// The calls start on the caller's actor, so that a row can measure them on the main actor.
protocol CustomerStore: Sendable {
    /// The same store, for the reads of another task.
    func reader() throws -> any CustomerStore
    nonisolated(nonsending) func find(email: String) async throws -> Customer?
    /// Ordered by score and then by ID.
    nonisolated(nonsending) func customers(scores: Range<Int>) async throws -> [Customer]
    /// Ordered by score and then by ID.
    nonisolated(nonsending) func page(fromScore score: Int, limit: Int) async throws -> [Customer]
    /// The same page, through the interface that gives a token for the next one.
    nonisolated(nonsending) func scannedPage(fromScore score: Int, limit: Int) async throws -> [Customer]
    nonisolated(nonsending) func page(fromID id: Int, limit: Int) async throws -> [Customer]
    nonisolated(nonsending) func count(scores: Range<Int>) async throws -> Int
    /// Reads each customer, and adds 1 to its balance. Returns the sum of the new balances.
    nonisolated(nonsending) func credit(_ ids: [Int]) async throws -> Int
    nonisolated(nonsending) func insert(_ customers: [Customer]) async throws
    func close() async throws
}

extension CustomerStore {
    func reader() -> any CustomerStore { self }

    /// Without tokens, the last record serves as one.
    nonisolated(nonsending) func scannedPage(fromScore score: Int, limit: Int) async throws -> [Customer] {
        try await page(fromScore: score, limit: limit)
    }
}
