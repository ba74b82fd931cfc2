internal import CoreTypes
internal import DequeModule
internal import ZnodeTree

/// Commands on their way to a slot: those of this turn, and closed batches that wait for room.
struct ProposalQueue {
    /// Commands of this turn.
    private(set) var current = ProposalBatch()
    /// Rises with every batch that is closed.
    private(set) var batchNumber: UInt64 = 0
    /// Closed batches that wait for room in the window, in the log or in the delta; at the leader alone.
    var waiting = WaitingBatches()
    /// Bytes of this replica's own commands that are not done with: applied in a cluster, proposed where it is alone.
    var byteCount = 0
    private(set) var isCongested = false
    private var spares: [ProposalBatch] = []

    /// Bytes of commands that may be under way before gateways are asked to take no more, until it is half as much.
    private static let congestionByteCount = 8 * 1_048_576

    /// A batch that had more is not used again, or a few long commands would keep their memory for ever.
    private static let keptByteCountMax = 2 * 1_048_576

    /// Whether nothing was taken in that has no slot.
    var isEmpty: Bool { current.isEmpty && waiting.isEmpty }

    /// The number of the batch that has, or will have, the command that was taken in last.
    var lastNumber: UInt64 { current.isEmpty ? batchNumber : batchNumber + 1 }

    /// Batches that wait for a slot, that of this turn included.
    var slotCount: Int { waiting.count + (current.isEmpty ? 0 : 1) }

    /// Adds a command to the batch of this turn, unless that is full; an empty one takes any.
    mutating func hasTaken(_ header: CommandHeader, identities: RawSpan, body: RawSpan, byteCount count: Int) -> Bool {
        let batch = current
        guard batch.hasRoom(commandByteCount: count) else { return false }
        batch.append(header, identities: identities, body: body)
        byteCount += count
        return true
    }

    /// Ends the batch of this turn; nil if there is none.
    mutating func closeCurrent() -> ProposalBatch? {
        guard !current.isEmpty else { return nil }
        let closed = current
        batchNumber += 1
        closed.number = batchNumber
        current = makeBatch()
        return closed
    }

    /// Forgets what was taken in: its clients were sent away.
    mutating func removeAll() {
        waiting.removeAll()
        current = ProposalBatch()
        byteCount = 0
    }

    /// Judges anew whether too much is under way; true if that has changed.
    mutating func judgeCongestion() -> Bool {
        let before = isCongested
        isCongested = byteCount > (before ? Self.congestionByteCount / 2 - 1 : Self.congestionByteCount)
        return isCongested != before
    }

    /// An empty batch, of those that were used before if there is one.
    mutating func makeBatch() -> ProposalBatch { spares.popLast() ?? ProposalBatch() }

    /// Keeps a batch that nobody holds for later use.
    mutating func reuse(_ batch: ProposalBatch) {
        guard spares.count < 16, batch.bytes.count <= Self.keptByteCountMax else { return }
        batch.removeAll()
        spares.append(batch)
    }
}

/// A queue of batches that knows their total size.
struct WaitingBatches {
    private var batches: Deque<ProposalBatch> = []
    /// Bytes of their commands.
    private(set) var byteCount = 0

    var count: Int { batches.count }
    var isEmpty: Bool { batches.isEmpty }
    var first: ProposalBatch? { batches.first }

    /// Whether the leader accepts another forwarded batch. A follower resends a batch that was dropped.
    var hasRoomForForwarded: Bool {
        count < Limits.waitingBatchCountMax && byteCount < Limits.waitingByteCountMax
    }

    mutating func append(_ batch: ProposalBatch) {
        batches.append(batch)
        byteCount += batch.commandByteCount
    }

    mutating func removeFirst() { byteCount -= batches.removeFirst().commandByteCount }

    mutating func removeAll() { self = WaitingBatches() }
}
