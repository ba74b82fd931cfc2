/// Decides when a background thread yields its CPU.
///
/// Without yields, a latency-critical thread on the same CPU can wait milliseconds for the time slice to end. But each
/// yield to a busy thread loses a whole time slice, so unconditional yields would starve the background work. After a
/// yield, the thread therefore works for at least half as long as the yield took.
package struct YieldSchedule {
    private var rowCount = 0
    /// The earliest time of the next yield, in monotonic nanoseconds.
    private var nextTime: UInt64 = 0

    /// About 50 µs of work.
    private static let rowsPerYield = 64

    package init() {}

    /// Call this for each row of the work.
    package mutating func noteRow() {
        rowCount += 1
        if rowCount.isMultiple(of: Self.rowsPerYield) { yieldIfDue() }
    }

    package mutating func yieldIfDue(
        now: () -> UInt64 = { MonotonicClock.nanoseconds }, yield: () -> Void = DedicatedThread.yield
    ) {
        let start = now()
        guard start >= nextTime else { return }
        yield()
        let end = now()
        nextTime = end + (end - start) / 2
    }
}
