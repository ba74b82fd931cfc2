package import Consensus
package import CoreTypes

/// What one replica says to another: a message of consensus, or one of the engines to each other.
///
/// Bytes that belong to a message but mean nothing to consensus are its payload; see `PeerWire`.
package enum PeerMessage: Hashable, Sendable {
    /// Payload: the value's bytes for `accept`, `learn` and `held`, none for a no-op; otherwise none.
    case consensus(Message)
    /// Commands for the leader, from the replica that holds the clients' connections. Payload: the commands, back to back,
    /// as in a proposal.
    case forward(commandCount: UInt32)
    /// Sessions that were heard of. Payload: their numbers, 8 bytes each. A number below 2^56 is none, but what the clock of
    /// the sender shows.
    case touches(count: UInt32)
    /// The digest of the sender's tree and sessions after it applied `slot`.
    case digest(slot: Slot, digest: UInt64)
    /// Send me a snapshot that reaches beyond `after`, from `offset` on: this one, or any where the name is `none`.
    case fetchSnapshot(after: Slot, SnapshotName, offset: UInt64)
    /// A piece of the snapshot that was asked for, from `offset` on. Payload: its bytes, at most
    /// `Limits.snapshotPieceByteCountMax`. Without a name: the sender has none that serves. With a name, an offset other
    /// than 0 and no bytes: the sender is at work, and has done so much of so many bytes.
    case snapshotPiece(SnapshotName, offset: UInt64)
    /// What a replica tells of itself while the cluster forms. Payload: at most `Limits.formationByteCountMax` bytes of
    /// the layer above.
    case formation
    /// The sender's directory took the place of one that was lost: it asks the leader to be readmitted under the
    /// incarnation that the transport has proven. No payload.
    case admission
    /// The sender has every slot through `durableThrough` applied and on its disk, and keeps up with a leader or does not.
    case standing(durableThrough: Slot, isCurrent: Bool)
    /// The sender knows that the receiver had synced this much. It is the first message of the engine on a connection.
    case synced(SyncedPosition)
}

/// How far one incarnation of a replica has synced its log.
package struct SyncedPosition: Hashable, Sendable {
    package var incarnation: Incarnation
    package var promised: Ballot
    package var slot: Slot

    package init(incarnation: Incarnation, promised: Ballot, slot: Slot) {
        self.incarnation = incarnation
        self.promised = promised
        self.slot = slot
    }
}

extension Message {
    /// Bytes of the value that travels with the message.
    var payloadByteCount: UInt32 {
        switch self {
        case .accept(let accept): accept.value.byteCount
        case .learn(let chosen): chosen.value.byteCount
        case .held(_, _, let value): value.byteCount
        case .preVote, .preVoteReply, .prepare, .promise, .reject, .lead, .accepted, .chosen, .heartbeat,
            .heartbeatReply, .fetch, .unavailable, .fetchAccepted, .readIndex, .readIndexReply, .askLease, .lease:
            0
        }
    }
}

/// Names one snapshot file among all that a replica ever had: a transfer that was interrupted goes on only with the same
/// file of the same replica.
package struct SnapshotName: Hashable, Sendable {
    /// The last slot whose commands are in it.
    package var slot: Slot
    /// Bytes of the file.
    package var byteCount: UInt64
    /// Of header and rows.
    package var checksum: UInt64

    package init(slot: Slot, byteCount: UInt64, checksum: UInt64) {
        self.slot = slot
        self.byteCount = byteCount
        self.checksum = checksum
    }

    /// No snapshot.
    package static let none = SnapshotName(slot: .none, byteCount: 0, checksum: 0)
}
