import Aviary
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Runs the same work on an embedded store and on SQLite. Each round starts from empty directories.
struct SQLiteComparison: Sendable {
    enum Measure: String, CaseIterable {
        case oneWriter = "one writer"
        case manyWriters = "concurrent writers"
        case gets
        case load = "load, 100 rows per transaction"
        case concurrentLoad = "the same load from 8 tasks"
        case transfers = "16 tasks transferring between 8 rows"
        case storeBytes = "disk afterwards, store"
        case allBytes = "disk afterwards, all files"
        case openBytes = "disk before closing, all files"
        case smallBytes = "disk for one row"

        var isSize: Bool { [.storeBytes, .allBytes, .openBytes, .smallBytes].contains(self) }
    }

    struct Results {
        var aviary: [Measure: [Double]] = [:]
        var sqlite: [Measure: [Double]] = [:]
        /// The mean nanoseconds of a raw synced write of one load transaction's size.
        var rawSyncs: [Double] = []

        var text: String {
            var table = TextTable([
                "median", "Aviary", "SQLite \(SQLiteConnection.version)", "ratio", "range of ratios",
            ])
            for measure in Measure.allCases {
                let (own, other) = (aviary[measure] ?? [], sqlite[measure] ?? [])
                let (format, ratio) = (measure.isSize ? Format.bytes : Format.rate, Spread.ratio(of: own, to: other))
                table.add([
                    measure.rawValue, format(Spread(own).median), format(Spread(other).median),
                    Format.ratio(ratio.median), "\(Format.ratio(ratio.lowest)) to \(Format.ratio(ratio.highest))",
                ])
            }
            let sync = Spread(rawSyncs).median
            return table.text
                + "\nA raw synced write of 20 KiB takes \(Format.time(sync)), which limits one loading task to "
                + "\(Format.rate(100e9 / sync))."
        }

        var findings: Findings {
            var findings = Findings()
            for measure in Measure.allCases {
                for (store, results) in [("aviary", aviary), ("sqlite", sqlite)] {
                    findings.add(
                        measure.rawValue, store, measure.isSize ? "disk" : "rate", measure.isSize ? .bytes : .perSecond,
                        results[measure] ?? [])
                }
            }
            return findings
        }

        var json: JSONValue {
            .object(
                Measure.allCases.map {
                    (
                        "\($0)",
                        .object([("aviary", .rounded(aviary[$0] ?? [])), ("sqlite", .rounded(sqlite[$0] ?? []))])
                    )
                })
        }
    }

    let directory: String
    let keys: [String]
    let value = LoadPlan.value(byteCount: 100)
    let writerCount: Int
    var nanoseconds: UInt64

    private static let accountCount = 8

    func run(roundCount: Int) async throws -> Results {
        var results = Results()
        for round in 1...roundCount {
            ProgressReporter.step("comparison with SQLite, round \(round)/\(roundCount)")
            let own = try await measure(storeSuffix: ".mdb") {
                let store = try await MetadataStore.open(directory)
                try await store.create("/rows")
                return AviaryRows(store: store)
            }
            let other = try await measure(storeSuffix: ".db") { try SQLiteRows(path: "\(directory)/rows.db") }
            try ScratchDirectory.make(directory)
            defer { ScratchDirectory.remove(directory) }
            let raw = try DiskBaseline.measure(
                .directSynchronous, byteCount: 20_480, directory: directory, nanoseconds: nanoseconds / 4)
            results.rawSyncs.append(raw.mean)
            results.aviary.merge(own.mapValues { [$0] }, uniquingKeysWith: +)
            results.sqlite.merge(other.mapValues { [$0] }, uniquingKeysWith: +)
        }
        return results
    }

    private func measure<Store: RowStore>(
        storeSuffix: String, _ open: () async throws -> Store
    ) async throws -> [Measure: Double] {
        defer { ScratchDirectory.remove(directory) }
        func openEmpty() async throws -> Store {
            try ScratchDirectory.makeEmpty(directory)
            return try await open()
        }
        let small = try await openEmpty()
        try await small.insert(keys.prefix(1), value)
        try await small.close()
        var results: [Measure: Double] = [.smallBytes: byteCount()]

        let loaded = try await openEmpty()
        results[.concurrentLoad] = try await load(loaded, taskCount: 8)
        try await loaded.close()

        let store = try await openEmpty()
        results[.load] = try await load(store, taskCount: 1)
        for (measure, count) in [(Measure.oneWriter, 1), (.manyWriters, writerCount)] {
            results[measure] = try await writeRate(store, taskCount: count)
        }
        results[.gets] = try await rate(taskCount: 1) { _ = try store.get(keys[$0 % keys.count]) }
        let total = try balance(store)
        results[.transfers] = try await rate(taskCount: 16) { number in
            let count = Self.accountCount
            let (source, distance) = (number % count, 1 + number / count % (count - 1))
            try await store.transfer(from: keys[source], to: keys[(source + distance) % count])
        }
        guard try balance(store) == total else { throw BenchmarkError("the transfers changed the total balance") }
        results[.openBytes] = byteCount()
        try await store.close()
        (results[.storeBytes], results[.allBytes]) = (byteCount(suffix: storeSuffix), byteCount())
        return results
    }

    /// Inserts all rows, and returns the rows per second.
    func load(_ store: some RowStore, taskCount: Int) async throws -> Double {
        let start = monotonicNanoseconds()
        try await withThrowingDiscardingTaskGroup { group in
            for task in 0..<taskCount {
                group.addTask {
                    for first in stride(from: task * 100, to: keys.count, by: taskCount * 100) {
                        try await store.insert(keys[first...].prefix(100), value)
                    }
                }
            }
        }
        return perSecond(keys.count, since: start)
    }

    func writeRate(_ store: some RowStore, taskCount: Int) async throws -> Double {
        try await rate(taskCount: taskCount) { number in
            // SQLite skips the write of an unchanged value.
            var changed = value
            withUnsafeBytes(of: number) { changed.replaceSubrange(0..<8, with: $0) }
            try await store.set(keys[number % keys.count], changed)
        }
    }

    private func balance(_ store: some RowStore) throws -> UInt8 {
        try keys.prefix(Self.accountCount).reduce(0) { try $0 &+ store.get($1)[0] }
    }

    /// Operations per second. Each call receives a non-negative random number.
    private func rate(taskCount: Int, _ operation: @escaping @Sendable (Int) async throws -> Void) async throws
        -> Double
    {
        try await taskRate(taskCount: taskCount, nanoseconds: nanoseconds) { try await operation($1) }.rate
    }

    /// The allocated blocks of the files with a suffix, as `du` counts them.
    private func byteCount(suffix: String = "") -> Double {
        let paths = ScratchDirectory.names(in: directory).map { "\(directory)/\($0)" }
        return Double(paths.reduce(0) { $0 + ScratchDirectory.byteCount($1, suffix: suffix) })
    }
}
