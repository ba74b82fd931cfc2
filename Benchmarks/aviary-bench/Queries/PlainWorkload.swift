import BenchmarkSupport

/// Performs the operations on plain values with random keys, and compares each result with the expected data.
struct PlainWorkload: QueryWorkload {
    private static let value = LoadPlan.value(byteCount: 100)
    private static let pageLength = 100
    private static let commitLength = 10_000

    private let kind: PlainStoreKind
    private let directory: String
    private var store: any PagedRowStore
    /// The expected first byte of each value.
    private var balances: [UInt8]
    private var lastWritten: Int

    var storeName: String { kind.rawValue }

    /// Creates an empty store for `count` values.
    init(_ kind: PlainStoreKind, directory: String, count: Int) async throws {
        self.kind = kind
        self.directory = directory
        store = try await kind.create(in: directory)
        balances = Array(repeating: Self.value[0], count: count)
        lastWritten = count - 1
    }

    /// Inserts all values in key order, and returns the nanoseconds per value.
    func load() async throws -> Double {
        let keys = balances.indices.map(Self.key)
        let start = monotonicNanoseconds()
        for first in stride(from: 0, to: keys.count, by: Self.commitLength) {
            try await store.insert(keys[first...].prefix(Self.commitLength), Self.value)
        }
        return Double(monotonicNanoseconds() - start) / Double(keys.count)
    }

    /// Closes the store, and returns the nanoseconds that it takes to open it again and read one value.
    mutating func reopen(using random: inout KeyGenerator) async throws -> Double {
        try await close()
        let index = random.number(below: balances.count)
        let start = monotonicNanoseconds()
        store = try await kind.open(directory)
        try check(index, subject: PlainRow.open.rawValue)
        return Double(monotonicNanoseconds() - start)
    }

    func close() async throws { try await store.close() }

    func callCountMax(of row: PlainRow) -> Int { .max }

    nonisolated(nonsending) mutating func perform(_ row: PlainRow, using random: inout KeyGenerator) async throws {
        switch row {
        case .page:
            let previous = random.number(below: balances.count - Self.pageLength)
            let expected = PageSummary(
                count: Self.pageLength, valueByteCount: Self.pageLength * Self.value.count,
                lastKey: Self.key(previous + Self.pageLength))
            guard try store.page(after: Self.name(previous), limit: Self.pageLength) == expected else {
                throw WrongResult(storeName: storeName, subject: row.rawValue)
            }
        case .transfer:
            let source = random.number(below: balances.count)
            let target = (source + 1 + random.number(below: balances.count - 1)) % balances.count
            try await store.transfer(from: Self.key(source), to: Self.key(target))
            balances[source] &-= 1
            balances[target] &+= 1
            lastWritten = target
        case .load, .open:
            throw BenchmarkError("'\(row.rawValue)' cannot be repeated on an open store")
        }
    }

    func checkLastWrite() throws { try check(lastWritten, subject: "the last written value") }

    private func check(_ index: Int, subject: String) throws {
        let value = try store.get(Self.key(index))
        guard value.first == balances[index], value.dropFirst() == Self.value.dropFirst() else {
            throw WrongResult(storeName: storeName, subject: subject)
        }
    }

    /// Names have nine digits, so that they sort by index and a key fits in a string without an allocation.
    private static func name(_ index: Int) -> String { String(100_000_000 + index) }

    private static func key(_ index: Int) -> String { "/rows/" + name(index) }
}
