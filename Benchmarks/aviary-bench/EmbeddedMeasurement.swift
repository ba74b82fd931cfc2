import Aviary
import BenchmarkSupport
import CoreTypes
import ToolOutput

/// Measures the embedded library in this process, in rounds that alternate with the baselines.
struct EmbeddedMeasurement {
    let directory: String
    let keySpace: KeySpace
    let valueByteCount: Int
    let nanoseconds: UInt64
    let writerCount: Int
    /// Precomputed, so that lookups in neither the store nor raw LMDB pay for building a string.
    let paths: [String]
    let composer: PathComposer

    init(directory: String, keyCount: Int, valueByteCount: Int, nanoseconds: UInt64, writerCount: Int) throws {
        self.directory = directory
        self.valueByteCount = valueByteCount
        self.nanoseconds = nanoseconds
        self.writerCount = writerCount
        let keySpace = try KeySpace(keyCount: keyCount)
        self.keySpace = keySpace
        composer = PathComposer(keySpace)
        paths = (0..<keyCount).map { keySpace.path($0) }
    }

    var storeDirectory: String { "\(directory)/embedded" }

    private func open() async throws -> MetadataStore {
        var options = StoreOptions()
        options.checkpointIntervalSeconds = 3600
        return try await MetadataStore.open(storeDirectory, options: options)
    }

    func run(roundCount: Int, deltaKeyCount: Int) async throws -> EmbeddedRounds {
        ProgressReporter.step("creating \(paths.count) znodes")
        defer { ScratchDirectory.remove(storeDirectory) }
        try await prepare()
        let minimal = try MinimalStore(directory: directory, keyCount: paths.count, valueByteCount: valueByteCount)
        var figures = EmbeddedRounds(writerCount: writerCount)
        func last(_ series: EmbeddedRounds.Series) -> String { series.unit.text(figures.values[series]?.last ?? 0) }
        for number in 0..<roundCount {
            try await round(seed: UInt64(number) * 1000, minimal, deltaKeyCount, &figures)
            ProgressReporter.step(
                "round \(number + 1)/\(roundCount): 1 writer \(last(.oneWriterP50)) (raw \(last(.bareWriteP50))),"
                    + " \(writerCount) writers \(last(.ownWritersRate)) (own znodes), \(last(.manyWritersRate)) (all)"
                    + " against raw \(last(.bareGroupsRate)), gets"
                    + " \(last(.storeGetsRate)), delta \(last(.deltaGetsRate)), raw \(last(.rawGetsRate))")
        }
        return figures
    }

    private func round(seed: UInt64, _ minimal: MinimalStore, _ deltaKeyCount: Int, _ figures: inout EmbeddedRounds)
        async throws
    {
        func add(_ series: EmbeddedRounds.Series, _ value: Double) { figures.values[series, default: []].append(value) }
        func add(p50: EmbeddedRounds.Series? = nil, p99: EmbeddedRounds.Series, _ latencies: LatencyHistogram) {
            if let p50 { add(p50, Double(latencies.percentile(0.5))) }
            add(p99, Double(latencies.percentile(0.99)))
        }
        func rawWrites(_ size: Int) throws -> LatencyHistogram {
            try DiskBaseline.measure(
                .directSynchronous, byteCount: size, directory: directory, nanoseconds: nanoseconds)
        }
        // A set in the transaction log has 60 bytes of headers, the path and the value.
        let setByteCount = 60 + 23 + valueByteCount
        let (machine, own, startedAt) = (ProcessorUse.now, ProcessUsage.own, monotonicNanoseconds())
        let store = try await open()
        add(.rawGetsRate, try minimal.lmdb.get(paths: paths, nanoseconds: nanoseconds))
        add(.storeGetsRate, try gets(store, keyCount: paths.count, seed: seed))
        add(p50: .bareWriteP50, p99: .bareWriteP99, try rawWrites(4096))
        add(p50: .minimalWriterP50, p99: .minimalWriterP99, try minimal.oneWriter(nanoseconds: nanoseconds))
        add(p50: .oneWriterP50, p99: .oneWriterP99, try await oneWriter(store, keys: paths.indices, seed: seed + 1))
        figures.emptyCode.append(try CodeBaseline.measure(directory: directory, nanoseconds: nanoseconds))
        // Groups of 32 sets, rounded up to whole blocks.
        add(.bareGroupsRate, try 32e9 / rawWrites((32 * setByteCount + 4095) & ~4095).mean)
        add(
            .minimalWritersRate,
            try await minimal.manyWriters(count: writerCount, setByteCount: setByteCount, nanoseconds: nanoseconds))
        let syncsBefore = try await store.status().syncCount
        let many = try await manyWriters(store, isOwn: false, seed: seed + 2)
        let syncs = try await store.status().syncCount - syncsBefore
        add(.manyWritersRate, many.rate)
        add(p99: .manyWritersP99, many.latencies)
        add(.syncsPerWrite, Double(syncs) / Double(max(1, many.writeCount)))
        let separate = try await manyWriters(store, isOwn: true, seed: seed + 4)
        add(.ownWritersRate, separate.rate)
        add(p99: .ownWritersP99, separate.latencies)
        // Write the keys that will be read from the delta, in concurrent batches.
        let value = LoadPlan.value(byteCount: valueByteCount)
        for first in stride(from: 0, to: deltaKeyCount, by: 1000) {
            try await withThrowingDiscardingTaskGroup { group in
                for path in paths[first..<deltaKeyCount].prefix(1000) {
                    group.addTask { _ = try await store.set(path, value) }
                }
            }
        }
        add(.deltaGetsRate, try gets(store, keyCount: deltaKeyCount, seed: seed + 3))
        try await store.close()
        let busy = Double(ProcessorUse.now.busyNanoseconds - machine.busyNanoseconds)
        let used = Double(ProcessUsage.own.since(own).processorNanoseconds)
        add(.othersCPU, max(0, busy - used) / Double(monotonicNanoseconds() - startedAt))
    }

