import CoreTypes

@testable import Consensus

/// The bounds of an exploration with membership changes or leases. Replica 1 starts as the leader, with its initial
/// lease wait already over.
struct ChangeScope {
    var replicaCount: UInt8 = 3
    var voters: [UInt8] = [1, 2, 3]
    /// The replicas that may campaign, once each, at any time when they have a vote.
    var rivals: [UInt8] = []
    /// The values that each replica may propose, in order, whenever it is the serving leader.
    var proposals: [UInt8: [ValueDescriptor]] = [:]
    /// The replicas that may learn another replica's chosen values at any time.
    var learners: [UInt8] = []
    /// The replica that requests leases, and the number of its requests. It has the slow clock.
    var holder: UInt8?
    var requestCount: UInt64 = 1
    /// The number of times that the clocks may advance by one period.
    var periodCount = 0
    var mutant: Mutant?

    static let delaySlotCount = 2
    /// By the slow clock a lease outlasts one period by a millisecond.
    static let lease: UInt16 = 401

    /// A period is 400 ms on the holder's clock and 25% more on the others, or 26% more with the `fastClock` mutant.
    func clock(of replica: ReplicaID, period: Int) -> Tick {
        let rate = replica.rawValue == holder ? 400 : mutant == .fastClock ? 504 : 500
        return Tick(rawValue: UInt64(1_000 + period * rate))
    }

    /// The initial replicas. No timeout ever expires, except those of leases.
    var nodes: [Node] {
        let membership = Membership.of(voters, lease: holder == nil ? 0 : Self.lease)
        var nodes = (1...replicaCount).map { number in
            var node = Node(
                Self.configuration(number), memberships: [ScheduledMembership(firstSlot: 1, membership: membership)],
                mutant: mutant)
            node.start(at: Tick(rawValue: 1))
            for other in 1...replicaCount where other != number {
                node.step(.peerConnected(ReplicaID(rawValue: other)))
                _ = node.core?.heard(from: identity(other))
            }
            return node
        }
        nodes[0].step(.campaign)
        for tick: UInt64 in [1, 1, 1, 1_000] {
            for index in nodes.indices {
                nodes[index].step(.tick(Tick(rawValue: tick)))
                nodes[index].persist(.max)
                let sender = nodes[index].configuration.identity
                for envelope in nodes[index].outbox {
                    nodes[Int(envelope.receiver.rawValue) - 1].step(.message(envelope.message, from: sender))
                }
                nodes[index].outbox = []
            }
        }
        return nodes
    }

    private static func configuration(_ number: UInt8) -> Configuration {
        var configuration = Configuration(identity: identity(number), seed: 1)
        configuration.membershipDelaySlotCount = delaySlotCount
        configuration.windowSlotCountMax = delaySlotCount
        configuration.electionJitterMilliseconds = 0
        configuration.electionTimeoutMilliseconds = 1_000_000
        configuration.heartbeatMilliseconds = 1_000_000
        configuration.retransmitMilliseconds = 1_000_000
        configuration.readTimeoutMilliseconds = 1_000_000
        return configuration
    }

    /// The normalized form of a message, or nil if the exploration always drops it. Accepts go only to the slot's
    /// voters and to the lease holder.
    func explored(_ envelope: Envelope, of core: ConsensusReplica) -> Message? {
        switch envelope.message {
        case .prepare(let ballot, _): return .prepare(ballot: ballot, firstSlot: 1)
        case .promise, .accepted, .fetchAccepted, .held, .askLease, .lease: return envelope.message
        case .accept(var accept):
            let membership = core.memberships[core.ruleIndex(at: accept.slot)].membership
            let isVoter = accept.slot > core.appliedThrough && membership.voters.contains(envelope.receiver)
            accept.chosenThrough = .none
            return isVoter || envelope.receiver.rawValue == holder ? .accept(accept) : nil
        case .heartbeat: return core.reads.isEmpty ? nil : envelope.message
        case .heartbeatReply(let ballot, let round, _):
            return .heartbeatReply(ballot: ballot, round: round, tick: Tick(rawValue: 0))
        default: return nil
        }
    }
}

extension ConsensusReplica {
    /// Clears the state that matters only to disks, timeouts, fetches and flow control, so that more states compare
    /// equal. Every record must be durable.
    mutating func forgetBookkeeping() {
        let (past, never) = (Tick(rawValue: 0), Tick(rawValue: 1_000_000))
        (issued, durable, leadership.promiseToken) = (.none, .none, .none)
        (recordedChosen, recordedBallot, catchUp) = (chosenThrough, promised, CatchUp())
        (lastContact, leaderTick, recordDeadline, confirmedTick) = (past, past, never, nil)
        for number in chosenThrough.rawValue..<window.lastUsed.rawValue {
            window[Slot(rawValue: number + 1)].token = .none
            if role != .leader { window[Slot(rawValue: number + 1)].votes = 0 }
        }
        if role == .follower { leadership = Leadership() }
        leadership.replies.sort { $0.identity.replica < $1.identity.replica }
        (leadership.beginning, leadership.learnedTick, leadership.echoTick) = (past, past, past)
        (leadership.stalledSince, leadership.heldSince, leadership.heldDeadline) = (past, past, never)
        (leadership.prepareDeadline, leadership.heartbeatDeadline, leadership.readRoundDeadline) = (past, never, never)
        leadership.voteTick = past
        (leadership.stalledSlot, leadership.learnedThrough, leadership.hasResent) = (.none, .none, false)
        peers = peers.map { known in
            var peer = Peer(replica: known.replica)
            peer.incarnation = known.incarnation
            if role == .leader { (peer.nextSlot, peer.answeredRound) = (known.nextSlot, known.answeredRound) }
            return peer
        }
    }

    /// Once this is true the explorer drops lease requests, because each duplicate would start another round, without
    /// end.
    var hasHadReadRound: Bool { !reads.isEmpty || leadership.readRound > 0 }

    /// Whether a message can never affect this replica again. That is decidable because ballots and the chosen prefix
    /// only grow.
    func isPast(_ message: Message) -> Bool {
        switch message {
        case .prepare(let ballot, _), .askLease(_, let ballot), .lease(_, let ballot, _),
            .heartbeatReply(let ballot, _, _):
            ballot < promised
        case .accepted(let ballot, _, let last):
            ballot < promised || last <= chosenThrough && leadership.leases.isEmpty
        case .promise(let promise): promise.ballot < promised
        case .accept(let accept): accept.ballot < promised
        case .heartbeat(let heartbeat): heartbeat.ballot < promised
        case .held(let slot, _, _): slot <= chosenThrough
        default: false
        }
    }
}
