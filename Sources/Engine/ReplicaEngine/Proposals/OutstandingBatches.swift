internal import CoreTypes
internal import DequeModule

/// The batches of this replica's own sessions that were not seen applied, in the order of their submission.
///
/// They are *sent*, to the leader or into its own proposals, and sent again, all of them and in order, when the leader
/// changed or its connection broke. The tree executes each command once: what arrives twice is a
/// repetition and skipped; what arrives before something that was lost is a gap and refused, and comes again with it.
///
/// Invariant: `sentCount` batches at the front were sent to the present leader since it became that.
struct OutstandingBatches {
    private var batches: Deque<ProposalBatch> = []
    private(set) var sentCount = 0
    private(set) var byteCount = 0
    /// Of the batches that were sent.
    private var sentByteCount = 0
    /// The oldest batch when `takeProgress` was asked last.
    private var lookedAtNumber: UInt64?
    /// The batch that was the oldest when a command behind it was seen in a slot, since it was sent last.
    private var overtakenNumber: UInt64?
    /// So many commands may still be seen that left before the oldest batch was sent again: they overtake nothing.
    private var earlierCommandCount = 0

    /// Less than this holds up no link for long, and costs little if it is sent twice.
    private static let transferByteCountMin = 16_384

    var isEmpty: Bool { batches.isEmpty }

    /// Bytes of the oldest batch.
    var firstByteCount: Int { batches.first?.bytes.count ?? 0 }

    /// The number of the oldest batch.
    var firstNumber: UInt64? { batches.first?.number }

    /// The number of the oldest batch of which something is awaited.
    var firstAwaitedNumber: UInt64? { batches.first { !$0.isDone }?.number }

    /// Whether a link that is busy may be so with the oldest batch, or with others that would be sent again along with it.
    ///
    /// A link can be busy for ever with what comes later: that must not keep a lost batch from being sent again. It keeps
    /// the order, so a batch that was overtaken is not on it.
    var mayBeInTransfer: Bool { sentByteCount >= Self.transferByteCountMin && overtakenNumber != firstNumber }

    mutating func append(_ batch: ProposalBatch) {
        batches.append(batch)
        byteCount += batch.bytes.count
    }

    /// The next batch to send. What was seen applied is sent no more.
    ///
    /// - Parameter byteCountMax: with so much sent and not done, the next one waits.
    mutating func nextUnsent(byteCountMax: Int = .max) -> ProposalBatch? {
        while sentCount < batches.count {
            let next = batches[sentCount]
            guard sentByteCount == 0 || next.isDone || sentByteCount + next.bytes.count <= byteCountMax else {
                return nil
            }
            sentCount += 1
            sentByteCount += next.bytes.count
            if !next.isDone { return next }
        }
        return nil
    }

    /// Everything must be sent again.
    mutating func rewind() {
        earlierCommandCount += batches.prefix(sentCount).reduce(0) { $0 + $1.commandCount }
        sentCount = 0
        sentByteCount = 0
        overtakenNumber = nil
    }

    /// A command was refused for the want of an earlier one.
    mutating func noteGap() { if let firstAwaitedNumber { noteCommand(behind: firstAwaitedNumber) } }

    private mutating func noteCommand(behind number: UInt64) {
        if earlierCommandCount > 0 { earlierCommandCount -= 1 } else { overtakenNumber = number }
    }

    /// Whether the oldest batch is another one than when this was asked last.
    ///
    /// Commands are applied in the order in which they are sent: if the oldest stays while later ones are applied, it was
    /// lost, or part of it was refused for the want of what was. Its client would wait for as long as others are served.
    mutating func takeProgress() -> Bool {
        defer { lookedAtNumber = firstNumber }
        return lookedAtNumber != firstNumber
    }

    /// A command was seen applied.
    ///
    /// - Returns: false if it was not awaited: it had been seen before.
    /// - Complexity: O(1) when commands are applied in the order in which they were submitted.
    mutating func complete(_ attachment: AttachmentID, _ sequence: UInt64) -> Bool {
        var awaitedNumber: UInt64?
        for batch in batches {
            if batch.complete(attachment, sequence) {
                if let awaitedNumber { noteCommand(behind: awaitedNumber) }
                return true
            }
            if awaitedNumber == nil, !batch.isDone { awaitedNumber = batch.number }
        }
        return false
    }

    /// Whether a command is awaited that was submitted behind a batch, and nothing of its attachment up to that batch.
    func isNext(_ attachment: AttachmentID, _ sequence: UInt64, behind number: UInt64) -> Bool {
        var isFound = false
        for batch in batches {
            if batch.number > number {
                isFound = isFound || batch.awaits(attachment) { $0 == sequence }
            } else if batch.awaits(attachment, { _ in true }) {
                return false
            }
        }
        return isFound
    }

    /// Nobody waits for an attachment's commands any more.
    ///
    /// They were accepted, and stay to be executed; only a command that would attach is dropped: it would take the
    /// session from whoever holds it then.
    mutating func forgetAttaching(_ attachment: AttachmentID) {
        for batch in batches { _ = batch.complete(attachment, 0) }
    }

    /// Takes out the batches at the front of which nothing is awaited.
    mutating func popDone() -> ProposalBatch? {
        guard let first = batches.first, first.isDone else { return nil }
        batches.removeFirst()
        earlierCommandCount = 0
        byteCount -= first.bytes.count
        if sentCount > 0 {
            sentCount -= 1
            sentByteCount -= first.bytes.count
        }
        return first
    }
}
