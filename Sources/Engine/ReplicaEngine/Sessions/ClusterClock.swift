internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// The source of proposal timestamps, which never decrease, and of proposal trailers. It exchanges wall-clock readings with the peers; see
/// `PeerClocks`.
final class ClusterClock {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let shared: SharedTree
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView

    private let wallClock: @Sendable () -> WallClockTime
    @safe @exclusivity(unchecked) private var lastStamp: WallClockTime
    @safe @exclusivity(unchecked) private var peers = PeerClocks()
    /// The term in which this replica last led.
    @safe @exclusivity(unchecked) private var term = Term(firstSlot: .none, ballot: .none)
    /// When the last proposal of that term was stamped; nil before the first.
    @safe @exclusivity(unchecked) private(set) var stampTick: Tick?
    private var watch: ClockWatch
    private var reportTick = Tick(rawValue: 0)

    /// Larger readings of a peer are ignored, so that no arithmetic on them overflows.
    private static let readingEnd: UInt64 = 1 << 56

    init(state: EngineState) {
        time = state.time
        diagnostics = state.diagnostics
        shared = state.parts.shared
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        lastStamp = state.parts.lastStamp
        wallClock = state.parts.wallClock
        watch = ClockWatch(diagnostics, wall: wallClock(), now: time.monotonic())
    }

    /// The wall clock that the replicas roughly agree on.
    private func agreedWallClock(at now: Tick) -> WallClockTime {
        // A new leader may not have received its peers' clocks yet, and its own could be far ahead. So it briefly uses
        // no time later than the last proposal's timestamp. At worst, timestamps stand still during that wait.
        let isWaiting =
            peers.isAlone
            && time.now < consensus.leadingSince.adding(milliseconds: PeerClocks.waitMilliseconds)
            && lastStamp > .zero && cluster.newestMembership.quorumCount > 1
        return isWaiting ? lastStamp : peers.time(own: wallClock(), now: now)
    }

    /// The time by which TTLs would be judged in the next proposal.
    func ttlTime() -> Int64 { shared.withLock { $0.ttlClock?.time(in: term, at: time.now) ?? $0.lastTime.rawValue } }

    /// Returns the timestamp of the next proposal, and its trailer.
    func stamp() -> (time: WallClockTime, trailer: ProposalTrailer) {
        let now = time.read()
        let wall = agreedWallClock(at: now)
        (lastStamp, stampTick) = (max(lastStamp, wall), now)
        return (lastStamp, ProposalTrailer(term: term, tick: now, wallClock: wall))
    }

    /// Called when this replica begins to serve as the leader.
    func beginTerm(_ ballot: Ballot) {
        let (lastTime, last) = shared.withLock { ($0.lastTime, $0.ttlClock?.term) }
        advance(to: lastTime)
        term = Term(firstSlot: max(slots.applied, last?.firstSlot ?? .none).next, ballot: ballot)
        stampTick = nil
    }

    /// Notes a timestamp that another leader has used.
    func advance(to stamp: WallClockTime) { lastStamp = max(lastStamp, stamp) }

    /// Handles the payload of `PeerMessage.clock`.
    func receive(_ readings: RawSpan, from peer: ReplicaID) {
        guard readings.byteCount >= 8 else { return }
        let reading = readings.integer(at: 0, UInt64.self)
        guard reading < Self.readingEnd else { return }
        peers.heard(WallClockTime(rawValue: Int64(reading)), of: peer, own: wallClock(), now: time.read())
    }

    /// Checks the wall clock and sends it to all members, once a second.
    ///
    /// - Parameter restartTerm: begins a new term with the same ballot, for all components of the leader.
    func tick(restartTerm: (Ballot) -> Void) {
        guard time.now >= reportTick else { return }
        reportTick = time.now.adding(milliseconds: PeerClocks.periodMilliseconds)
        let (lastTime, lastTerm) = shared.withLock { ($0.lastTime, $0.ttlClock?.term) }
        // A leader that recovers slots after a reconfiguration can apply a later term than its own. Its decisions would
        // then be void.
        if consensus.isProposing, let lastTerm, lastTerm > term { restartTerm(term.ballot) }
        let (now, wall) = (time.read(), wallClock())
        peers.compare(own: wall, now: now)
        // A pause between the two readings would look like a step.
        if time.read() < now.adding(milliseconds: 100) {
            let farthest = peers.farthest(from: wall, now: now).map { (cluster.serverID(of: $0.peer), $0.milliseconds) }
            watch.check(wall: wall, now: now, lastStamp: lastTime, farthest: farthest)
        }
        for peer in cluster.otherMembers { report(to: peer) }
    }

    /// Sends this replica's wall clock to a peer.
    func report(to replica: ReplicaID) {
        let payload = links.scratch
        payload.removeAll()
        payload.append(littleEndian: UInt64(max(wallClock().rawValue, 0)))
        links.send(.clock(count: 1), payload: payload.bytes, to: replica)
    }
}
