/// Performs the operations on records with random keys, and compares each result with the expected data.
struct CustomerWorkload: QueryWorkload {
    private static let pageLength = 50
    private static let countedLength = 1_000

    let storeName: String
    private var store: any CustomerStore
    private let data: CustomerData
    /// The expected balance of each customer in the store, by ID.
    private var balances: [Int]
    private var lastWrittenID = 0

    /// Loads the customers into an empty store.
    init(_ kind: StoreKind, directory: String, loading data: CustomerData) async throws {
        storeName = kind.name
        store = try await kind.customers(directory)
        self.data = data
        balances = Array(repeating: 0, count: data.count)
        for first in stride(from: 0, to: data.count, by: 1_000) {
            try await store.insert((first..<min(first + 1_000, data.count)).map { data.customer($0) })
        }
    }

    func reader() throws -> CustomerWorkload {
        var reader = self
        reader.store = try store.reader()
        reader.balances = []
        return reader
    }

    func close() async throws { try await store.close() }

    /// A round inserts at most a tenth of the loaded records, so that a faster store does not grow much larger.
    func callCountMax(of row: CustomerRow) -> Int { row.isInsert ? data.count / 10 / row.operationCount : .max }

    nonisolated(nonsending) mutating func perform(_ row: CustomerRow, using random: inout KeyGenerator) async throws {
        let isCorrect: Bool
        switch row {
        case .lookup:
            let id = random.number(below: data.count)
            isCorrect = try await store.find(email: data.email(of: id))?.id == id
        case .range:
            let (scores, ids) = randomScores(customerCount: CustomerData.countPerScore, using: &random)
            isCorrect = try await store.customers(scores: scores).elementsEqual(ids) { $0.id == $1 }
        case .page, .pageOnMainActor:
            let (scores, ids) = randomScores(customerCount: Self.pageLength, using: &random)
            let page = try await store.page(fromScore: scores.lowerBound, limit: Self.pageLength)
            isCorrect = page.elementsEqual(ids) { $0.id == $1 }
        case .scannedPage:
            let (scores, ids) = randomScores(customerCount: Self.pageLength, using: &random)
            let page = try await store.scannedPage(fromScore: scores.lowerBound, limit: Self.pageLength)
            isCorrect = page.elementsEqual(ids) { $0.id == $1 }
        case .pageByID:
            let first = random.number(below: data.count - Self.pageLength + 1)
            let page = try await store.page(fromID: first, limit: Self.pageLength)
            isCorrect = page.elementsEqual(first..<first + Self.pageLength) { $0.id == $1 }
        case .count:
            let (scores, ids) = randomScores(customerCount: Self.countedLength, using: &random)
            isCorrect = try await store.count(scores: scores) == ids.count
        case .update, .updateBesideReader, .batchUpdate:
            let ids = (0..<row.operationCount).map { _ in random.number(below: data.count) }
            let expectedSum = noteCredits(ids)
            isCorrect = try await store.credit(ids) == expectedSum
        case .insert, .batchInsert:
            try await store.insert(newCustomers(count: row.operationCount))
            return
        }
        guard isCorrect else { throw WrongResult(storeName: storeName, subject: row.rawValue) }
    }

    func checkLastWrite() async throws {
        let expected = data.customer(lastWrittenID, balance: balances[lastWrittenID])
        guard try await store.find(email: expected.email) == expected else {
            throw WrongResult(storeName: storeName, subject: "the last written record")
        }
    }

    /// A random range of scores that holds `customerCount` customers, and their IDs in the order of the index.
    private func randomScores(customerCount: Int, using random: inout KeyGenerator) -> (Range<Int>, ArraySlice<Int>) {
        let step = CustomerData.countPerScore
        let first = random.number(below: (data.count - customerCount) / step + 1)
        return (first..<first + customerCount / step, data.idsByScore[first * step..<first * step + customerCount])
    }

    /// Returns the sum of the new balances.
    private mutating func noteCredits(_ ids: [Int]) -> Int {
        var sum = 0
        for id in ids {
            balances[id] += 1
            sum += balances[id]
            lastWrittenID = id
        }
        return sum
    }

    private mutating func newCustomers(count: Int) -> [Customer] {
        let ids = balances.count..<balances.count + count
        balances += repeatElement(0, count: count)
        lastWrittenID = ids.upperBound - 1
        return ids.map { data.customer($0) }
    }
}
