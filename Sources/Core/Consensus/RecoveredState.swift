package import CoreTypes

/// One slot of the log as recovered at startup: its record with the highest ballot.
package struct RecoveredEntry: Hashable, Sendable {
    package var slot: Slot
    package var ballot: Ballot
    package var value: ValueDescriptor
    /// False if the record's header is intact but its bytes are corrupt. The descriptor is then known, but the value is
    /// lost.
    package var isWhole: Bool
    /// If set, the slot may have had a newer accept record that is now unreadable, and this is the highest ballot that
    /// record can have had.
    package var newerBallotMax: Ballot?
    /// Whether the newer record described by `newerBallotMax` was lost to a torn write.
    package var isNewerTorn = false

    package init(slot: Slot, ballot: Ballot, value: ValueDescriptor, isWhole: Bool = true) {
        self.slot = slot
        self.ballot = ballot
        self.value = value
        self.isWhole = isWhole
    }
}

/// The state of a replica's disk at startup. All of it is durable, because the engine syncs the log before reading it.
package struct RecoveredState: Hashable, Sendable {
    /// The highest ballot in any promise or accept record. A replica that cannot determine it must not start.
    package var promised: Ballot = .none
    /// Every slot through this one is known to be chosen. For a standalone replica it is the last accepted slot.
    package var chosenThrough: Slot = .none
    /// Every slot up to here is in the state machine. At most `chosenThrough`.
    package var appliedThrough: Slot = .none
    /// The first slot whose value the engine can still read.
    package var firstRetainedSlot = Slot(rawValue: 1)
    /// The memberships that may still matter, in order of first slot. The first is active at `appliedThrough` + 1. The
    /// last was chosen in a slot that is applied.
    package var memberships: [ScheduledMembership]
    /// The accepted slots above `chosenThrough`, in ascending order and without duplicates.
    package var accepted: [RecoveredEntry] = []
    /// The slots above `chosenThrough` for which the disk cannot show whether a value was accepted, or a newer value
    /// than `accepted` reports.
    package var unknown: [SlotRange] = []
    /// The slots from `firstRetainedSlot` through `chosenThrough` that must be fetched from a peer, because their bytes
    /// are corrupt or a lost record may have superseded their record.
    ///
    /// An unreadable record may have belonged to any slot, so it casts doubt on the records before it in the log. It
    /// cannot have superseded a record that follows it, because that record was written later and its ballot is not
    /// lower.
    package var damaged: [SlotRange] = []
    /// Details of the slots in `damaged`, in ascending order. A slot that is missing from this list may never have had
    /// a record.
    package var damagedSlots: [DamagedSlot] = []

    /// An empty disk.
    package init(memberships: [ScheduledMembership]) {
        self.memberships = memberships
    }
}

/// The identity of a voter: a replica ID and the incarnation of its data directory.
///
/// Votes are counted by identity. A replica that has lost its disk has also lost its promises, and must not vote in
/// place of the incarnation that made them.
package struct ReplicaIdentity: Hashable, Sendable {
    package var replica: ReplicaID
    package var incarnation: Incarnation

    package init(replica: ReplicaID, incarnation: Incarnation) {
        self.replica = replica
        self.incarnation = incarnation
    }
}

/// A chosen slot whose value is or may be lost locally, with an upper bound on the lost record's ballot and any older
/// value that survives.
package struct DamagedSlot: Hashable, Sendable {
    package var slot: Slot
    /// An upper bound on the ballot under which the value was accepted locally. It is therefore at least as high as a
    /// ballot in which the value was chosen. Nil if unknown, because the value may have come with a snapshot and never
    /// been accepted here.
    package var ballotMax: Ballot?
    /// A readable value that was accepted under a lower ballot. A different value may have been accepted and chosen
    /// later.
    package var older: RecoveredEntry?

    package init(_ slot: Slot, ballotMax: Ballot?, older: RecoveredEntry? = nil) {
        self.slot = slot
        self.ballotMax = ballotMax
        self.older = older
    }
}
