internal import CoreTypes
internal import DequeModule
internal import ZnodeTree

/// The commands that have no slot yet: those of the current event-loop iteration, and closed batches that wait for
/// capacity.
struct ProposalQueue {
    /// The commands of the current iteration.
    private(set) var current = ProposalBatch()
    /// Increases with every closed batch.
    private(set) var batchNumber: UInt64 = 0
    /// Leader only: closed batches that wait for capacity in the proposal window, the log or the delta.
    var waiting = WaitingBatches()
    /// The bytes of this replica's own commands in flight. They count until they are applied in a cluster, or until
    /// they are proposed on a standalone server.
    var byteCount = 0
    private var spares: [ProposalBatch] = []

    /// Larger batches are not reused, or a few large commands would pin their memory forever.
    private static let keptByteCountMax = 2 * 1_048_576

    /// Whether every accepted command has a slot.
    var isEmpty: Bool { current.isEmpty && waiting.isEmpty }

    /// The number that the batch with the most recent command has, or will have when it is closed.
    var lastNumber: UInt64 { current.isEmpty ? batchNumber : batchNumber + 1 }

    /// Adds a command to the current batch. Returns false if the batch is full. An empty batch accepts a command of any
    /// size.
    mutating func hasTaken(_ header: CommandHeader, identities: RawSpan, body: RawSpan, byteCount count: Int) -> Bool {
        let batch = current
        guard batch.hasRoom(commandByteCount: count) else { return false }
        batch.append(header, identities: identities, body: body)
        byteCount += count
        return true
    }

    /// Closes and returns the current batch; nil if it is empty.
    mutating func closeCurrent() -> ProposalBatch? {
        guard !current.isEmpty else { return nil }
        let closed = current
        batchNumber += 1
        closed.number = batchNumber
        current = makeBatch()
        return closed
    }

    /// Drops all queued commands, after their clients were disconnected.
    mutating func removeAll() {
        waiting.removeAll()
        current = ProposalBatch()
        byteCount = 0
    }

    /// Returns an empty batch, reusing a spare one if possible.
    mutating func makeBatch() -> ProposalBatch { spares.popLast() ?? ProposalBatch() }

    /// Keeps a batch for reuse. The caller must hold the only reference.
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
    var last: ProposalBatch? { batches.last }

    /// Whether the leader accepts another forwarded batch. A follower resends a batch that was dropped.
    var hasRoomForForwarded: Bool {
        count < Limits.waitingBatchCountMax && byteCount < Limits.waitingByteCountMax
    }

    mutating func append(_ batch: ProposalBatch) {
        batches.append(batch)
        byteCount += batch.commandByteCount
    }

    mutating func removeLast() { byteCount -= batches.removeLast().commandByteCount }

    mutating func removeFirst() { byteCount -= batches.removeFirst().commandByteCount }

    mutating func removeAll() { self = WaitingBatches() }
}
