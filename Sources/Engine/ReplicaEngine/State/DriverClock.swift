internal import CoreTypes

/// The time of the driver's ticks, which all timers follow.
final class DriverClock {
    /// The time of the last tick.
    @safe @exclusivity(unchecked) private(set) var now: Tick
    /// When this replica was opened.
    let openTick: Tick
    /// `EngineOptions.clock`.
    let monotonic: @Sendable () -> Tick

    init(now: Tick, monotonic: @escaping @Sendable () -> Tick) {
        (self.now, openTick, self.monotonic) = (now, now, monotonic)
    }

    /// Returns the milliseconds since the previous tick. The time never goes back.
    func advance(to tick: Tick) -> UInt64 {
        let last = now
        now = max(last, tick)
        return now.rawValue - last.rawValue
    }

    /// The time now. The last tick can be arbitrarily old after a pause, so a bound that safety depends on starts here.
    func read() -> Tick { max(now, monotonic()) }
}
