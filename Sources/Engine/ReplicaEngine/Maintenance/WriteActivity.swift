internal import CoreTypes

/// Reports whether writes are rare: fewer than 500 in each of the last five seconds.
struct WriteActivity {
    private var period = (end: Tick(rawValue: 0), commandCount: UInt64(0))
    private var busyUntil = Tick(rawValue: 0)

    private static let commandsPerSecondMin: UInt64 = 500
    private static let busyMilliseconds: UInt64 = 5_000

    /// - Parameter commandCount: the total number of executed commands.
    mutating func note(commandCount: UInt64, now: Tick) {
        let isBusy = commandCount - period.commandCount >= Self.commandsPerSecondMin
        if isBusy { busyUntil = now.adding(milliseconds: Self.busyMilliseconds) }
        if isBusy || now >= period.end { period = (now.adding(milliseconds: 1_000), commandCount) }
    }

    func isQuiet(now: Tick) -> Bool { now >= busyUntil }
}
