/// Allows one log message per period and counts the suppressed ones, so that remote clients cannot flood the server
/// log.
struct LogRateLimiter {
    private let periodNanoseconds: Int64
    private var quietUntil: Int64 = .min
    private var suppressedCount = 0

    init(periodNanoseconds: Int64 = 60_000_000_000) { self.periodNanoseconds = periodNanoseconds }

    /// - Returns: nil if this message must be suppressed; otherwise the number suppressed since the last logged one.
    mutating func admit(at now: Int64) -> Int? {
        guard now >= quietUntil else {
            suppressedCount += 1
            return nil
        }
        quietUntil = now + periodNanoseconds
        defer { suppressedCount = 0 }
        return suppressedCount
    }
}
