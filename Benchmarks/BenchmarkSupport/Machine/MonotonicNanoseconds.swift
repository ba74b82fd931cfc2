import Glibc

/// Returns the monotonic clock in nanoseconds. A call takes about 30 ns.
@inline(__always)
package func monotonicNanoseconds() -> UInt64 {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return UInt64(bitPattern: Int64(time.tv_sec)) &* 1_000_000_000 &+ UInt64(bitPattern: Int64(time.tv_nsec))
}

/// Runs `body`, and returns its duration in nanoseconds.
func timed(_ body: () throws -> Void) rethrows -> UInt64 {
    let startedAt = monotonicNanoseconds()
    try body()
    return monotonicNanoseconds() - startedAt
}

/// Returns the rate of `count` events between `startedAt` and now.
package func perSecond(_ count: Int, since startedAt: UInt64) -> Double {
    Double(count) * 1e9 / Double(max(1, monotonicNanoseconds() - startedAt))
}
