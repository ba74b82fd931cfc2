package import Consensus
package import CoreTypes

/// A message between replicas: either a consensus message, or a message between their engines.
///
/// A message may have a payload, which is opaque to consensus; see `PeerWire`.
package enum PeerMessage: Hashable, Sendable {
    /// The payload of `accept`, `learn` and `held` is the value's bytes. No-ops and other messages have no payload.
    case consensus(Message)
    /// Client commands that a replica forwards to the leader. The payload is the concatenated commands, as in a
    /// proposal.
    case forward(commandCount: UInt32)
    /// The payload is `count` numbers of 8 bytes. The first is the sender's wall clock in milliseconds.
    case clock(count: UInt32)
    case sessions(SessionMessage)
    case probes(ProbeMessage)
    case admin(AdminMessage)
    case links(LinkReport)
    case stopVerdict(StopVerdict)
    /// The digest of the sender's tree and sessions after it applied `slot`.
    case digest(slot: Slot, digest: UInt64)
    /// Requests the bytes of a snapshot file, starting at `offset`. The snapshot must include slots beyond `after`. If
    /// the `SnapshotName` is `none`, the receiver may send any such snapshot.
    case fetchSnapshot(after: Slot, SnapshotName, offset: UInt64)
    /// A piece of the requested snapshot, starting at `offset`. The payload is at most
    /// `Limits.snapshotPieceByteCountMax` bytes.
    ///
    /// If the `SnapshotName` is `none`, the sender has no suitable snapshot. A message with any other name, a nonzero
    /// offset and no payload is a progress report: the sender is still preparing the snapshot, and has processed
    /// `offset` of its bytes.
    case snapshotPiece(SnapshotName, offset: UInt64)
    /// A replica's description of itself during cluster bootstrap. The payload is opaque to this module, and at most
    /// `Limits.bootstrapByteCountMax` bytes.
    case formation
    /// Asks the leader to let the sender rejoin as a voter, after its data directory was lost and replaced. The new
    /// incarnation is the one that the transport authenticated. There is no payload.
    case admission
    /// The sender is low on disk space, or cannot write. It repeats this message while that lasts.
    case lowSpace
    /// Replaces `lowSpace` while the sender has room for writes that hardly grow the tree.
    case spaceAllowance(takesLargeWrites: Bool)
    /// How long the sender's last checkpoint took, or its running one if that is longer. The log is stalled if
    /// records have waited for ten seconds without a sync. This message accompanies `standing`.
    case diskState(checkpointMilliseconds: UInt32, isLogStalled: Bool)
    /// What the sender has found out about a data directory.
    case directory(ReplicaIdentity, DirectoryFinding)
    /// Tells the receiver that it is not a member after `slot`, and that the sender withholds new slots from it.
    case removed(asOf: Slot)
    /// A progress report. The sender has applied and synced every slot through `durableThrough`. `isCurrent` says
    /// whether it is keeping up with a leader.
    case standing(durableThrough: Slot, isCurrent: Bool)
    /// Tells the receiver how far the sender knows the receiver's own log to have been synced. It is the engine's first
    /// message on a connection.
    case synced(SyncedPosition)
    /// The running hash of the values that the sender applied in the current digest period, through `slot`.
    case history(slot: Slot, hash: UInt64)
}

/// The subject of `PeerMessage.directory`.
package enum DirectoryFinding: UInt8, CaseIterable, Sendable {
    /// The sender has refused this directory, because the receiver is connected with the same server ID.
    case refused = 1
    /// This directory was in use while the voter with the same server ID was running.
    case duplicate = 2
    /// This directory has had a vote.
    case formerVoter = 3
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

extension PeerMessage {
    /// The length that the message's fields give its payload, or the limit if they give none.
    var payloadLength: (byteCount: Int, isExact: Bool) {
        switch self {
        case .consensus(let message): (Int(message.carriedValue?.value.byteCount ?? 0), true)
        case .clock(let count), .sessions(.confirmation(_, let count)): (Int(count) * 8, true)
        case .sessions(.activity(_, let count)): (Int(count) * 12, true)
        case .sessions(.deadlines(_, _, let count)): (Int(count) * 20, true)
        case .probes(.probe(_, let byteCount)): (Int(byteCount), true)
        case .digest, .fetchSnapshot, .admission, .standing, .lowSpace, .synced, .history, .directory, .removed,
            .sessions(.succession), .probes(.reply), .probes(.request), .admin, .spaceAllowance, .links, .stopVerdict,
            .diskState:
            (0, true)
        case .forward: (Limits.proposalByteCountMax, false)
        case .snapshotPiece: (Limits.snapshotPieceByteCountMax, false)
        case .formation: (Limits.bootstrapByteCountMax, false)
        }
    }
}

/// Identifies one snapshot file among all that a replica has ever had. An interrupted transfer can resume only with the
/// same file from the same replica.
package struct SnapshotName: Hashable, Sendable {
    /// The last slot that the snapshot includes.
    package var slot: Slot
    /// The size of the file.
    package var byteCount: UInt64
    /// The checksum of the header and the rows.
    package var checksum: UInt64

    package init(slot: Slot, byteCount: UInt64, checksum: UInt64) {
        self.slot = slot
        self.byteCount = byteCount
        self.checksum = checksum
    }

    /// No snapshot.
    package static let none = SnapshotName(slot: .none, byteCount: 0, checksum: 0)
}
