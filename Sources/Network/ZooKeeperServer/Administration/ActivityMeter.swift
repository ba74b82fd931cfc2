import Gateway

/// Measures the current read and write rates.
struct ActivityMeter {
    private(set) var readsPerSecond: UInt64 = 0
    private(set) var writesPerSecond: UInt64 = 0
    private var reads: UInt64 = 0
    private var writes: UInt64 = 0
    /// Nanoseconds of the monotonic clock.
    private var notedAt: Int64 = 0

    /// Recomputes the rates at most once a second, however often it is called.
    mutating func note(_ statistics: borrowing ServerStatistics, at now: Int64) {
        let passed = now - notedAt
        guard passed >= 1_000_000_000 else { return }
        let (allReads, allWrites) = (statistics.readLatency.count, statistics.writeLatency.count)
        // The counts decrease when `srst` resets the statistics.
        func rate(_ count: UInt64, _ former: UInt64) -> UInt64 {
            UInt64(Double(count - min(former, count)) * 1e9 / Double(passed))
        }
        (readsPerSecond, writesPerSecond) = (rate(allReads, reads), rate(allWrites, writes))
        (reads, writes, notedAt) = (allReads, allWrites, now)
    }
}
