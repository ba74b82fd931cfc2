internal import CoreTypes

/// Reports a wall clock that steps, lags the last timestamp, or differs from those of the peers.
struct ClockWatch {
    private let diagnostics: Diagnostics
    /// The wall clock minus the monotonic clock at the last check.
    private var offset: Int64
    private var skewSince: Tick?
    private var isSkewReported = false
    private var isLagReported = false

    /// A difference up to this is normal, and is not reported.
    static let toleranceMilliseconds: Int64 = 1_000
    /// A peer's reading is as old as its message, so a difference must be larger, and must last.
    private static let skewMillisecondsMax: UInt64 = 2_000
    private static let skewDurationMilliseconds: UInt64 = 5_000

    init(_ diagnostics: Diagnostics, wall: WallClockTime, now: Tick) {
        self.diagnostics = diagnostics
        offset = wall.rawValue - Int64(now.rawValue)
    }

    /// - Parameters:
    ///   - wall: read at `now`.
    ///   - farthest: the peer whose clock differs most, and by how much it is ahead.
    mutating func check(
        wall: WallClockTime, now: Tick, lastStamp: WallClockTime, farthest: (peer: ServerID, milliseconds: Int64)?
    ) {
        let current = wall.rawValue - Int64(now.rawValue)
        let former = exchange(&offset, with: current)
        if abs(current - former) > Self.toleranceMilliseconds {
            diagnostics.counters.clockSteps += 1
            diagnostics.log("wall clock stepped; check its synchronization", ["step_ms": current - former])
        }
        let lag = lastStamp.rawValue - wall.rawValue
        let isLagging = lag > Self.toleranceMilliseconds
        diagnostics.counters.clockBehindMilliseconds = isLagging ? UInt64(lag) : 0
        if isLagging, !isLagReported {
            diagnostics.log(
                "wall clock is behind the last write; ctime and mtime stand still until it catches up",
                ["behind_ms": lag])
        }
        // A lag near the tolerance is reported once.
        isLagReported = isLagging || isLagReported && lag > 0
        noteSkew(farthest, at: now)
    }

    private mutating func noteSkew(_ farthest: (peer: ServerID, milliseconds: Int64)?, at now: Tick) {
        diagnostics.counters.clockSkewMilliseconds = farthest?.milliseconds.magnitude ?? 0
        guard let farthest, farthest.milliseconds.magnitude > Self.skewMillisecondsMax else {
            (skewSince, isSkewReported) = (nil, false)
            return
        }
        let since = skewSince ?? now
        skewSince = since
        guard !isSkewReported, now >= since.adding(milliseconds: Self.skewDurationMilliseconds) else { return }
        isSkewReported = true
        diagnostics.log(
            "wall clocks differ; check their synchronization",
            ["server": farthest.peer, "ahead_ms": farthest.milliseconds])
    }
}
