internal import CoreTypes
internal import DequeModule

/// The batches of this replica's own sessions that have not been applied yet, in submission order.
///
/// A batch is *sent* either to the leader or, on the leader, to its own proposal queue. All batches are resent in order
/// when the leader changes or the connection to it breaks. The tree still executes each command once. It skips a
/// duplicate as a repetition. It rejects a command whose predecessor was lost as a gap, and both are then resent.
///
/// Invariant: the first `sentCount` batches have been sent to the current leader during its current leadership.
struct OutstandingBatches {
    private var batches: Deque<ProposalBatch> = []
    private(set) var sentCount = 0
    private(set) var byteCount = 0
    /// The bytes of the batches that were sent.
    private var sentByteCount = 0
    /// The number of the oldest batch at the last call of `takeProgress`.
    private var lookedAtNumber: UInt64?

    var isEmpty: Bool { batches.isEmpty }

    /// The number of the newest batch that was sent.
    var lastSentNumber: UInt64? { sentCount > 0 ? batches[sentCount - 1].number : nil }

    /// The number of the oldest batch.
    var firstNumber: UInt64? { batches.first?.number }

    /// The number of the oldest batch that still has a command awaiting its result.
    var firstAwaitedNumber: UInt64? { batches.first { !$0.isDone }?.number }

    mutating func append(_ batch: ProposalBatch) {
        batches.append(batch)
        byteCount += batch.commandByteCount
    }

    /// Returns the next batch to send, skipping batches that are completely applied.
    ///
    /// - Parameter byteCountMax: the limit on bytes that are sent but not yet applied. A batch that would exceed it
    ///   waits.
    mutating func nextUnsent(byteCountMax: Int = .max) -> ProposalBatch? {
        while sentCount < batches.count {
            let next = batches[sentCount]
            guard sentByteCount == 0 || next.isDone || sentByteCount + next.commandByteCount <= byteCountMax else {
                return nil
            }
            sentCount += 1
            sentByteCount += next.commandByteCount
            if !next.isDone { return next }
        }
        return nil
    }

    /// Marks all batches as unsent.
    mutating func rewind() {
        sentCount = 0
        sentByteCount = 0
    }

    /// Returns the batches to resend, given that those through `number` are no longer on their way.
    ///
    /// Later batches may still be in transit. They are resent only if they follow a lost command of their attachment,
    /// because they will then be rejected as gaps.
    func lost(through number: UInt64) -> [ProposalBatch] {
        var attachments: Set<AttachmentID> = []
        return batches.prefix(sentCount).filter { batch in
            let awaited = batch.awaitedAttachments
            if batch.number <= number { attachments.formUnion(awaited) }
            return !attachments.isDisjoint(with: awaited)
        }
    }

    /// Whether the oldest batch has changed since the last call.
    ///
    /// Only the oldest batch counts as progress. Commands are applied in the order sent, so if later batches are
    /// applied first, the oldest was lost or partly rejected as a gap. Without a resend, its client would wait for as
    /// long as other clients keep writing.
    mutating func takeProgress() -> Bool {
        defer { lookedAtNumber = firstNumber }
        return lookedAtNumber != firstNumber
    }

    /// Records that a command was applied.
    ///
    /// - Returns: false if the command was not outstanding, because it was applied earlier.
    /// - Complexity: O(1) when commands are applied in the order in which they were submitted.
    mutating func complete(_ attachment: AttachmentID, _ sequence: UInt64) -> Bool {
        batches.contains { $0.complete(attachment, sequence) }
    }

    /// Whether the given command is the attachment's first that is outstanding.
    func isNext(_ attachment: AttachmentID, _ sequence: UInt64) -> Bool {
        for batch in batches {
            if let first = batch.firstAwaitedSequence(of: attachment) { return first == sequence }
        }
        return false
    }

    /// Stops resending the command that opens or attaches a session (sequence number 0), after its client connection
    /// has closed. Otherwise that command could take the session away from the client's next connection. The
    /// attachment's other commands were accepted, and are still executed.
    mutating func forgetAttaching(_ attachment: AttachmentID) {
        for batch in batches { _ = batch.complete(attachment, 0) }
    }

    /// Removes and returns the oldest batch if none of its commands is outstanding.
    mutating func popDone() -> ProposalBatch? {
        guard let first = batches.first, first.isDone else { return nil }
        batches.removeFirst()
        byteCount -= first.commandByteCount
        if sentCount > 0 {
            sentCount -= 1
            sentByteCount -= first.commandByteCount
        }
        return first
    }
}
