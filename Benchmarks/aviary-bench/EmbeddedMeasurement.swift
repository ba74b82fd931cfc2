import Aviary
import BenchmarkSupport
import CoreTypes

/// Measures the embedded library in this process, in rounds that alternate with the baselines.
struct EmbeddedMeasurement {
    let directory: String
    let keySpace: KeySpace
    let valueByteCount: Int
    let nanoseconds: UInt64
    let options: StoreOptions
    /// Precomputed, so that lookups in neither the store nor raw LMDB pay for building a string.
    let paths: [String]
    let composer: PathComposer

    init(directory: String, keyCount: Int, valueByteCount: Int, nanoseconds: UInt64, options: StoreOptions) throws {
        self.directory = directory
        self.valueByteCount = valueByteCount
        self.nanoseconds = nanoseconds
        self.options = options
        let keySpace = try KeySpace(keyCount: keyCount)
        self.keySpace = keySpace
        composer = PathComposer(keySpace)
        paths = (0..<keyCount).map { keySpace.path($0) }
    }

    var storeDirectory: String { "\(directory)/embedded" }

    /// Creates a store that contains all keys.
    func prepare() async throws {
        ScratchDirectory.remove(storeDirectory)
        let store = try await MetadataStore.open(storeDirectory, options: options)
        for path in keySpace.ancestors { try await store.create(path) }
        for number in 0..<keySpace.directoryCount { try await store.create(keySpace.directoryPath(number)) }
        let value = LoadPlan.value(byteCount: valueByteCount)
        let paths = self.paths
        try await withThrowingTaskGroup { group in
            for first in 0..<256 {
                group.addTask {
                    for key in stride(from: first, to: paths.count, by: 256) {
                        try await store.create(paths[key], value)
                    }
                }
            }
            try await group.waitForAll()
        }
        try await store.close()
    }

    /// Returns the latencies of a single writer that sets random keys in `keys`, one at a time.
    func oneWriter(_ store: MetadataStore, keys: Range<Int>, seed: UInt64) async throws -> LatencyHistogram {
        var histogram = LatencyHistogram()
        var generator = SplitMix64(seed: seed)
        let value = LoadPlan.value(byteCount: valueByteCount)
        let end = monotonicNanoseconds() + nanoseconds
        var before = monotonicNanoseconds()
        while before < end {
            try await store.set(composer.path(Int.random(in: keys, using: &generator)), value)
            let after = monotonicNanoseconds()
            histogram.record(after - before)
            before = after
        }
        return histogram
    }

    /// The combined results of concurrent writers.
    struct ManyWriters {
        var writeCount = 0
        var nanoseconds: UInt64 = 0
        /// The latencies of a sample of the writes.
        var latencies = LatencyHistogram()

        var rate: Double { Double(writeCount) * 1e9 / Double(max(nanoseconds, 1)) }
    }

    /// Runs `count` concurrent writers, each with one set in flight.
    ///
    /// - Parameter isOwn: if true, each writer sets its own znode. Otherwise all writers set random znodes.
    func manyWriters(_ store: MetadataStore, count: Int, isOwn: Bool, seed: UInt64) async throws -> ManyWriters {
        let start = monotonicNanoseconds()
        return try await withThrowingTaskGroup(of: ManyWriters.self) { group in
            for writer in 0..<count {
                let own = writer * paths.count / count
                let keys = isOwn ? own..<own + 1 : 0..<paths.count
                group.addTask { try await oneOfMany(store, keys: keys, seed: seed &+ UInt64(writer)) }
            }
            var all = ManyWriters()
            for try await writer in group {
                all.writeCount += writer.writeCount
                all.latencies.merge(writer.latencies)
            }
            all.nanoseconds = monotonicNanoseconds() - start
            return all
        }
    }

    /// Sets random keys in `keys`, one at a time, until the duration ends.
    private func oneOfMany(_ store: MetadataStore, keys: Range<Int>, seed: UInt64) async throws -> ManyWriters {
        var done = ManyWriters()
        var generator = SplitMix64(seed: seed)
        let value = LoadPlan.value(byteCount: valueByteCount)
        let end = monotonicNanoseconds() + nanoseconds
        var before = monotonicNanoseconds()
        while before < end {
            for _ in 1..<Self.writesPerSample {
                try await store.set(composer.path(Int.random(in: keys, using: &generator)), value)
            }
            before = monotonicNanoseconds()
            try await store.set(composer.path(Int.random(in: keys, using: &generator)), value)
            done.latencies.record(monotonicNanoseconds() - before)
            done.writeCount += Self.writesPerSample
        }
        return done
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
