import ArgumentParser
import Foundation

/// Compares typed collections with GRDB's `Codable` records, and with SQLite itself.
@main
struct GRDBComparison: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grdb-comparison",
        abstract: "Compare Aviary's typed collections with GRDB's Codable records and with SQLite.",
        discussion: """
            Measures the time per operation of the query table of 'aviary-bench collections', in alternating rounds. \
            GRDB uses its query interface, WAL mode and synchronous=FULL, with both a DatabaseQueue and a \
            DatabasePool. A ratio is the time of the peer's faster configuration divided by Aviary's, so Aviary is \
            faster above 1.
            """)

    @Option(help: "Number of records at size 1.")
    var records = 100_000
    @Option(help: "Comma-separated multiples of --records. Each has its own table.")
    var sizes = "1,10"
    @Option(help: "Comma-separated numbers of tasks that read at once.")
    var readers = "1,2,4"
    @Option(
        help: ArgumentHelp("Measure only the rows whose name contains this text, ignoring case.", valueName: "text"))
    var only: String?
    @Option(help: "Number of rounds.")
    var rounds = 5
    @Option(help: "Seconds for each store in each round.")
    var seconds = 0.5
    @Option(help: "Keep temporary data in a new subdirectory of this directory. Must be on a real disk.")
    var directory = ".aviary-bench"
    @Flag(help: "Measure only Aviary, for example under a profiler.")
    var withoutPeers = false
    @Flag(help: "Print one JSON document instead of tables.")
    var json = false

    /// An entry that is not a number becomes 0, which `validate` rejects.
    private func numbers(_ list: String) -> [Int] {
        list.split(separator: ",", omittingEmptySubsequences: false).map { Int($0) ?? 0 }
    }

    func validate() throws {
        try check(records, in: CustomerData.countMin...1_000_000, "--records")
        for multiple in numbers(sizes) { try check(multiple, in: 1...100, "each number of --sizes") }
        for count in numbers(readers) { try check(count, in: 1...64, "each number of --readers") }
        try check(rounds, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.001...86_400, "--seconds")
        guard !directory.isEmpty else { throw ValidationError("--directory must not be empty") }
        guard QueryComparison.hasRow(matching: only) else {
            let names = QueryComparison.titles.joined(separator: "; ")
            throw ValidationError("--only matches no row; the rows are: \(names)")
        }
    }

    func run() async throws {
        #if DEBUG
        printError("warning: the times of a debug build are not meaningful; build with -c release")
        #endif
        var tables: [ComparisonTable] = []
        for multiple in numbers(sizes) {
            let table = try await measure(recordCount: multiple * records)
            tables.append(table)
            if !json { try FileHandle.standardOutput.write(contentsOf: Data("\(table.text)\n\n".utf8)) }
        }
        guard json else { return }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        print(String(decoding: try encoder.encode(["tables": tables]), as: UTF8.self))
    }

    private func measure(recordCount: Int) async throws -> ComparisonTable {
        let grdb = GRDBCustomers.Access.allCases.map { access in
            StoreKind(
                product: "grdb", configuration: access.rawValue, customers: { try GRDBCustomers(access, directory: $0) }
            )
        }
        let comparison = QueryComparison(
            kinds: (withoutPeers ? [] : grdb + StoreKind.sqlite) + [.aviary],
            recordCount: recordCount,
            rounds: QueryRounds(count: rounds, duration: .seconds(seconds), taskCounts: numbers(readers)),
            directory: "\(directory)/grdb-comparison-\(UUID())", reportStep: { ProgressReporter.step($0) })
        let samples =
            try await comparison.measure(CustomerRow.matching(only)) + comparison.measure(PlainRow.matching(only))
        return ComparisonTable(recordCount: recordCount, samples: samples)
    }

    private func check<Value: Comparable>(_ value: Value, in range: ClosedRange<Value>, _ option: String) throws {
        guard range.contains(value) else {
            throw ValidationError("\(option) must be between \(range.lowerBound) and \(range.upperBound)")
        }
    }
}
