package import CoreTypes
internal import DurableLog
internal import PeerWire

/// A snapshot on its way from a peer into this replica. Confined like the engine it belongs to.
///
/// The phases, in their order; any failure goes back to the first one.
final class Installation {
    enum Phase: Equatable {
        /// Pieces arrive, one asked for at a time.
        case receiving
        /// The file is whole on disk; it is verified, and a store is made of it beside the present one.
        case preparing
        /// The new store is durable. The log says so once its record, at this place, is.
        case recording(PreparedStore, LogSequence)
    }

    var phase = Phase.receiving
    /// Who sends it. A transfer goes on only with the same file of the same replica.
    var donor: ReplicaID
    /// What it sends; `none` before the first piece.
    var name = SnapshotName.none
    /// Bytes that arrived.
    var offset: UInt64 = 0
    /// What the donor said last of the work that it has to do first; nil once a piece came.
    var donorWork: (doneByteCount: UInt64, byteCount: UInt64)?
    /// Pieces that wait for the disk.
    var unwrittenPieceCount = 0
    var notice = ProgressNotice()
    /// When the present question is asked again.
    var deadline: Tick
    /// How often it was asked again since the last piece.
    var repetitionCount = 0
    let beginTick: Tick
    /// The present store is damaged, or another one than the other replicas have: nothing is applied to it any more, and
    /// a snapshot of the very slot it stands at serves, too.
    var isRepair: Bool { repairReason != nil }
    let repairReason: String?
    /// When a donor last sent a piece, or reported work on one.
    var lastProgress: Tick

    /// How long a piece is waited for.
    static let pieceMilliseconds: UInt64 = 1_000
    /// How long after one has no snapshot it is asked again: it takes one meanwhile.
    static let refusalMilliseconds: UInt64 = 250
    /// How often one is asked for again before another replica is asked for its snapshot.
    static let repetitionCountMax = 3
    /// How long after a failure, of the disk for example, it is begun anew.
    static let retryMilliseconds: UInt64 = 2_000
    /// A repair without a donor gives up after this time. The peers' stores may all have failed too.
    static let repairMillisecondsMax: UInt64 = 60_000

    init(from donor: ReplicaID, repairReason: String?, now: Tick) {
        self.donor = donor
        self.repairReason = repairReason
        lastProgress = now
        deadline = now
        beginTick = now
    }

    /// Whether so many pieces wait for the disk that no further one is asked for.
    var isWriting: Bool { unwrittenPieceCount >= Self.unwrittenPieceCountMax }

    private static let unwrittenPieceCountMax = 2

    /// Begins from the first byte, with the same or another replica.
    func restart(from donor: ReplicaID, at tick: Tick) {
        phase = .receiving
        self.donor = donor
        name = .none
        offset = 0
        donorWork = nil
        repetitionCount = 0
        deadline = tick
    }
}

/// A store that was made of a snapshot, beside the present one.
package struct PreparedStore: Equatable, Sendable {
    package var slot: Slot
    package var zxid: Zxid

    package init(slot: Slot, zxid: Zxid) {
        self.slot = slot
        self.zxid = zxid
    }
}

/// How far a snapshot is on its way between this replica and another one, for operators.
package struct TransferStatus: Equatable, Sendable, CustomStringConvertible {
    package enum Step: String, Sendable {
        /// There is none on its way.
        case none
        /// The one that gives it writes it.
        case writing
        /// The one that gives it reads it through.
        case verifying
        case sending
        /// The one that takes it waits for an answer.
        case asking
        /// It was told that the other one is at work, and how far that is.
        case waiting
        case receiving
        /// The one that takes it has all of it, reads it through, and makes a store of it.
        case storing
    }

    package var step = Step.none
    /// The other replica.
    package var peer = ReplicaID.none
    /// Bytes of this step that are done.
    package var doneByteCount: UInt64 = 0
    /// Bytes of this step; 0 where that is not known.
    package var byteCount: UInt64 = 0

    package var description: String {
        let size = byteCount == 0 ? "" : ", \(doneByteCount / 1_000_000) of \(byteCount / 1_000_000) MB"
        return "\(step.rawValue)\(size)"
    }
}
