/// A token bucket that holds one second's tokens and can go into debt. Times are nanoseconds of the monotonic clock.
struct TokenBucket {
    private let nanosecondsPerToken: Double
    /// When the bucket will be full again.
    private(set) var fullAt: Int64 = 0

    private static let capacityNanoseconds: Int64 = 1_000_000_000
    /// One day. It keeps the arithmetic from overflowing at very low rates.
    private static let debtNanosecondsMax = 86_400e9

    /// - Parameter rate: tokens per second, or 0 for no limit.
    init(rate: Int) { nanosecondsPerToken = rate > 0 ? 1e9 / Double(rate) : 0 }

    /// When the bucket is out of debt.
    var readyAt: Int64 { fullAt - Self.capacityNanoseconds }

    /// A negative count returns tokens.
    mutating func take(_ count: Int, at now: Int64) {
        let debt = Double(max(fullAt - now, 0)) + Double(count) * nanosecondsPerToken
        fullAt = now + Int64(min(max(debt, 0), Self.debtNanosecondsMax))
    }
}
