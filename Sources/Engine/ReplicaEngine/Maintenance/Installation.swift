package import CoreTypes
internal import DurableLog
internal import PeerWire

/// The state of receiving and installing a peer's snapshot. Used only on the driver's thread.
///
/// The phases run in order. Any failure returns to the first phase.
final class Installation {
    enum Phase: Equatable {
        /// The pieces are being received, with one request in flight at a time, and a new store is being built from them.
        case receiving
        /// All pieces have arrived, and the last ones are being added to the new store.
        case preparing
        /// The new store is durable. The installation waits until the log record that makes the snapshot the log's new
        /// base, at this log position, is synced.
        case recording(PreparedStore, LogSequence)
    }

    var phase = Phase.receiving
    /// The peer that sends the snapshot. A transfer can continue only with the same file from the same peer.
    var donor: ReplicaID
    /// The snapshot being received; `none` before the first piece.
    var name = SnapshotName.none
    /// The number of bytes received.
    var offset: UInt64 = 0
    /// The progress that the sending peer last reported while writing or verifying its snapshot; nil once a piece of
    /// the file has arrived.
    var donorWork: (doneByteCount: UInt64, byteCount: UInt64)?
    var notice = ProgressNotice()
    /// When to repeat the current request.
    var deadline: Tick
    /// The number of times the request was repeated since the last piece.
    var repetitionCount = 0
    let beginTick: Tick
    /// Whether the current store is corrupt or differs from the other replicas' stores. Nothing more is applied to it,
    /// and a snapshot at the applied slot itself is acceptable.
    var isRepair: Bool { repairReason != nil }
    let repairReason: String?
    /// Why the last attempt failed; nil during the first.
    var lastFailure: String?
    /// When a sending peer last delivered a piece of the snapshot, or reported progress in preparing the snapshot.
    var lastProgress: Tick

    /// The timeout of a request for a piece.
    static let pieceMilliseconds: UInt64 = 1_000
    /// How long other data from the sender can postpone that timeout.
    static let queueMillisecondsMax: UInt64 = 30_000
    /// The delay before asking again after the peer has answered that it has no suitable snapshot.
    static let refusalMilliseconds: UInt64 = 250
    /// The number of times a request is repeated before another peer is asked.
    static let repetitionCountMax = 3
    /// The delay before restarting after a failure, such as a disk error.
    static let retryMilliseconds: UInt64 = 2_000
    /// A replica that needs a snapshot to replace its failed store stops if no peer has made progress in supplying one
    /// for this long. The peers' stores may all have failed too.
    static let repairMillisecondsMax: UInt64 = 60_000

    init(from donor: ReplicaID, repairReason: String?, now: Tick) {
        self.donor = donor
        self.repairReason = repairReason
        lastProgress = now
        deadline = now
        beginTick = now
    }

    /// Restarts from the first byte, with the same donor or another one.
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

/// The progress of a snapshot transfer to or from this replica, for operators.
package struct TransferStatus: Equatable, Sendable {
    package enum Step: String, Sendable {
        /// No transfer is in progress.
        case none
        /// The sender is writing the snapshot.
        case writing
        /// The sender is verifying the snapshot.
        case verifying
        case sending
        /// The receiver is waiting for a response.
        case asking
        /// The receiver is waiting while the sender prepares the snapshot and reports its progress.
        case waiting
        case receiving
        /// The receiver has the whole file, and is completing the store that it builds from it.
        case storing
    }

    package var step = Step.none
    /// The other replica.
    package var peer = ReplicaID.none
    /// Bytes of this step that are done.
    package var doneByteCount: UInt64 = 0
    /// The total bytes of this step; 0 if unknown.
    package var byteCount: UInt64 = 0

    func notice(_ message: StaticString, peer: ServerID) -> Notice {
        Notice(message, ["peer": peer, "step": step.rawValue, "done_bytes": doneByteCount, "total_bytes": byteCount])
    }
}
