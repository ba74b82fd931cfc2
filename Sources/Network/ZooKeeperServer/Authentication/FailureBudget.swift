/// Rate-limits failures per source, such as an address: a burst of 100, then 10 per second.
struct FailureBudget {
    private static let nanosecondsEach: Int64 = 100_000_000
    private static let burstCount: Int64 = 100
    private static let sourceCountMax = 65_536

    /// For each source, the time at which its recent failures stop counting, so that it may again fail a full burst.
    private var forgivenAt: [[UInt8]: Int64] = [:]

    func debtNanoseconds(of source: [UInt8], at now: Int64) -> Int64 { max((forgivenAt[source] ?? now) - now, 0) }

    func isSpent(by source: [UInt8], at now: Int64) -> Bool {
        debtNanoseconds(of: source, at: now) >= Self.burstCount * Self.nanosecondsEach
    }

    mutating func noteFailure(of source: [UInt8], at now: Int64) {
        guard !isSpent(by: source, at: now), forgivenAt.count < Self.sourceCountMax || forgivenAt[source] != nil
        else { return }
        forgivenAt[source] = now + debtNanoseconds(of: source, at: now) + Self.nanosecondsEach
    }

    mutating func forget(at now: Int64) { forgivenAt = forgivenAt.filter { $0.value > now } }
}
