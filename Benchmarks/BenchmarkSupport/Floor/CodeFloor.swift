internal import CBenchmark

/// What code costs a lonely writer although it does nothing: one jump in each line of 64 bytes, between durable writes.
///
/// The processor's caches for instructions, their addresses and their branches hold only so much. The lines lie as those of an
/// embedded write do: in runs of two or three, seven to a page.
package enum CodeFloor {
    /// About the lines that the tree, LMDB and the log run for a set, and all that an embedded set runs (article *Benchmarks*).
    package static let lineCounts = [600, 100 * Int(BENCHMARK_EMPTY_BLOCK_COUNT)]

    /// - Returns: for each of `lineCounts`, the median time of a write with its pass beside that of a write alone.
    package static func measure(directory: String, nanoseconds: UInt64) throws -> [Double] {
        let log = try BareLog(path: directory + "/code-floor")
        let blockCounts = [0] + lineCounts.map { Int32($0 / 100) }
        var times = blockCounts.map { _ in LatencyHistogram() }
        let end = monotonicNanoseconds() + nanoseconds
        repeat {
            for (index, blockCount) in blockCounts.enumerated() {
                try times[index].record(for: turnNanoseconds) {
                    benchmark_pass_empty_code(blockCount)
                    try log.write()
                }
            }
        } while monotonicNanoseconds() < end
        return times.dropFirst().map { Double($0.percentile(0.5)) / Double(times[0].percentile(0.5)) }
    }

    /// A disk changes its speed by more than is looked for, so the turns are short.
    private static let turnNanoseconds: UInt64 = 10_000_000
}
