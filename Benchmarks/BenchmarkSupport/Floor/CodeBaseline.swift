internal import CBenchmark

/// Measures the cost of instruction fetch for a single writer. Between synced writes, it runs code that consists of one
/// jump per 64-byte cache line.
///
/// The CPU's instruction cache, instruction TLB and branch predictor have limited capacity. The cache lines are laid
/// out like those of an embedded write: in runs of two or three, with seven per page.
package enum CodeBaseline {
    /// The approximate number of cache lines that a set executes in the tree, LMDB and the log, and in the whole
    /// embedded store.
    package static let lineCounts = [600, 100 * Int(BENCHMARK_EMPTY_BLOCK_COUNT)]

    /// - Returns: for each of `lineCounts`, the ratio of the median write time with the empty code to the median
    ///   without it.
    package static func measure(directory: String, nanoseconds: UInt64) throws -> [Double] {
        let log = try MinimalLog(path: directory + "/code-floor")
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

    /// The variants alternate quickly, because disk latency drifts by more than the effect being measured.
    private static let turnNanoseconds: UInt64 = 10_000_000
}
