/// Performs the operations on plain values with random keys, and compares each result with the expected data.
struct PlainWorkload: QueryWorkload {
    private static let value = (0..<100).map { UInt8(33 + $0 * 167 % 94) }
    private static let pageLength = 100
    private static let commitLength = 10_000

    let storeName: String
    private let open: @Sendable () async throws -> any PagedRowStore
    private var store: any PagedRowStore
    /// The expected first byte of each value.
    private var balances: [UInt8]
    private var lastWritten: Int

    /// Creates an empty store for `count` values. Returns nil if the kind has only records.
    init?(_ kind: StoreKind, directory: String, count: Int) async throws {
        guard let rows = kind.rows else { return nil }
        storeName = kind.name
        open = { try await rows(directory) }
        store = try await open()
        balances = Array(repeating: Self.value[0], count: count)
        lastWritten = count - 1
    }

    /// Inserts all values in key order, and returns the nanoseconds per value.
    func load() async throws -> Double {
        let keys = balances.indices.map(Self.key)
        let start = ContinuousClock.now
        for first in stride(from: 0, to: keys.count, by: Self.commitLength) {
            try await store.insert(keys[first...].prefix(Self.commitLength), Self.value)
        }
        return (.now - start) / .nanoseconds(1) / Double(keys.count)
    }

    /// Returns the nanoseconds that it takes to close the store, and to open it again and read one value.
    mutating func reopen() async throws -> (close: Double, open: Double) {
        let start = ContinuousClock.now
        try await close()
        let closed = ContinuousClock.now
        store = try await open()
        try checkLastWrite()
        return ((closed - start) / .nanoseconds(1), (.now - closed) / .nanoseconds(1))
    }

    func reader() throws -> PlainWorkload {
        var reader = self
        reader.store = try store.reader()
        return reader
    }

    func close() async throws { try await store.close() }

    func callCountMax(of row: PlainRow) -> Int { .max }

    nonisolated(nonsending) mutating func perform(_ row: PlainRow, using random: inout KeyGenerator) async throws {
        switch row {
        case .get:
            let index = random.number(below: balances.count)
            guard try store.get(Self.key(index)).first == balances[index] else {
                throw WrongResult(storeName: storeName, subject: row.rawValue)
            }
        case .page, .scan:
            let length = row == .page ? Self.pageLength : min(row.operationCount, balances.count - 1)
            let previous = random.number(below: balances.count - length)
            let expected = PageSummary(
                count: length, valueByteCount: length * Self.value.count,
                lastKey: Self.key(previous + length))
            guard try store.page(after: Self.name(previous), limit: length) == expected else {
                throw WrongResult(storeName: storeName, subject: row.rawValue)
            }
        case .transfer:
            let source = random.number(below: balances.count)
            let target = (source + 1 + random.number(below: balances.count - 1)) % balances.count
            try await store.transfer(from: Self.key(source), to: Self.key(target))
            balances[source] &-= 1
            balances[target] &+= 1
            lastWritten = target
        case .load, .open, .close:
            preconditionFailure("'\(row.rawValue)' cannot be repeated on an open store")
        }
    }

    func checkLastWrite() throws {
        let value = try store.get(Self.key(lastWritten))
        guard value.first == balances[lastWritten], value.dropFirst() == Self.value.dropFirst() else {
            throw WrongResult(storeName: storeName, subject: "the last written value")
        }
    }

    /// Names have nine digits, so that they sort by index and a key fits in a string without an allocation.
    private static func name(_ index: Int) -> String { String(100_000_000 + index) }

    private static func key(_ index: Int) -> String { "/rows/" + name(index) }
}
