internal import CoreTypes

/// Reports whether the next writes will probably find their pages in the page cache. That needs evidence: many recent
/// writes, and no recent miss.
struct StoreWarmth {
    private(set) var isWarm = false
    private var coldUntil = Tick(rawValue: 0)
    private var period = (end: Tick(rawValue: 0), commandCount: UInt64(0))

    private static let coldMilliseconds: UInt64 = 10_000
    private static let periodMilliseconds: UInt64 = 500
    private static let commandsPerPeriodMin: UInt64 = 2_000

    mutating func noteMiss(now: Tick) { (isWarm, coldUntil) = (false, now.adding(milliseconds: Self.coldMilliseconds)) }

    func hasRecentMiss(now: Tick) -> Bool { now < coldUntil }

    /// - Parameter commandCount: the total number of executed commands.
    mutating func tick(now: Tick, commandCount: UInt64) {
        guard now >= period.end else { return }
        isWarm = now >= coldUntil && commandCount - period.commandCount >= Self.commandsPerPeriodMin
        period = (now.adding(milliseconds: Self.periodMilliseconds), commandCount)
    }
}
