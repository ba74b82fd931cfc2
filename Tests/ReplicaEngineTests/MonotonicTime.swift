import CoreTypes
import PosixIO

/// An engine takes its first tick from the machine's clock, so the ticks that a test supplies must be later.
enum MonotonicTime {
    static var start: Tick { MonotonicClock.tick.adding(milliseconds: 10_000) }
}
