package import CoreTypes

/// A record for the log.
package enum PersistRecord: Hashable, Sendable {
    /// This replica will accept no value under a lower ballot.
    case promise(Ballot)
    /// `value` is accepted in `slot` under `ballot`. The engine holds its bytes under the key (`slot`, `source`).
    /// `source` equals `ballot` for a value that was just proposed or received. It is an older ballot when a new leader
    /// proposes a recovered value again.
    case accept(AcceptRecord)
    /// Every slot through this one is chosen, each with the value of its last accept record. No message waits for this
    /// record. It saves the replica from fetching those slots after a restart.
    case chosen(through: Slot)
}

/// See `PersistRecord.accept`.
package struct AcceptRecord: Hashable, Sendable {
    package var slot: Slot
    package var ballot: Ballot
    package var source: Ballot
    package var value: ValueDescriptor
}

/// A message and its receiver.
package struct Envelope: Hashable, Sendable {
    package var receiver: ReplicaID
    package var message: Message

    package init(to receiver: ReplicaID, _ message: Message) {
        self.receiver = receiver
        self.message = message
    }
}

/// A message that must not be sent until a record is durable.
package struct DeferredEnvelope: Hashable, Sendable {
    /// The record that must be durable first, which implies all earlier records.
    package var after: PersistToken
    package var envelope: Envelope
}

/// A replica's role, as reported to the engine.
package enum RoleState: Hashable, Sendable {
    /// The replica is a follower. `leader` is `none` while the leader is unknown.
    case follower(leader: ReplicaID, ballot: Ballot)
    /// The replica is running phase 1 to become the leader.
    case candidate(Ballot)
    /// The replica is the leader. It may take commands and answer reads only when `isServing`, which means that every
    /// inherited slot is chosen under its ballot and applied.
    case leader(Ballot, isServing: Bool)
}

/// A request to send chosen values to a peer. The engine reads them from its log and sends one `Message.learn` for
/// each, in order. It may stop after any value but must send at least one, and it sets `isLast` on the last. It stops
/// before the first value that it cannot read.
package struct ServeRequest: Hashable, Sendable {
    package var receiver: ReplicaID
    package var slots: SlotRange
}

/// The answer to a read-index request.
package struct ReadAnswer: Hashable, Sendable {
    package var token: ReadToken
    /// The read may be answered once this slot is applied locally. Nil if no leader confirmed the request; retry with a
    /// new token.
    package var slot: Slot?
}

/// This replica lags too far to catch up from the log. It needs a snapshot from `peer`, whose log starts at
/// `firstSlot`.
package struct SnapshotNeed: Hashable, Sendable {
    package var peer: ReplicaID
    package var firstSlot: Slot
}

/// The work that the engine must do after one or more steps, in the order of the fields.
///
/// Every step appends to this buffer, and the engine empties it. The effects of several steps may be batched, but the
/// engine must execute one batch before it executes a later one.
///
/// - Important: no message of `sendAfterPersist` may leave this process before the record named by its `after`, and all
///   records before that one, are on stable storage, as reported to `persisted(through:)`. Everything else may be done
///   at once and in parallel with the disk.
package struct Effects: Sendable {
    /// Records for the log. They must become durable in this order, also across batches. Their tokens are consecutive
    /// and end at `persistThrough`.
    package var persist: [PersistRecord] = []
    /// The token of the last record issued so far. It never decreases.
    package var persistThrough = PersistToken.none
    /// Messages that do not depend on durability. They may be sent immediately, before or while the records are
    /// written.
    package var send: [Envelope] = []
    /// Messages that state or imply that a log record is durable. Their `after` tokens never decrease, so the engine
    /// can keep the messages in a FIFO queue.
    package var sendAfterPersist: [DeferredEnvelope] = []
    /// If set, every slot through this one is now chosen. The engine applies them in order, each with the value of the
    /// last accept record issued for it. These slots need not be durable locally yet.
    package var chosenThrough: Slot?
    /// If set, the replica's role has changed, and this is the latest role. If a leader is reported as leader again
    /// with a new ballot, it has lost and regained leadership in between.
    package var role: RoleState?
    /// Values to send to peers that are behind.
    package var serve: [ServeRequest] = []
    /// Answers to read-index requests, each token once.
    package var readAnswers: [ReadAnswer] = []
    /// If set, this replica cannot catch up from a peer's log and needs a snapshot.
    package var snapshotNeed: SnapshotNeed?
    /// The slots in which a peer's chosen value differs from the one chosen here. If there are any, this replica must
    /// stop serving.
    package var divergences: [Slot] = []

    package init() {}

    mutating func send(_ message: Message, to receiver: ReplicaID, after token: PersistToken) {
        sendAfterPersist.append(DeferredEnvelope(after: token, envelope: Envelope(to: receiver, message)))
    }

    /// Empties the buffer and keeps its capacity. `persistThrough` is unchanged.
    package mutating func removeAll() {
        // Checking first is cheaper, because most of the arrays are usually empty.
        if !persist.isEmpty { persist.removeAll(keepingCapacity: true) }
        if !send.isEmpty { send.removeAll(keepingCapacity: true) }
        if !sendAfterPersist.isEmpty { sendAfterPersist.removeAll(keepingCapacity: true) }
        chosenThrough = nil
        role = nil
        if !serve.isEmpty { serve.removeAll(keepingCapacity: true) }
        if !readAnswers.isEmpty { readAnswers.removeAll(keepingCapacity: true) }
        snapshotNeed = nil
        if !divergences.isEmpty { divergences.removeAll(keepingCapacity: true) }
    }

    /// Whether anything is to be sent, now or later.
    package var hasMessages: Bool { !send.isEmpty || !sendAfterPersist.isEmpty || !serve.isEmpty }

    /// True when there is nothing to do.
    package var isEmpty: Bool {
        persist.isEmpty && send.isEmpty && sendAfterPersist.isEmpty && chosenThrough == nil && role == nil
            && serve.isEmpty && readAnswers.isEmpty && snapshotNeed == nil && divergences.isEmpty
    }
}
