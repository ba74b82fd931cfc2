// Benchmarks/GRDBComparison also compiles this folder, so its files can import no project module other than Aviary and CSQLite.

/// One row of a table of times per operation.
protocol QueryRow: CaseIterable, RawRepresentable<String>, Sendable {
    /// The number of operations that one call performs.
    var operationCount: Int { get }
    var isWrite: Bool { get }
    var isOnMainActor: Bool { get }
    /// Whether the row is also measured with several tasks.
    var isParallel: Bool { get }
    /// A read that another task repeats meanwhile.
    var background: Self? { get }
}

extension QueryRow {
    /// The rows whose title contains `text`, ignoring case. Nil selects all rows.
    static func matching(_ text: String?) -> [Self] {
        guard let text else { return Array(allCases) }
        return allCases.filter { $0.rawValue.lowercased().firstRange(of: text.lowercased()) != nil }
    }
}

/// Performs the operations of a table on one store, and checks their results.
protocol QueryWorkload: Sendable {
    associatedtype Row: QueryRow

    var storeName: String { get }

    /// The maximum number of calls in one round.
    func callCountMax(of row: Row) -> Int
    nonisolated(nonsending) mutating func perform(_ row: Row, using random: inout KeyGenerator) async throws
    /// A copy that reads the same store in another task.
    func reader() throws -> Self
    /// Reads back the last write. The time of this check is not measured.
    func checkLastWrite() async throws
}

/// A store returned something other than the expected data.
struct WrongResult: Error, CustomStringConvertible {
    let storeName: String
    let subject: String

    var description: String { "\(storeName) returned a wrong result for '\(subject)'; discard all results" }
}
