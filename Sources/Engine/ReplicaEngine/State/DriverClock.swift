internal import CoreTypes

/// The time of the driver's ticks, which all timers follow.
final class DriverClock {
    /// The time of the last tick, or of later input during a rest.
    @safe @exclusivity(unchecked) private(set) var now: Tick
    private(set) var lastTick: Tick
    /// The time until which the driver omits ticks; nil if it does not.
    @safe @exclusivity(unchecked) var restEnd: Tick?
    /// When this replica was opened.
    let openTick: Tick
    /// `EngineOptions.clock`.
    let monotonic: @Sendable () -> Tick

    init(now: Tick, monotonic: @escaping @Sendable () -> Tick) {
        (self.now, openTick, self.monotonic) = (now, now, monotonic)
        lastTick = now
    }

    /// Returns the milliseconds since the previous tick. The time never goes back.
    func advance(to tick: Tick) -> UInt64 {
        now = max(now, tick)
        restEnd = nil
        return now.rawValue - exchange(&lastTick, with: now).rawValue
    }

    /// Makes up for the ticks that a rest has omitted. No timer is due before its end.
    func catchUp(to tick: Tick) {
        if let restEnd { now = max(now, min(tick, restEnd)) }
    }

    /// The time now. The last tick can be arbitrarily old after a pause, so a bound that safety depends on starts here.
    func read() -> Tick { max(now, monotonic()) }
}
