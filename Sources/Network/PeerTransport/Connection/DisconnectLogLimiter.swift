/// Rate-limits the log lines about closed and refused connections, and counts the suppressed lines. Any remote host can
/// cause these events, so they must not fill the log.
///
/// Each reason is logged once a minute. A key admits several reasons, so that a harmless refusal hides no serious one.
struct DisconnectLogLimiter {
    private struct Period {
        var end = Int64.min
        var reasons: Set<String> = []
        var suppressedCount = 0
    }

    private static let periodNanoseconds: Int64 = 60_000_000_000
    private static let reasonCountMax = 4
    /// Keyed by kind and replica ID. Both come from finite sets, so the dictionary is bounded.
    private var periods: [String: Period] = [:]

    /// - Returns: nil if this line must be suppressed. Otherwise the number of lines suppressed since the last logged
    ///   one.
    mutating func admit(_ reason: String, key: String, at now: Int64) -> Int? {
        var period = periods[key, default: Period()]
        defer { periods[key] = period }
        if now >= period.end {
            period.end = now + Self.periodNanoseconds
            period.reasons = []
        }
        guard period.reasons.count < Self.reasonCountMax, period.reasons.insert(reason).inserted else {
            period.suppressedCount += 1
            return nil
        }
        return exchange(&period.suppressedCount, with: 0)
    }
}
