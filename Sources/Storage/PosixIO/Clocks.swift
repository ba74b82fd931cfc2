internal import CPosix
package import CoreTypes

/// A monotonic clock for timeouts and measurements, unrelated to the date.
package enum MonotonicClock {
    /// Nanoseconds since some moment before the process began.
    package static var nanoseconds: UInt64 { aviary_monotonic_nanoseconds() }

    /// The CPU time of the calling thread, in nanoseconds. Costs a system call, about 250 ns.
    package static var threadNanoseconds: UInt64 { aviary_thread_nanoseconds() }

    /// The monotonic time in milliseconds, as a `Tick`. Deterministic code reads no clock, and receives the time in
    /// this form.
    package static var tick: Tick { Tick(rawValue: nanoseconds / 1_000_000) }
}

/// The system's date and time, which may jump in either direction.
package enum WallClock {
    /// Milliseconds since 1970-01-01 00:00 UTC.
    package static var now: WallClockTime { WallClockTime(rawValue: aviary_wall_clock_milliseconds()) }
}
