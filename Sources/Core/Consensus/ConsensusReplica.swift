package import CoreTypes
internal import DequeModule

/// One replica of Multi-Paxos. It is an acceptor and a learner, and at times the leader.
///
/// The type is a pure state machine. It uses no I/O, clock or thread, and no randomness other than its seed. Equal
/// states and equal inputs produce equal effects. The engine supplies the inputs, executes the `Effects`, and owns the
/// bytes of all values.
///
/// The steps of the protocol, and the files that implement them:
/// 1. A replica that loses contact with its leader holds a pre-vote (`+Election`).
/// 2. It makes its own promise of a higher ballot durable, then asks the others to promise. One promise covers all
///    slots from the first that it does not know to be chosen (`+Candidate`, `+Acceptor`).
/// 3. With a quorum of promises it becomes the leader. In each slot with a reported value it proposes the value of the
///    highest ballot, and it fills gaps with no-ops (`+Recovery`, `RecoveryDecision`).
/// 4. It proposes new values, many slots at a time (`+Proposer`). A slot is chosen when it is durable at a quorum.
/// 5. Replicas learn which slots are chosen from a quorum of votes (`+Votes`) or the leader's next message
///    (`+Learner`), or fetch them (`+CatchUp`).
///
/// Sources: Lamport, *Paxos Made Simple* (2001); van Renesse and Altinbuken, *Paxos Made Moderately Complex* (2015);
/// Chandra, Griesemer and Redstone, *Paxos Made Live* (2007); Ongaro, *Consensus: Bridging Theory and Practice* (2014),
/// for pre-vote, check-quorum, leadership transfer and read index; Alagappan et al., *Protocol-Aware Recovery* (FAST
/// 2018), for the handling of corrupt records.
package struct ConsensusReplica: Hashable, Sendable {
    /// A replica's role in leader election.
    enum Role: UInt8, Hashable, Sendable { case follower, preCandidate, candidate, leader }

    package let configuration: Configuration
    var generator: SplitMix64
    var now = Tick(rawValue: 0)
    /// Whether the local log has failed. A fenced replica no longer promises, accepts or leads.
    package internal(set) var isFenced = false

    // MARK: Acceptor

    /// The highest ballot promised or followed. It may be higher than the ballot recorded on disk, as long as no
    /// message that depends on its durability has been sent.
    ///
    /// Invariant: it never decreases, and no value is accepted under a lower ballot.
    package internal(set) var promised: Ballot
    /// The highest ballot in any record issued to the log.
    var recordedBallot: Ballot
    /// The record for which the last response to a `prepare` waits; `none` once it is durable.
    var promiseReplyToken = PersistToken.none
    /// The highest ballot seen. Invariant: at least `promised`.
    var seen: Ballot
    /// The slots above the chosen prefix. Invariant: `window.base == chosenThrough`.
    var window: SlotWindow
    /// The token of the last record issued to the log.
    package internal(set) var issued = PersistToken.none
    /// The last record known to be durable. Invariant: at most `issued`.
    package internal(set) var durable = PersistToken.none

    /// The vote that this replica has last shared, or counted itself.
    var vote = Vote()
    /// This replica has shared no vote for a later slot, not even before a restart. Invariant: never decreases.
    var voteLimit = Slot.none
    /// The record that must be durable before a new voter shares a vote.
    var voterToken = PersistToken.none
    /// Whether this replica shares its vote as a leader, and polls the voters for reads. Either value is safe.
    package var sharesVotes = false
    /// Whether the engine delays this follower's acknowledgements. Its vote then waits too, or others would be ahead of the leader.
    package var holdsVotes = false

    // MARK: Learner

    /// Every slot through this one is chosen. Invariant: never decreases.
    package var chosenThrough: Slot { window.base }
    /// The highest slot that was accepted here or is known to be chosen.
    package var lastAcceptedSlot: Slot { max(window.lastUsed, chosenThrough) }
    /// Every slot through this one is in the state machine. Invariant: at most `chosenThrough`.
    package internal(set) var appliedThrough: Slot
    /// The end of the chosen prefix as last written to the log in a `chosen` record.
    var recordedChosen: Slot
    /// The first slot whose value this replica can send to others.
    package internal(set) var firstRetainedSlot: Slot
    /// The accepted values read from disk at startup for slots in which a newer record may have been lost, in slot
    /// order. An entry matters only while its slot is still in the state `unknown`.
    var uncertain: [RecoveredEntry] = []
    var catchUp = CatchUp()

    // MARK: Membership

    /// The memberships in order of first slot. The first is active at `appliedThrough` + 1. The list includes the
    /// active membership of every slot through `appliedThrough` + `membershipDelaySlotCount`. Invariant: never empty.
    package internal(set) var memberships: [ScheduledMembership]
    /// The plain-data fields of `memberships`, cached for the hot path.
    var rules: [QuorumRule]
    /// This replica votes for no slot before this one; nil when it has no vote.
    var votesFrom: Slot?
    /// The members of the newest membership in its order, then the remaining members of the older memberships, then any
    /// other connected replicas. Invariant: includes this replica.
    var peers: [Peer]
    /// The connected replicas, in ascending order.
    var connected: [ReplicaID] = []
    /// This replica's index in `peers`.
    var ownIndex = 0

    // MARK: Election and leadership

    var role = Role.follower
    /// The leader that is followed; `none` while unknown.
    var leader = ReplicaID.none
    /// The time of the last contact with any leader, or of startup.
    var leaderTick = Tick(rawValue: 0)
    /// False while the log has no space for values. The engine sets it before each tick.
    package var hasRoom = true
    /// Starts at the configured value. The engine may raise it before a tick, on a network that delays heartbeats.
    package var electionTimeoutMilliseconds: UInt64
    /// The replicas that should not lead. They do not start elections, and are normally not targets of a leadership
    /// transfer.
    package var barredLeaders: [ReplicaID] = []
    /// The time of the last contact with the leader, or of the last restart of the election timer.
    var lastContact = Tick(rawValue: 0)
    private let neverLoaded = NeverLoaded()
    /// How long after `lastContact` an election is due.
    var electionWaitMilliseconds: UInt64 = 0
    /// Whether the leader is known to be gone, for example because its connection broke, and no other leader has
    /// appeared since.
    var isLeaderLost = false
    /// Pre-candidate only: the peers that granted the pre-vote, as a bit mask of indices in `peers`.
    var preVotes: UInt64 = 0
    /// Pre-candidate only: the ballot of the current pre-vote.
    var preVoteBallot = Ballot.none
    var leadership = Leadership()
    /// A lower bound, on the local clock, for the last time that a quorum confirmed the current leader by answering its
    /// heartbeats. The leader may be this replica.
    package internal(set) var confirmedTick: Tick?

    /// When the chosen prefix is next recorded in the log.
    var recordDeadline = Tick(rawValue: 0)

    // MARK: Reads

    var reads: Deque<PendingRead> = []
    var forwardedReads: Deque<ForwardedRead> = []
    var lease: HeldLease?
    /// The last lease request, with a tick from before it was sent.
    var leaseRequest: LeaseRequest?

    /// - Parameter recovered: the state read from disk, all of which must be durable.
    package init(configuration: Configuration, recovered: RecoveredState) {
        invariant(!recovered.memberships.isEmpty, "a replica without a membership")
        invariant(recovered.appliedThrough <= recovered.chosenThrough, "more is applied than is chosen")
        invariant(
            configuration.windowSlotCountMax <= configuration.membershipDelaySlotCount,
            "the proposal window is longer than the membership delay")
        self.configuration = configuration
        electionTimeoutMilliseconds = configuration.electionTimeoutMilliseconds
        self.generator = SplitMix64(
            seed: configuration.seed ^ (UInt64(configuration.identity.replica.rawValue) << 56))
        let highest = recovered.accepted.map(\.ballot).max() ?? .none
        self.promised = max(recovered.promised, highest)
        self.recordedBallot = promised
        self.seen = promised
        self.appliedThrough = recovered.appliedThrough
        self.recordedChosen = recovered.chosenThrough
        self.firstRetainedSlot = recovered.firstRetainedSlot
        self.memberships = recovered.memberships
        self.rules = []
        self.peers = []
        self.window = SlotWindow(
            base: recovered.chosenThrough,
            slotCount: ConsensusReplica.windowSlotCount(configuration: configuration, recovered: recovered))
        catchUp.damaged = recovered.damaged
        catchUp.damagedSlots = Deque(recovered.damagedSlots)
        restoreWindow(recovered)
        voteLimit = window.lastUsed
        membershipsDidChange()
    }

    /// This replica's current role.
    package var roleState: RoleState {
        switch role {
        case .follower: .follower(leader: leader, ballot: promised)
        case .preCandidate: .follower(leader: .none, ballot: promised)
        case .candidate: .candidate(leadership.ballot)
        case .leader: .leader(leadership.ballot, isServing: leadership.isServing)
        }
    }

    package var isLeader: Bool { role == .leader }

    /// True when `propose` may succeed.
    package var isServing: Bool { role == .leader && leadership.isServing }

    // MARK: Steps

    /// Processes one input. Returns the slot of a successful `propose`, and nil for every other input.
    @discardableResult
    package mutating func step(_ input: Input, into effects: inout Effects) -> Slot? {
        switch input {
        case .start(let tick): start(at: tick, into: &effects)
        case .tick(let tick): self.tick(tick, into: &effects)
        case .message(let message, let sender): receive(message, from: sender, into: &effects)
        case .persisted(let token): persisted(through: token, into: &effects)
        case .propose(let value): return propose(value, into: &effects)
        case .origin(let replica, let slot): noteOrigin(replica, of: slot)
        case .applied(let slot): applied(through: slot, into: &effects)
        case .membershipChanged(let membership, let slot):
            membershipChanged(membership, chosenIn: slot, into: &effects)
        case .installed(let slot, let memberships): installed(through: slot, memberships, into: &effects)
        case .retained(let slot): retained(from: slot)
        case .damaged(let slots): damaged(slots, into: &effects)
        case .readIndex(let token): readIndex(token, into: &effects)
        case .renewLease(let token): renewLease(token, into: &effects)
        case .peerReportedChosen(let slot, let replica):
            peerReportedChosen(through: slot, from: replica, into: &effects)
        case .transferLeadership(let target): transferLeadership(to: target, into: &effects)
        case .campaign: campaign(into: &effects)
        case .discardTornSlots: discardTornSlots(into: &effects)
        case .peerDisconnected(let replica): peerDisconnected(replica, into: &effects)
        case .peerConnected(let replica): peerConnected(replica, into: &effects)
        case .transferProgressed(let direction, let replica): transferProgressed(direction, with: replica)
        case .storageFailed: storageFailed(into: &effects)
        case .flush: flush(into: &effects)
        }
        return nil
    }

    /// Processes a message from a peer. The caller must have verified any value bytes against their descriptor.
    ///
    /// The method never traps: it ignores an invalid message.
    package mutating func receive(
        _ message: Message, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        guard message.isPlausible, let index = heard(from: sender), approach(message.highestBallot) else { return }
        if message.carriedValue != nil { peers[index].arrivingTick = nil }
        switch message {
        case .preVote(let ballot, let chosen):
            receivePreVote(ballot, chosenThrough: chosen, from: sender, into: &effects)
        case .preVoteReply(let ballot, let isGranted, let promised):
            receivePreVoteReply(ballot, isGranted: isGranted, promised: promised, from: sender, into: &effects)
        case .prepare(let ballot, let slot): receivePrepare(ballot, firstSlot: slot, from: sender, into: &effects)
        case .promise(let promise): receivePromise(promise, from: sender, into: &effects)
        case .reject(let promised): receiveReject(promised, into: &effects)
        case .lead(let ballot): receiveLead(ballot, from: sender, into: &effects)
        case .accept(let accept): receiveAccept(accept, from: sender, into: &effects)
        case .accepted(let ballot, let first, let last):
            receiveAccepted(ballot, first: first, last: last, from: sender, index: index, into: &effects)
        case .chosen(let ballot, let slot): receiveChosen(ballot, through: slot, from: sender, into: &effects)
        case .voted(let ballot, let slot): receiveVoted(ballot, through: slot, index: index, into: &effects)
        case .heartbeat(let heartbeat): receiveHeartbeat(heartbeat, from: sender, into: &effects)
        case .heartbeatReply(let ballot, let round, let tick):
            receiveHeartbeatReply(ballot, round: round, tick: tick, index: index, into: &effects)
        case .fetch(let first, let last):
            peers[index].isFarBehind =
                role == .leader
                && first.rawValue + UInt64(configuration.earlySlotCountMax) < leadership.nextSlot.rawValue
            receiveFetch(first: first, last: last, from: sender, into: &effects)
        case .learn(let value): receiveLearn(value, from: sender, into: &effects)
        case .unavailable(let slot): receiveUnavailable(slot, from: sender, into: &effects)
        case .fetchAccepted(let first, let last):
            receiveFetchAccepted(first: first, last: last, from: sender, into: &effects)
        case .held(let slot, let ballot, let value):
            receiveHeld(slot, ballot: ballot, value: value, index: index, into: &effects)
        case .readIndex(let token, let ballot):
            receiveReadIndex(token, ballot: ballot, from: sender, into: &effects)
        case .readIndexReply(let token, let ballot, let slot):
            receiveReadIndexReply(token, ballot: ballot, slot: slot, into: &effects)
        case .poll(let token, let ballot): receivePoll(token, ballot: ballot, from: sender, into: &effects)
        case .pollReply(let token, let ballot, let slot):
            receivePollReply(token, ballot: ballot, slot: slot, from: sender, index: index, into: &effects)
        case .askLease(let token, let ballot):
            receiveReadIndex(token, ballot: ballot, isForLease: true, from: sender, into: &effects)
        case .lease(let token, let ballot, let floor): receiveLease(token, ballot: ballot, floor: floor)
        }
    }
}
