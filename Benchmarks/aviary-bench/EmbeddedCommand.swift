import ArgumentParser
import Aviary
import BenchmarkSupport
import CoreTypes
import ToolOutput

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
        guard 1000...10_000_000 ~= keys, rounds >= 1, writers >= 1, 1...keys ~= deltaKeyCount,
            8...1_000_000 ~= valueByteCount
        else {
            throw ValidationError(
                """
                --keys must be 1000 to 10,000,000, --delta-keys 1 to --keys, --value-bytes 8 to 1,000,000, and --rounds \
                and --writers at least 1
                """)
        }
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
        try report(await measure(in: directory), comparison, machine)
    }

    private func compareWithSQLite(in directory: String) async throws -> [(String, JSONValue)] {
        guard rows > 0 else { return [("sqlite", .object([])), ("feed", .list([]))] }
        var work = SQLiteComparison(
            directory: "\(directory)/sqlite-comparison", keys: (0..<rows).map { "/rows/\(10_000_000 + $0)" },
            valueByteCount: 100, writerCount: writers, nanoseconds: UInt64(seconds * 1e9))
        let results = try await work.run(roundCount: rounds)
        common.print(["\(rows) rows of 100 bytes, \(writers) concurrent writers, \(rounds) rounds", results.text, ""])
        work.nanoseconds /= 4
        let feed = try await FeedCost(work, sliceCount: feedSlices ?? 4 * rounds)
        common.print([feed.text, ""])
        return [("sqlite", results.json), ("feed", feed.json)]
    }

    func measure(in directory: String) async throws -> EmbeddedRounds {
        var options = StoreOptions()
        options.checkpointIntervalSeconds = 3600
        let measurement = try EmbeddedMeasurement(
            directory: directory, keyCount: keys, valueByteCount: valueByteCount,
            nanoseconds: UInt64(seconds * 1e9), options: options)
        ProgressReporter.step("creating \(keys) znodes")
        try await measurement.prepare()
        let scratch = "\(directory)/lmdb-floor"
        defer {
            ScratchDirectory.remove(scratch)
            ScratchDirectory.remove(measurement.storeDirectory)
        }
        let lmdb = try LMDBBaseline(.path, directory: scratch, keyCount: keys, rowByteCount: valueByteCount + 40)
        _ = try lmdb.load()
        var figures = EmbeddedRounds()
        for round in 0..<rounds { try await self.round(round, measurement, lmdb, directory, &figures) }
        return figures
    }

    private func round(
        _ round: Int, _ measurement: EmbeddedMeasurement, _ lmdb: LMDBBaseline, _ directory: String,
        _ figures: inout EmbeddedRounds
    ) async throws {
        let seed = UInt64(round) * 1000
        let (machine, own, startedAt) = (ProcessorUse.now, ProcessUsage.own, monotonicNanoseconds())
        let store = try await MetadataStore.open(measurement.storeDirectory, options: measurement.options)
        figures.rawGets.append(try lmdb.get(paths: measurement.paths, nanoseconds: measurement.nanoseconds).rate)
        figures.storeGets.append(try measurement.gets(store, keyCount: keys, seed: seed))
        figures.bareWrite.append(
            try DiskBaseline.measure(
                .directSynchronous, byteCount: 4096, directory: directory, nanoseconds: measurement.nanoseconds))
        let bare = MinimalStore(directory: directory, lmdb: lmdb)
        figures.bareStoreWriter.append(try bare.oneWriter(nanoseconds: measurement.nanoseconds))
        figures.oneWriter.append(try await measurement.oneWriter(store, keys: 0..<keys, seed: seed + 1))
        figures.emptyCode.append(try CodeBaseline.measure(directory: directory, nanoseconds: measurement.nanoseconds))
        let group = try DiskBaseline.measure(
            .directSynchronous, byteCount: groupByteCount, directory: directory, nanoseconds: measurement.nanoseconds)
        figures.bareGroups.append(32e9 / group.mean)
        figures.bareStoreWriters.append(
            try await bare.manyWriters(
                count: writers, setByteCount: setByteCount,
                nanoseconds: measurement.nanoseconds))
        let syncsBefore = try await store.status().syncCount
        let many = try await measurement.manyWriters(store, count: writers, isOwn: false, seed: seed + 2)
        let syncs = try await store.status().syncCount - syncsBefore
        figures.manyWriters.append(many.rate)
        figures.manyLatencies.append(many.latencies)
        figures.syncsPerWrite.append(Double(syncs) / Double(max(1, many.writeCount)))
        let alone = try await measurement.manyWriters(store, count: writers, isOwn: true, seed: seed + 4)
        figures.ownWriters.append(alone.rate)
        figures.ownLatencies.append(alone.latencies)
        for key in 0..<deltaKeyCount { try await fill(store, measurement, key) }
        figures.deltaGets.append(try measurement.gets(store, keyCount: deltaKeyCount, seed: seed + 3))
        try await store.close()
        let busy = Double(ProcessorUse.now.busyNanoseconds - machine.busyNanoseconds)
        let used = Double(ProcessUsage.own.since(own).processorNanoseconds)
        figures.othersCPU.append(max(0, busy - used) / Double(monotonicNanoseconds() - startedAt))
        ProgressReporter.step(
            "round \(round + 1)/\(rounds): 1 writer \(time(figures.oneWriter)) (raw \(time(figures.bareWrite))),"
                + " \(writers) writers \(rate(figures.ownWriters)) (own znodes), \(rate(figures.manyWriters)) (all)"
                + " against raw \(rate(figures.bareGroups)), gets"
                + " \(rate(figures.storeGets)), delta \(rate(figures.deltaGets)), raw \(rate(figures.rawGets))")
    }

    /// Writes the keys that will be read from the delta. Each multiple of 1000 writes one concurrent batch; other keys
    /// do nothing.
    private func fill(_ store: MetadataStore, _ measurement: EmbeddedMeasurement, _ key: Int) async throws {
        guard key % 1000 == 0 else { return }
        let value = LoadPlan.value(byteCount: valueByteCount)
        let paths = measurement.paths
        let end = min(key + 1000, deltaKeyCount)
        try await withThrowingTaskGroup { group in
            for number in key..<end { group.addTask { try await store.set(paths[number], value) } }
            try await group.waitForAll()
        }
    }

    /// The size of a set in the transaction log: 60 bytes of headers, the path and the value.
    private var setByteCount: Int { 60 + 23 + valueByteCount }

    /// The size of 32 sets, rounded up to whole blocks.
    private var groupByteCount: Int { (32 * setByteCount + 4095) & ~4095 }

    private func time(_ series: [LatencyHistogram]) -> String {
        Format.time(Double(series.last?.percentile(0.5) ?? 0))
    }

    private func rate(_ series: [Double]) -> String { Format.rate(series.last ?? 0) }

    private func report(_ figures: EmbeddedRounds, _ comparison: [(String, JSONValue)], _ machine: MachineDescription)
        throws
    {
        common.print(figures.lines(writerCount: writers) + [""])
        var isKept = true
        var verdicts: [JSONValue] = []
        for bound in try bounds() {
            let figure = figures.spread(bound.name).median
            let holds = bound.holds(figure)
            isKept = isKept && holds
            common.print(["\(holds ? "met" : "MISSED"): \(bound) (\(Format.ratio(figure)))"])
            verdicts.append(.object([("requirement", .text(bound.description)), ("holds", .flag(holds))]))
        }
        try common.publish(
            "embedded", figures.findings(writerCount: writers), machine,
            [
                ("rounds", figures.json),
                ("ratios", .object(Self.names.map { ($0, .rounded(figures.spread($0).median)) })),
                ("requirements", .list(verdicts)),
            ] + comparison)
        if !isKept { throw ExitCode(2) }
    }
}
