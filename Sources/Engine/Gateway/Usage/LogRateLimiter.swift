/// Allows a few log messages per period and counts the suppressed ones, so that remote clients cannot flood the server
/// log.
package struct LogRateLimiter {
    private let periodNanoseconds: Int64
    private let countPerPeriod: Int
    private var periodEnd: Int64 = .min
    private var leftCount = 0
    private var suppressedCount = 0

    package init(periodNanoseconds: Int64 = 60_000_000_000, countPerPeriod: Int = 1) {
        (self.periodNanoseconds, self.countPerPeriod) = (periodNanoseconds, countPerPeriod)
    }

    /// - Returns: nil if this message must be suppressed; otherwise the number suppressed since the last logged one.
    package mutating func admit(at now: Int64) -> Int? {
        if now >= periodEnd { (periodEnd, leftCount) = (now + periodNanoseconds, countPerPeriod) }
        guard leftCount > 0 else {
            suppressedCount += 1
            return nil
        }
        leftCount -= 1
        defer { suppressedCount = 0 }
        return suppressedCount
    }
}
