import ArgumentParser
import Foundation

/// Compares typed collections with GRDB's `Codable` records.
@main
struct GRDBComparison: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grdb-comparison",
        abstract: "Compare Aviary's typed collections with GRDB's Codable records.",
        discussion: """
            Measures the time per operation of the record rows of 'aviary-bench collections', in alternating rounds. \
            GRDB uses its query interface, WAL mode and synchronous=FULL, with both a DatabaseQueue and a \
            DatabasePool. The ratio is the faster one's time divided by Aviary's, so Aviary is faster above 1.
            """)

    @Option(help: "Number of records at size 1.")
    var records = 100_000
    @Option(help: "Comma-separated multiples of --records. Each has its own table.")
    var sizes = "1,10"
    @Option(
        help: ArgumentHelp("Measure only the rows whose name contains this text, ignoring case.", valueName: "text"))
    var only: String?
    @Option(help: "Number of rounds.")
    var rounds = 5
    @Option(help: "Seconds for each store in each round.")
    var seconds = 0.5
    @Option(help: "Keep temporary data in a new subdirectory of this directory. Must be on a real disk.")
    var directory = ".aviary-bench"
    @Flag(help: "Print one JSON document instead of tables.")
    var json = false

    /// An entry that is not a number becomes 0, which `validate` rejects.
    private var multiples: [Int] { sizes.split(separator: ",", omittingEmptySubsequences: false).map { Int($0) ?? 0 } }

    func validate() throws {
        try check(records, in: CustomerData.countMin...1_000_000, "--records")
        for multiple in multiples { try check(multiple, in: 1...100, "each number of --sizes") }
        try check(rounds, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.001...86_400, "--seconds")
        guard !directory.isEmpty else { throw ValidationError("--directory must not be empty") }
        guard !CustomerRow.matching(only).isEmpty else {
            let names = CustomerRow.allCases.map(\.rawValue).joined(separator: "; ")
            throw ValidationError("--only matches no row; the rows are: \(names)")
        }
    }

    func run() async throws {
        #if DEBUG
        printError("warning: the times of a debug build are not meaningful; build with -c release")
        #endif
        var tables: [ComparisonTable] = []
        for multiple in multiples { tables.append(try await measure(recordCount: multiple * records)) }
        if json {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
            print(String(decoding: try encoder.encode(["tables": tables]), as: UTF8.self))
        } else {
            print(tables.map(\.text).joined(separator: "\n\n"))
        }
    }

    private func measure(recordCount: Int) async throws -> ComparisonTable {
        let scratch = "\(directory)/grdb-comparison-\(UUID())"
        try FileManager.default.createDirectory(atPath: scratch, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: scratch) }
        let comparison = CustomerComparison(
            rows: CustomerRow.matching(only), recordCount: recordCount,
            rounds: QueryRounds(count: rounds, duration: .seconds(seconds)), reportStep: { ProgressReporter.step($0) })
        let samples = try await comparison.measure([
            GRDBCustomers(.queue, directory: scratch),
            GRDBCustomers(.pool, directory: scratch),
            AviaryCustomers(directory: "\(scratch)/aviary"),
        ])
        return ComparisonTable(recordCount: recordCount, rows: comparison.rows, samples: samples)
    }

    private func check<Value: Comparable>(_ value: Value, in range: ClosedRange<Value>, _ option: String) throws {
        guard range.contains(value) else {
            throw ValidationError("\(option) must be between \(range.lowerBound) and \(range.upperBound)")
        }
    }
}
