internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import PeerWire
internal import ZnodeTree

/// Passes the sessions' deadlines from a leader that has stepped down to the next one, which may be the same replica.
///
/// The deadlines are valid only if no leader has served in between, because it may have confirmed later contacts. Such a
/// leader needed promises from a quorum. So each replica tells a new leader which ballot it had promised before.
///
/// The messages are sent once. If one is lost, the sessions keep the full timeout that the new leader gave them.
final class DeadlineHandover {
    private struct Piece {
        var former: Ballot
        var arrival: Tick
        var entries: [UInt8]
    }

    private let time: DriverClock
    private let shared: SharedTree
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let cluster: ClusterView
    private let expiry: SessionExpiry

    /// The highest ballot that this replica has promised.
    private var promised: Ballot
    /// The ballot before that one, until the leader was told. Nil if it was promised in an earlier process run.
    private var untoldPrevious: Ballot?
    /// Former leader only: its deadlines, and the position in the tree's session table from which they are unsent.
    private var outgoing: (ballot: Ballot, tracker: SessionTracker, place: Int)?
    /// Former leader only: when a quorum last confirmed it.
    private var lastServed = Tick(rawValue: 0)
    /// New leader only: the ballot that each replica had promised before this leader's.
    private var previousBallots: [ReplicaIdentity: Ballot] = [:]
    private var pieces: Deque<Piece> = []

    /// The positions of the session table that one tick sends, or takes over.
    private static let pieceCount = 4_096
    /// The first deadlines normally arrive this soon after the election.
    private static let arrivalMilliseconds: UInt64 = 200

    /// After a longer time without a leader, the clients need their full timeout to reconnect.
    private static let gapMillisecondsMax: UInt64 = 1_000

    init(state: EngineState, expiry: SessionExpiry) {
        time = state.time
        shared = state.parts.shared
        links = state.links
        consensus = state.consensus
        cluster = state.cluster
        self.expiry = expiry
        promised = consensus.state.promised
    }

    var isSending: Bool { outgoing != nil }

    /// Called after every change of the role or of the promised ballot.
    ///
    /// - Parameter ended: the deadlines of this replica's leadership, if that has just ended.
    func roleChanged(ended: (ballot: Ballot, tracker: SessionTracker)?) {
        if let ended, ended.tracker.count > 0 {
            outgoing = (ended.ballot, ended.tracker, 0)
            lastServed = consensus.state.confirmedTick ?? consensus.leadingSince
        }
        guard consensus.state.promised != promised else { return }
        untoldPrevious = exchange(&promised, with: consensus.state.promised)
        (previousBallots, pieces) = ([:], [])
        outgoing?.place = 0
    }

    func tick() {
        if outgoing?.place == 0, time.now > lastServed.adding(milliseconds: Self.gapMillisecondsMax) {
            outgoing = nil
        }
        let leader = consensus.followedLeader
        guard leader != .none else { return }
        if leader == cluster.own { return takeOver() }
        if let previous = untoldPrevious.take() {
            links.send(.sessions(.succession(ballot: promised, previous: previous)), to: leader)
        }
        sendPiece(to: leader)
    }

    // MARK: The former leader

    private func sendPiece(to leader: ReplicaID) {
        guard let (former, tracker, place) = outgoing else { return }
        let (sessions, next) = shared.withLock { $0.openSessions(from: place, placeCount: Self.pieceCount) }
        outgoing = next.map { (former, tracker, $0) }
        let payload = links.scratch
        payload.removeAll()
        var count: UInt32 = 0
        for session in sessions {
            guard let heard = tracker.lastContact(with: session.id, session.attachment) else { continue }
            payload.append(littleEndian: session.id.rawValue)
            payload.append(littleEndian: session.attachment.rawValue)
            payload.append(littleEndian: time.now.idleMilliseconds(since: heard))
            count += 1
        }
        guard count > 0 else { return }
        guard leader != cluster.own else { return receive(payload.bytes, of: former, for: promised) }
        let message = SessionMessage.deadlines(ballot: promised, former: former, count: count)
        links.send(.sessions(message), payload: payload.bytes, to: leader)
    }

    // MARK: The new leader

    func note(_ replica: ReplicaIdentity, promised ballot: Ballot, after previous: Ballot) {
        if ballot == promised { previousBallots[replica] = previous }
    }

    func receive(_ entries: RawSpan, of former: Ballot, for ballot: Ballot) {
        guard ballot == promised, consensus.isLeading, pieces.count <= Limits.sessionCountMax / Self.pieceCount
        else {
            return
        }
        pieces.append(Piece(former: former, arrival: time.read(), entries: [UInt8](copying: entries)))
    }

    /// Whether deadlines may still arrive or wait. A transfer of the leadership at this time would lose them.
    func isExpected() -> Bool {
        time.now < consensus.leadingSince.adding(milliseconds: Self.arrivalMilliseconds)
            || pieces.contains { isPredecessor($0.former) }
    }

    private func takeOver() {
        sendPiece(to: cluster.own)
        if let previous = untoldPrevious.take() {
            previousBallots[consensus.state.configuration.identity] = previous
        }
        guard consensus.isProposing, let index = pieces.firstIndex(where: { isPredecessor($0.former) })
        else {
            return
        }
        let piece = pieces.remove(at: index)
        let entries = unsafe piece.entries.span.bytes
        for offset in stride(from: 0, to: entries.byteCount, by: 20) {
            expiry.inherit(
                piece.arrival.contact(idleMilliseconds: entries.integer(at: offset + 16)),
                with: SessionID(rawValue: entries.integer(at: offset)),
                AttachmentID(rawValue: entries.integer(at: offset + 8)))
        }
    }

    /// Whether no quorum can have promised a ballot between `former` and this leader's.
    private func isPredecessor(_ former: Ballot) -> Bool {
        consensus.state.memberships.map(\.membership).allSatisfy { membership in
            previousBallots.count { $0.value <= former && membership.voterIndex(of: $0.key) != nil }
                >= membership.quorumCount
        }
    }
}
