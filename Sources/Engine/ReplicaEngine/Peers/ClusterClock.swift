internal import Consensus
internal import CoreTypes
internal import PeerWire

/// The source of proposal timestamps, which never decrease. It exchanges wall-clock readings with the peers; see
/// `PeerClocks`.
final class ClusterClock {
    let wallClock: @Sendable () -> WallClockTime
    @safe @exclusivity(unchecked) private var lastStamp: WallClockTime
    @safe @exclusivity(unchecked) private var peers = PeerClocks()
    private var reportTick = Tick(rawValue: 0)

    /// The lowest possible session ID, because the highest byte is the nonzero number of the replica that opened the
    /// session. A lower value in a `touches` message is a wall-clock time.
    static let sessionNumberMin: UInt64 = 1 << 56

    init(lastStamp: WallClockTime, wallClock: @escaping @Sendable () -> WallClockTime) {
        (self.lastStamp, self.wallClock) = (lastStamp, wallClock)
    }

    /// The time that the replicas roughly agree on, or the last timestamp if that is later.
    func time(_ engine: ReplicaEngine) -> WallClockTime {
        // A new leader may not have received its peers' clocks yet, and its own could be far ahead. So it briefly uses
        // no time later than the last proposal's timestamp. At worst, replicated time pauses during that wait.
        let isWaiting =
            peers.isAlone && engine.now < engine.leadingSince.adding(milliseconds: PeerClocks.waitMilliseconds)
            && lastStamp > .zero && engine.newestMembership.quorumCount > 1
        return isWaiting ? lastStamp : max(lastStamp, peers.time(own: wallClock(), now: engine.now))
    }

    /// Returns the timestamp of the next proposal.
    func stamp(_ engine: ReplicaEngine) -> WallClockTime {
        lastStamp = time(engine)
        return lastStamp
    }

    /// Notes a timestamp that another leader has used.
    func advance(to stamp: WallClockTime) { lastStamp = max(lastStamp, stamp) }

    func receive(_ time: WallClockTime, from peer: ReplicaID, now: Tick) {
        peers.heard(time, of: peer, own: wallClock(), now: now)
    }

    /// Sends the wall clock to all members, once a second.
    func tick(_ engine: ReplicaEngine) {
        guard engine.now >= reportTick else { return }
        reportTick = engine.now.adding(milliseconds: PeerClocks.periodMilliseconds)
        peers.compare(own: wallClock(), now: engine.now)
        for member in engine.members where member.identity.replica != engine.options.replica {
            report(to: member.identity.replica, engine)
        }
    }

    /// Sends this replica's wall clock to a peer. For compatibility, the time takes the place of a session ID in a
    /// `touches` message, which normally reports active sessions. Version 0.1 finds no session with that ID, and
    /// ignores it.
    func report(to replica: ReplicaID, _ engine: ReplicaEngine) {
        let payload = engine.scratch
        payload.removeAll()
        payload.append(littleEndian: UInt64(max(wallClock().rawValue, 0)))
        engine.links.send(.touches(count: 1), payload: payload.bytes, to: replica)
    }
}
