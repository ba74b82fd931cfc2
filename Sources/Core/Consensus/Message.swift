package import CoreTypes

/// An accepted value, as an acceptor reports it in a promise.
package struct PromiseEntry: Hashable, Sendable {
    package var slot: Slot
    package var ballot: Ballot
    package var value: ValueDescriptor
    /// False if the value was accepted but its bytes are corrupt ("faulty"). A leader must not treat that as if nothing
    /// had been accepted, because the value may have been chosen.
    package var isWhole: Bool

    package init(slot: Slot, ballot: Ballot, value: ValueDescriptor, isWhole: Bool) {
        self.slot = slot
        self.ballot = ballot
        self.value = value
        self.isWhole = isWhole
    }
}

/// Phase 1b: the acceptor promises to accept no ballot below `ballot`, and reports every value that it has accepted.
package struct Promise: Hashable, Sendable {
    package var ballot: Ballot
    /// The acceptor knows every slot up to here to be chosen; it reports nothing about those.
    package var chosenThrough: Slot
    /// The values accepted above `chosenThrough`, from the requested slot on, in slot order.
    ///
    /// A slot may have two entries. The first has the higher ballot, and says that a record with at most that ballot
    /// may be lost. The second reports the value that was accepted before the lost record.
    package var entries: [PromiseEntry]
    /// The slots for which the acceptor cannot tell whether it accepted a value, or a newer value than `entries`
    /// reports.
    package var unknown: [SlotRange]

    package init(ballot: Ballot, chosenThrough: Slot, entries: [PromiseEntry], unknown: [SlotRange]) {
        self.ballot = ballot
        self.chosenThrough = chosenThrough
        self.entries = entries
        self.unknown = unknown
    }
}

/// Phase 2a: the leader of `ballot` asks the receiver to accept `value` in `slot`. The engine attaches the value's
/// bytes.
package struct Accept: Hashable, Sendable {
    package var ballot: Ballot
    package var slot: Slot
    package var value: ValueDescriptor
    /// Every slot up to here is chosen; see `Message.chosen`.
    package var chosenThrough: Slot

    package init(ballot: Ballot, slot: Slot, value: ValueDescriptor, chosenThrough: Slot) {
        self.ballot = ballot
        self.slot = slot
        self.value = value
        self.chosenThrough = chosenThrough
    }
}

/// The leader's periodic liveness message.
package struct Heartbeat: Hashable, Sendable {
    package var ballot: Ballot
    /// Increases with each round of heartbeats in a ballot.
    package var round: UInt64
    package var chosenThrough: Slot
    /// A clock reading that the receiver sent in an earlier heartbeat reply. A quorum has confirmed the leader since
    /// that reading was taken, so the receiver learns on its own clock how recent the confirmation is. 0 if there is
    /// none.
    package var confirmedTick: Tick

    package init(ballot: Ballot, round: UInt64, chosenThrough: Slot, confirmedTick: Tick) {
        self.ballot = ballot
        self.round = round
        self.chosenThrough = chosenThrough
        self.confirmedTick = confirmedTick
    }
}

/// A value that is known to be chosen. The engine attaches its bytes.
package struct ChosenValue: Hashable, Sendable {
    package var slot: Slot
    /// The ballot under which the sender holds the value. It is at least as high as a ballot in which the value was
    /// chosen.
    package var ballot: Ballot
    package var value: ValueDescriptor
    /// True for the last value of the response to a fetch.
    package var isLast: Bool

    package init(slot: Slot, ballot: Ballot, value: ValueDescriptor, isLast: Bool) {
        self.slot = slot
        self.ballot = ballot
        self.value = value
        self.isLast = isLast
    }
}

/// A consensus message between replicas.
///
/// The engine delivers it with the sender's identity, which was authenticated when the connection was established. The
/// engine also attaches the value's bytes to `accept`, `held` and `learn`; a `noOp` has none. Messages may be lost,
/// duplicated, delayed and reordered.
package enum Message: Hashable, Sendable {
    // MARK: Election

    /// Asks whether the receiver would promise `ballot`. The sender knows every slot through `chosenThrough` to be
    /// chosen.
    case preVote(ballot: Ballot, chosenThrough: Slot)
    /// The response to `preVote`. `promised` is the highest ballot that the sender has promised.
    case preVoteReply(ballot: Ballot, isGranted: Bool, promised: Ballot)
    /// Phase 1a, for `firstSlot` and every later slot.
    case prepare(ballot: Ballot, firstSlot: Slot)
    /// Phase 1b.
    case promise(Promise)
    /// The ballot of a prepare or accept is too low: the sender has promised `promised`.
    case reject(promised: Ballot)
    /// The leader of `ballot` transfers leadership: the receiver should campaign immediately.
    case lead(ballot: Ballot)

    // MARK: Replication

    /// Phase 2a.
    case accept(Accept)
    /// Phase 2b, for every slot from `first` through `last`: accepted in `ballot` and durable.
    case accepted(ballot: Ballot, first: Slot, last: Slot)
    /// The leader of `ballot` knows every slot through `through` to be chosen. A replica that accepted one of those
    /// slots under the same ballot has its chosen value. A value accepted under another ballot may differ.
    case chosen(ballot: Ballot, through: Slot)
    /// Each slot through `through` is durable at the sender under `ballot`, or known there to be chosen. Unlike `accepted`, it
    /// goes to replicas that do not lead.
    case voted(ballot: Ballot, through: Slot)
    case heartbeat(Heartbeat)
    /// `tick` is the sender's clock. The sender has promised no ballot above `ballot`.
    case heartbeatReply(ballot: Ballot, round: UInt64, tick: Tick)

    // MARK: Catching up and repair

    /// Requests the chosen values of these slots.
    case fetch(first: Slot, last: Slot)
    case learn(ChosenValue)
    /// The sender cannot serve a fetch. Its log starts at `firstSlot`, and earlier slots are available only in a
    /// snapshot.
    case unavailable(firstSlot: Slot)
    /// Requests the values accepted in these slots, chosen or not. It is sent by a new leader that lacks their bytes,
    /// or to repair corrupt slots.
    case fetchAccepted(first: Slot, last: Slot)
    /// The value that the sender accepted in `slot` under `ballot`. The engine attaches its bytes.
    case held(slot: Slot, ballot: Ballot, value: ValueDescriptor)

    // MARK: Reads

    /// A follower asks for the slot that a linearizable read must have seen.
    case readIndex(token: ReadToken, ballot: Ballot)
    /// The response to `readIndex`. `slot` is nil if the request failed, for example because the replica that was asked
    /// does not lead `ballot`.
    case readIndexReply(token: ReadToken, ballot: Ballot, slot: Slot?)
    /// Asks whether the receiver has promised no ballot above `ballot`. The leader's token is its heartbeat round.
    case poll(token: ReadToken, ballot: Ballot)
    /// Affirms a `poll`. `slot` is the leader's read index. Any other sender has shared no vote for a later slot.
    case pollReply(token: ReadToken, ballot: Ballot, slot: Slot)
    /// A follower asks for a lease.
    case askLease(token: ReadToken, ballot: Ballot)
    /// Grants a lease. For its duration, counted from the request, no slot above `floor` is committed unless the
    /// receiver knows of it.
    case lease(token: ReadToken, ballot: Ballot, floor: Slot)
}

/// Identifies one read-index request of one replica. The engine never reuses a token, even for a retry.
package struct ReadToken: OrderedValue {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
}
