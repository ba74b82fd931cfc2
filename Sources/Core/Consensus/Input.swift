package import CoreTypes

/// Every input of a replica as a value, for recording, replay and state exploration. Other callers use the
/// `ConsensusReplica` methods of the same names.
package enum Input: Hashable, Sendable {
    /// Starts the replica. It is the first input, and occurs once.
    case start(Tick)
    /// The clock advanced. This must precede the other inputs of an event-loop iteration, and must occur by
    /// `nextDeadline`.
    case tick(Tick)
    /// A message arrived, and its bytes, if it has any, match its descriptor.
    case message(Message, from: ReplicaIdentity)
    /// Every record through this one is durable.
    case persisted(through: PersistToken)
    case propose(ValueDescriptor)
    /// The clients of this replica wait for this slot.
    case origin(ReplicaID, of: Slot)
    /// The state machine has every slot through this one.
    case applied(through: Slot)
    /// The value of this slot changed the membership. This input must precede `applied` for that slot.
    case membershipChanged(Membership, chosenIn: Slot)
    /// A snapshot was installed; see `ConsensusReplica.installed`.
    case installed(through: Slot, [ScheduledMembership])
    /// The log no longer holds values of slots before this one.
    case retained(from: Slot)
    /// The chosen values in these slots were found to be corrupt.
    case damaged(SlotRange)
    /// A linearizable read requests the slot that must be applied before it is answered.
    case readIndex(ReadToken)
    /// Requests a lease, because reads are arriving that a lease could serve.
    case renewLease(ReadToken)
    /// A peer, whatever its role, has every slot through this one.
    case peerReportedChosen(through: Slot, from: ReplicaID)
    /// Transfers leadership to this replica, or to the most up-to-date voter if `none`.
    case transferLeadership(ReplicaID)
    /// Starts phase 1 immediately, without a timeout or a pre-vote.
    case campaign
    /// An operator lets the leader discard torn records without waiting for the absent voters.
    case discardTornSlots
    /// The connection to this replica broke.
    case peerDisconnected(ReplicaID)
    /// This replica connected or reconnected. Messages in flight on the previous connection are lost.
    case peerConnected(ReplicaID)
    /// Part of a large message was received from the given replica or sent to it.
    case transferProgressed(TransferDirection, with: ReplicaID)
    /// The local log failed permanently.
    case storageFailed
    /// Ends an event-loop iteration: no more inputs follow before the effects are executed.
    case flush
}

/// The sequence number of a record among those issued to the log in this process run, starting at 1.
///
/// The log makes records durable in the order of issue, so "durable through token t" determines the state of every
/// record. Records are never overwritten and tokens are never reused, so a completion cannot be mistaken for that of
/// another write. This avoids etcd's ABA problem with completions that are identified by log index.
package struct PersistToken: OrderedValue {
    package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Before the first record.
    @inlinable
    package static var none: PersistToken { PersistToken(rawValue: 0) }
}
