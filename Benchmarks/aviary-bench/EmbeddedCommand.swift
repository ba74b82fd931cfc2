import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// Compares the embedded library with its disk and LMDB baselines.
struct EmbeddedCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "embedded",
        abstract: "Compare the embedded library with SQLite, raw synced writes and raw LMDB.",
        discussion: """
            First runs the same loads, writes, gets and transactions on Aviary and on SQLite (WAL mode, \
            synchronous=FULL), and compares their rates and disk use. It repeats the writes with a change feed.

            Then reports five ratios, from rounds that alternate with their baselines:
              write1       p50 of a set by a single writer / p50 of a raw synced
                           4 KiB write
              write64-own  throughput of 64 writers, each with its own znode /
                           throughput of a raw loop that syncs the same bytes in
                           groups of 32
              write64      like write64-own, but writers set random znodes, so
                           each set needs a lookup and checkpoints rewrite most
                           of the store
              get-lmdb     gets from LMDB with an empty delta / raw mdb_get of
                           the same paths
              get-delta    gets of recently written znodes from the delta / raw
                           mdb_get

            It also reports get-lmdb-rate and get-delta-rate, in gets per second on one thread. Paths have three \
            components, values have 100 bytes by default, and keys are chosen at random.

            For comparison, a minimal store has only tasks, a log and checkpoints into LMDB; it looks up keys only \
            in the single-writer case. Raw writes with empty code between them, in 64-byte cache lines, show the \
            cost of instruction fetch for a single writer.

            Example:
              aviary-bench embedded --require 'write1<=1.3' \\
                  --require 'write64>=0.7' --require 'write64-own>=0.7' \\
                  --require 'get-lmdb>=0.4' --require 'get-delta-rate>=1000000'
            """)

    private typealias Comparison = (findings: Findings, members: [(String, JSONValue)])

    static let names = ["write1", "write64-own", "write64", "get-lmdb", "get-delta", "get-lmdb-rate", "get-delta-rate"]

    @Option(help: "Number of znodes in the tree.")
    var keys = 100_000
    @Option(help: "Number of rows in the comparison with SQLite; 0 skips the comparison.")
    var rows = 200_000
    @Option(name: .customLong("value-bytes"), help: "Value size in bytes.")
    var valueByteCount = 100
    @Option(help: "Number of rounds.")
    var rounds = 5
    @Option(help: "Seconds for each part of a round.")
    var seconds = 2.0
    @Option(help: "Number of concurrent writers in the write64 cases.")
    var writers = 64
    @Option(help: "Number of slices that measure the cost of the change feed. (default: four per round)")
    var feedSlices: Int?
    @Option(name: .customLong("delta-keys"), help: "Number of znodes to write and then read from the delta.")
    var deltaKeyCount = 10_000
    @Option(help: "Exit with 2 unless this bound is met, such as 'write1<=1.3'. Can be repeated.")
    var require: [String] = []
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(seconds, in: 0.001...86_400, "--seconds")
        if let feedSlices { try check(feedSlices, in: 2...100_000, "--feed-slices") }
        try check(keys, in: 1000...10_000_000, "--keys")
        try check(deltaKeyCount, in: 1...keys, "--delta-keys")
        try check(valueByteCount, in: 8...1_000_000, "--value-bytes")
        guard rounds >= 1, writers >= 1 else { throw ValidationError("--rounds and --writers must be at least 1") }
        guard rows == 0 || 100...10_000_000 ~= rows else {
            throw ValidationError("--rows must be 0, or 100 to 10,000,000")
        }
        try validating(bounds)
    }

    private func bounds() throws -> [Bound] { try require.map { try Bound(parsing: $0, names: Self.names) } }

    func run() async throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        common.print(machine.lines)
        let comparison = try await compareWithSQLite(in: directory)
        common.print(["\(keys) znodes of \(valueByteCount) bytes at depth 3, \(rounds) rounds", ""])
        let measurement = try EmbeddedMeasurement(
            directory: directory, keyCount: keys, valueByteCount: valueByteCount, nanoseconds: UInt64(seconds * 1e9),
            writerCount: writers)
        try report(await measurement.run(roundCount: rounds, deltaKeyCount: deltaKeyCount), comparison, machine)
    }

    private func compareWithSQLite(in directory: String) async throws -> Comparison {
        guard rows > 0 else { return (Findings(), [("sqlite", .object([])), ("feed", .list([]))]) }
        var work = SQLiteComparison(
            directory: "\(directory)/sqlite-comparison", keys: (0..<rows).map { "/rows/\(10_000_000 + $0)" },
            writerCount: writers, nanoseconds: UInt64(seconds * 1e9))
        let results = try await work.run(roundCount: rounds)
        common.print(["\(rows) rows of 100 bytes, \(writers) concurrent writers, \(rounds) rounds", results.text, ""])
        work.nanoseconds /= 4
        let feed = try await FeedCost(work, sliceCount: feedSlices ?? 4 * rounds)
        common.print([feed.text, ""])
        var findings = results.findings
        findings.add(feed.findings)
        return (findings, [("sqlite", results.json), ("feed", feed.json)])
    }

    private func report(_ figures: EmbeddedRounds, _ comparison: Comparison, _ machine: MachineDescription)
        throws
    {
        common.print(figures.lines + [""])
        var isKept = true
        var verdicts: [JSONValue] = []
        for bound in try bounds() {
            let figure = figures.spread(bound.name).median
            let holds = common.verdict(bound.limit.holds(figure), "\(bound) (\(Format.ratio(figure)))")
            isKept = isKept && holds
            verdicts.append(.object([("requirement", .text(bound.description)), ("holds", .flag(holds))]))
        }
        var findings = figures.findings
        findings.add(comparison.findings)
        try common.publish(
            "embedded", findings, machine,
            [
                ("rounds", figures.json),
                ("ratios", .object(Self.names.map { ($0, .rounded(figures.spread($0).median)) })),
                ("requirements", .list(verdicts)),
            ] + comparison.members)
        if !isKept { throw ExitCode(2) }
    }
}
