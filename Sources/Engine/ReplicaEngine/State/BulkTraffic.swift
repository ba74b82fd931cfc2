internal import CoreTypes

/// Tracks whether this replica exchanges large values. Heartbeats can then wait for a second behind those that a busy
/// receiver has not read, and the followers can get very uneven shares of the leader's link.
struct BulkTraffic {
    private var end = Tick(rawValue: 0)
    private var detourTick = Tick(rawValue: 0)
    /// The last large value that was sent to a new leader, and until when it counts as in transit.
    private var held: (ballot: Ballot, slot: Slot, until: Tick)?

    /// Less fits into the buffers of a socket and of a link.
    static let byteCountMin = 131_072
    private static let memoryMilliseconds: UInt64 = 5_000
    private static let stallMilliseconds: UInt64 = 1_000
    private static let detourMilliseconds: UInt64 = 300

    func isActive(at now: Tick) -> Bool { now < end }

    /// Called for each value or forwarded batch that is sent or received.
    mutating func note(byteCount: Int, now: Tick) {
        if byteCount >= Self.byteCountMin { end = now.adding(milliseconds: Self.memoryMilliseconds) }
    }

    /// Whether a follower whose data has this age should fetch from another follower now.
    mutating func takeDetour(ageMilliseconds: UInt64, now: Tick) -> Bool {
        guard isActive(at: now), ageMilliseconds >= Self.stallMilliseconds, now >= detourTick else { return false }
        detourTick = now.adding(milliseconds: Self.detourMilliseconds)
        return true
    }

    /// Whether to send an inherited value to the leader of `ballot`, which repeats its request while the values are in transit.
    mutating func admitHeld(_ slot: Slot, byteCount: Int, for ballot: Ballot, now: Tick) -> Bool {
        guard byteCount >= Self.byteCountMin else { return true }
        if let held, held.ballot == ballot, slot <= held.slot, now < held.until { return false }
        held = (ballot, slot, now.adding(milliseconds: Self.stallMilliseconds))
        return true
    }

    mutating func noteProgress(to replica: ReplicaID, now: Tick) {
        if held?.ballot.replica == replica { held?.until = now.adding(milliseconds: Self.stallMilliseconds) }
    }
}
