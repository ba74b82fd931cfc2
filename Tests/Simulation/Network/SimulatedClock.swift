package import CoreTypes

/// The two clocks of one replica. The monotonic clock may run fast or slow. The wall clock may also be wrong and jump.
/// Both depend only on the simulated time and the injected faults.
package struct SimulatedClock: Hashable, Sendable {
    /// The largest drift in either direction. No real computer clock drifts more.
    package static let driftPartsPerMillionMax: Int64 = 100_000

    /// The time of the last drift change. The monotonic clock showed `anchorMicroseconds` then.
    private var anchor = SimulatedTime.zero
    private var anchorMicroseconds: UInt64
    private var driftPartsPerMillion: Int64 = 0
    /// The wall clock minus the monotonic clock.
    private var wallOffsetMicroseconds: Int64

    /// - Parameters:
    ///   - startMicroseconds: the initial reading of the monotonic clock.
    ///   - wallMicroseconds: the initial reading of the wall clock, in microseconds since 1970.
    package init(startMicroseconds: UInt64 = 0, wallMicroseconds: Int64, driftPartsPerMillion: Int64 = 0) {
        anchorMicroseconds = startMicroseconds
        wallOffsetMicroseconds = wallMicroseconds - Int64(startMicroseconds)
        setDrift(partsPerMillion: driftPartsPerMillion, at: .zero)
    }

    /// The monotonic clock in microseconds. It never decreases as `time` increases.
    package func monotonicMicroseconds(at time: SimulatedTime) -> UInt64 {
        invariant(time >= anchor, "the clock was set at \(anchor.rawValue) but is read at \(time.rawValue)")
        let passed = time.rawValue - anchor.rawValue
        return anchorMicroseconds + passed / 1_000_000 * rate + passed % 1_000_000 * rate / 1_000_000
    }

    /// The monotonic clock in milliseconds.
    package func tick(at time: SimulatedTime) -> Tick { Tick(rawValue: monotonicMicroseconds(at: time) / 1_000) }

    /// The wall clock. May go back.
    package func wallClock(at time: SimulatedTime) -> WallClockTime {
        WallClockTime(rawValue: (Int64(monotonicMicroseconds(at: time)) + wallOffsetMicroseconds) / 1_000)
    }

    /// Changes the rate of both clocks from `time` on. Neither clock jumps.
    package mutating func setDrift(partsPerMillion: Int64, at time: SimulatedTime) {
        invariant(abs(partsPerMillion) <= SimulatedClock.driftPartsPerMillionMax, "a drift of \(partsPerMillion)")
        anchorMicroseconds = monotonicMicroseconds(at: time)
        anchor = time
        driftPartsPerMillion = partsPerMillion
    }

    /// Moves the wall clock forward or back.
    package mutating func jump(microseconds: Int64) { wallOffsetMicroseconds += microseconds }

    /// Clock microseconds per simulated second.
    private var rate: UInt64 { UInt64(1_000_000 + driftPartsPerMillion) }
}

/// Microseconds since a simulation began.
package struct SimulatedTime: OrderedValue {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static var zero: SimulatedTime { SimulatedTime(rawValue: 0) }

    package func adding(microseconds: UInt64) -> SimulatedTime { SimulatedTime(rawValue: rawValue + microseconds) }
}
