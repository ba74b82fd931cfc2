package import CoreTypes
internal import DequeModule

/// The state of a candidate or leader for one ballot. It is meaningless in the other roles.
struct Leadership: Hashable, Sendable {
    var ballot = Ballot.none
    /// The token of this replica's own promise record, which must be durable before any `prepare` is sent.
    var promiseToken = PersistToken.none
    /// The promises received, one per replica. This replica adds its own when it becomes the leader.
    var replies: [PromiseReply] = []
    /// The peers that have answered a poll with this ballot since the election timer was last restarted.
    var supporters: [ReplicaIdentity] = []
    /// When `prepare` is resent to the voters that have not answered.
    var prepareDeadline = Tick(rawValue: 0)

    // MARK: Leader only

    /// The first slot of this ballot. A member of the phase 1 quorum knew every earlier slot to be chosen.
    var firstSlot = Slot(rawValue: 1)
    /// The last slot for which any promise reported anything. The slots from `firstSlot` through this one are inherited
    /// from earlier ballots, and must be proposed again before the leader serves.
    var inheritedThrough = Slot.none
    /// The next slot to propose in. Invariant: every slot from `firstSlot` to the one before holds a value under
    /// `ballot`.
    var nextSlot = Slot(rawValue: 1)
    /// The last slot through which every active membership has a quorum of promises.
    var promisedThrough = Slot.none
    /// The leader's own accept records of this ballot are durable through this slot.
    var ownDurable = Slot.none
    /// Used to detect that a new leader's catch-up has stalled: `learnedThrough` is the end of the chosen prefix at the
    /// last check, and `learnedTick` is the time since which it has not advanced.
    var learnedThrough = Slot.none
    var learnedTick = Tick(rawValue: 0)
    /// Bytes proposed and not chosen.
    var byteCount = 0
    /// Whether every slot inherited from earlier ballots is chosen and applied, so that the leader may serve clients.
    /// Invariant: never reset within a ballot.
    var isServing = false
    /// The state of the last `fetchAccepted` request for inherited values whose bytes the leader lacks: the replica
    /// that was asked, the time of the next retry, and the last slot requested.
    var heldHolder = ReplicaID.none
    var heldDeadline = Tick(rawValue: 0)
    var heldAskedThrough = Slot.none
    /// The inherited slot whose value the leader is waiting to receive from a peer, and the time at which the wait
    /// began.
    var heldSlot = Slot.none
    var heldSince = Tick(rawValue: 0)
    /// The last slot whose accepted value was requested from the non-voting replicas, and when it was first requested.
    var nonVotersAskedThrough = Slot.none
    var nonVotersAskedSince = Tick(rawValue: 0)
    /// The inherited slots for which a peer has sent a usable value too early, and when the last such value arrived.
    var offeredSlots: [Slot] = []
    var offeredTick = Tick(rawValue: 0)
    /// The replicas whose promises reported a value as intact, but that did not send it in time when asked. They are
    /// presumably down or disconnected.
    var silentHolders: [ReplicaIdentity] = []
    /// The last slot in which an operator has allowed torn records to be discarded without the absent voters.
    var waivedThrough = Slot.none

    // MARK: Heartbeats and reads

    /// The round of the last heartbeat.
    var round: UInt64 = 0
    /// The highest round that a quorum answered, and that is settled (`ConsensusReplica.isSettled`).
    var confirmedRound: UInt64 = 0
    /// The first round after each extension of the leader's shared vote, until the leader has chosen those slots.
    var unsettledRounds: Deque<RoundVote> = []
    /// Since when the leader's shared vote has been ahead of an unchanged chosen prefix.
    var voteTick = Tick(rawValue: 0)
    /// The last round that was started for reads.
    var readRound: UInt64 = 0
    var readRoundDeadline = Tick(rawValue: 0)
    var heartbeatDeadline = Tick(rawValue: 0)
    /// The leader's clock at the start of heartbeat round `echoRound`. Once a quorum has answered that round, this
    /// becomes the leader's `confirmedTick`. `Peer.echoTick` does the same for each peer's clock.
    var echoTick = Tick(rawValue: 0)
    var echoRound: UInt64 = 0
    /// The first unchosen slot at the last tick, and the time since which it has been the first.
    var stalledSlot = Slot.none
    var stalledSince = Tick(rawValue: 0)
    /// Whether `stalledSlot` has been retransmitted.
    var hasResent = false
    /// The limit on unchosen slots while the links to a quorum are saturated; see `followBacklog`.
    var backlogSlotCountMax = UInt64.max
    /// When this replica became the leader.
    var beginning = Tick(rawValue: 0)

    // MARK: Leases

    /// The first clock tick after the last promise arrived, or nil until that tick. Every lease granted under a lower
    /// ballot began before this time, so the leader measures from here when it waits for those leases to expire.
    var promisesTick: Tick?
    /// The last lease granted to each incarnation in this ballot.
    var leases: [GrantedLease] = []

    // MARK: Leadership transfer

    /// The target of the leadership transfer in progress, or `none`.
    var transferTarget = ReplicaID.none
    var transferDeadline = Tick(rawValue: 0)
    /// The target of the last failed transfer. It may be lagging.
    var transferRefuser = ReplicaID.none
    var isTransferSent = false
}

/// An accepted value that a peer sent at a new leader's request. The engine holds its bytes only during the step that
/// handles the message.
struct HeldValue: Hashable, Sendable {
    var slot: Slot
    var ballot: Ballot
    var value: ValueDescriptor
}

/// A promise and its sender.
struct PromiseReply: Hashable, Sendable {
    var identity: ReplicaIdentity
    var promise: Promise
}

/// The plain-data fields of a scheduled membership, cached for the hot path.
struct QuorumRule: Hashable, Sendable {
    var firstSlot: Slot
    var voterMask: UInt64
    var quorumCount: Int
    /// This replica's bit in `voterMask`; 0 if its current incarnation is not a voter in this membership.
    var ownBit: UInt64
    var leaseMilliseconds: UInt16
}

/// A slot whose value may have been chosen, but is torn or corrupt at every voter that has answered.
package struct UndecidedSlot: Hashable, Sendable {
    package var slot: Slot
    /// The voters that have not answered; one of them may hold the value.
    package var missingVoters: [ReplicaID]
}
