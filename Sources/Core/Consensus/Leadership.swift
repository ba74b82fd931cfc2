package import CoreTypes

/// The state of a candidate or leader for one ballot. It is meaningless in the other roles.
struct Leadership: Hashable, Sendable {
    var ballot = Ballot.none
    /// The token of this replica's own promise record, which must be durable before any `prepare` is sent.
    var promiseToken = PersistToken.none
    /// The promises received, one per replica. This replica adds its own when it becomes the leader.
    var replies: [PromiseReply] = []
    /// When `prepare` is resent to the voters that have not answered.
    var prepareDeadline = Tick(rawValue: 0)

    // MARK: Leader only

    /// The first slot of this ballot. A member of the phase 1 quorum knew every earlier slot to be chosen.
    var firstSlot = Slot(rawValue: 1)
    /// The last slot in which phase 1 found anything.
    var inheritedThrough = Slot.none
    /// The next slot to propose in. Invariant: every slot from `firstSlot` to the one before holds a value under
    /// `ballot`.
    var nextSlot = Slot(rawValue: 1)
    /// The last slot through which every active membership has a quorum of promises.
    var promisedThrough = Slot.none
    /// The leader's own accept records of this ballot are durable through this slot.
    var ownDurable = Slot.none
    /// The end of the chosen prefix when it last advanced, and the time since which it has made no progress.
    var learnedThrough = Slot.none
    var learnedTick = Tick(rawValue: 0)
    /// Bytes proposed and not chosen.
    var byteCount = 0
    /// Whether every inherited slot is chosen and applied. Invariant: never reset within a ballot.
    var isServing = false
    /// The holder that was last asked for bytes, the time of the retry, and the last slot requested.
    var heldHolder = ReplicaID.none
    var heldDeadline = Tick(rawValue: 0)
    var heldAskedThrough = Slot.none
    /// The slot whose bytes are missing, and the time since which the leader has been waiting for them.
    var heldSlot = Slot.none
    var heldSince = Tick(rawValue: 0)
    /// The last slot that the replicas without a vote were asked about, and when they were first asked.
    var nonVotersAskedThrough = Slot.none
    var nonVotersAskedSince = Tick(rawValue: 0)
    /// The highest slot for which any replica has sent a value.
    var highestHeldSlot = Slot.none
    /// The holders that reported the bytes of a slot but did not send them in time. They are presumably down or
    /// disconnected.
    var silentHolders: [ReplicaIdentity] = []

    // MARK: Heartbeats and reads

    /// The round of the last heartbeat.
    var round: UInt64 = 0
    /// The highest round that a quorum answered.
    var confirmedRound: UInt64 = 0
    /// The last round that was started for reads.
    var readRound: UInt64 = 0
    var readRoundDeadline = Tick(rawValue: 0)
    var heartbeatDeadline = Tick(rawValue: 0)
    /// The leader's clock at the start of round `echoRound`; compare `Peer.echoTick`.
    var echoTick = Tick(rawValue: 0)
    var echoRound: UInt64 = 0
    /// The first unchosen slot at the last tick, and the time since which it has been the first.
    var stalledSlot = Slot.none
    var stalledSince = Tick(rawValue: 0)
    /// When this replica became the leader.
    var beginning = Tick(rawValue: 0)

    // MARK: Leases

    /// The first tick after the last promise arrived, or nil until that tick. No lease of a lower ballot began later.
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

/// A value that a new leader requested, and whose bytes the engine holds during one step.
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
    /// This replica's bit; 0 when it has no vote under its incarnation.
    var ownBit: UInt64
    var leaseMilliseconds: UInt16
}

/// A slot whose value may have been chosen, but is torn or corrupt at every voter that has answered.
package struct UndecidedSlot: Hashable, Sendable {
    package var slot: Slot
    /// The voters that have not answered; one of them may hold the value.
    package var missingVoters: [ReplicaID]
}