    /// Creates a store that contains all keys.
    func prepare() async throws {
        ScratchDirectory.remove(storeDirectory)
        let store = try await open()
        for path in keySpace.ancestors { try await store.create(path) }
        for number in 0..<keySpace.directoryCount { try await store.create(keySpace.directoryPath(number)) }
        let value = LoadPlan.value(byteCount: valueByteCount)
        try await withThrowingDiscardingTaskGroup { group in
            for first in 0..<256 {
                group.addTask {
                    for key in stride(from: first, to: paths.count, by: 256) {
                        try await store.create(paths[key], value)
                    }
                }
            }
        }
        try await store.close()
    }

    /// Returns the latencies of a single writer that sets random keys in `keys`, one at a time.
    ///
    /// - Parameter sampling: the number of writes for each one that is timed.
    func oneWriter(_ store: MetadataStore, keys: Range<Int>, seed: UInt64, sampling: Int = 1) async throws
        -> LatencyHistogram
    {
        var histogram = LatencyHistogram()
        var generator = SplitMix64(seed: seed)
        let value = LoadPlan.value(byteCount: valueByteCount)
        let end = monotonicNanoseconds() + nanoseconds
        var before = monotonicNanoseconds()
        while before < end {
            for number in 1...sampling {
                if number == sampling, number > 1 { before = monotonicNanoseconds() }
                try await store.set(composer.path(Int.random(in: keys, using: &generator)), value)
            }
            let after = monotonicNanoseconds()
            histogram.record(after - before)
            before = after
        }
        return histogram
    }

    /// Runs concurrent writers, each with one set in flight, and returns the latencies of a sample of their writes.
    ///
    /// - Parameter isOwn: if true, each writer sets its own znode. Otherwise all writers set random znodes.
    func manyWriters(_ store: MetadataStore, isOwn: Bool, seed: UInt64) async throws -> (
        writeCount: Int, rate: Double, latencies: LatencyHistogram
    ) {
        let start = monotonicNanoseconds()
        let latencies = try await withThrowingTaskGroup(of: LatencyHistogram.self) { group in
            for writer in 0..<writerCount {
                let own = writer * paths.count / writerCount
                let keys = isOwn ? own..<own + 1 : 0..<paths.count
                group.addTask {
                    try await oneWriter(store, keys: keys, seed: seed &+ UInt64(writer), sampling: Self.writesPerSample)
                }
            }
            return try await group.reduce(into: LatencyHistogram()) { $0.merge($1) }
        }
        let writeCount = Int(latencies.count) * Self.writesPerSample
        return (writeCount, perSecond(writeCount, since: start), latencies)
    }

    /// Concurrent writers time only one write in this many. Timing every write would account for a seventh of the
    /// load's CPU time, and the load shares its CPUs with the store.
    private static let writesPerSample = 8

    /// Returns the gets per second of one thread that reads random keys among the first `keyCount`.
    func gets(_ store: MetadataStore, keyCount: Int, seed: UInt64) throws -> Double {
        var generator = SplitMix64(seed: seed)
        let startedAt = monotonicNanoseconds()
        var done = 0
        while monotonicNanoseconds() - startedAt < nanoseconds {
            for _ in 0..<500 {
                let key = Int(truncatingIfNeeded: ((generator.next() >> 32) &* UInt64(keyCount)) >> 32)
                let node = try store.get(paths[key])
                guard node.data?.count == valueByteCount else {
                    throw BenchmarkError("\(paths[key]) holds \(node.data?.count ?? -1) bytes, not \(valueByteCount)")
                }
            }
            done += 500
        }
        return perSecond(done, since: startedAt)
    }
}
