internal import CoreTypes

/// Adapts the election timeout to the network.
///
/// On a lossy link, TCP retransmissions delay heartbeats for longer than a fixed timeout, and each delay would cost an election.
/// The timeout is therefore twice the third-longest gap between heartbeats in the last 30 seconds, between one and four times
/// the configured value. One or two stalls change nothing, so failover on a good network is as fast as configured.
struct ElectionTimeout {
    private let configured: UInt64
    /// The ballot and arrival time of the last heartbeat, or heartbeat reply, from each peer.
    private var lastHeartbeats: [ReplicaID: (ballot: Ballot, tick: Tick)] = [:]
    /// The gaps between heartbeats that exceeded half the configured timeout, oldest first. Shorter gaps cannot raise
    /// the timeout.
    private var gaps: [(milliseconds: UInt64, end: Tick)] = []

    private static let memoryMilliseconds: UInt64 = 30_000
    private static let gapCountMax = 64
    private static let factorMax: UInt64 = 4

    init(milliseconds: UInt64) { configured = milliseconds }

    /// Records a heartbeat from `peer`, and the gap since its previous one. The gap is ignored if the ballot has
    /// changed, because the peer had no reason to send heartbeats between two leaderships.
    mutating func noteHeartbeat(from peer: ReplicaID, ballot: Ballot, now: Tick) {
        guard let last = lastHeartbeats.updateValue((ballot, now), forKey: peer), last.ballot == ballot else { return }
        let gap = now.rawValue - last.tick.rawValue
        guard 2 * gap > configured else { return }
        if gaps.count == Self.gapCountMax { gaps.removeFirst() }
        gaps.append((gap, now))
    }

    /// Forgets the peer's last heartbeat, so that the time spent disconnected does not count as a gap between
    /// heartbeats.
    mutating func disconnected(_ peer: ReplicaID) { lastHeartbeats[peer] = nil }

    /// Whether heartbeats have repeatedly paused for longer than the configured timeout.
    var hasLongGaps: Bool { gaps.count { $0.milliseconds >= configured } >= 3 }

    /// - Parameter expectsStalls: selects the longest timeout, because even the first stall must not cause an election.
    mutating func milliseconds(now: Tick, expectsStalls: Bool = false) -> UInt64 {
        gaps.removeAll { now >= $0.end.adding(milliseconds: Self.memoryMilliseconds) }
        if expectsStalls { return Self.factorMax * configured }
        guard gaps.count >= 3 else { return configured }
        return min(2 * gaps.map(\.milliseconds).sorted(by: >)[2], Self.factorMax * configured)
    }
}
