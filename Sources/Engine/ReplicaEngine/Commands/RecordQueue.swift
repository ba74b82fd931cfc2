internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import DurableLog

/// The records that consensus has asked to persist, from the request until they are synced.
///
/// Invariant: records enter the log in the order in which consensus issued them. Consensus identifies the records
/// issued so far by a `PersistToken`. The log becomes durable in order, so all records of a token are durable once the
/// last of them is.
struct RecordQueue {
    /// A record, and the bytes of its value.
    struct Held {
        var record: PersistRecord
        var batch: ProposalBatch?
    }

    /// All records up to `token` are durable once the log is durable through `sequence`.
    private struct Mark {
        var token: PersistToken
        var sequence: LogSequence
    }

    /// The records that are not in the log yet, because it had no space for the first one. They are retried when the
    /// log makes progress.
    private var refused: Deque<Held> = []
    /// The token of the last record in `refused`.
    private var refusedThrough = PersistToken.none
    /// In ascending order of both token and sequence.
    private var marks: Deque<Mark> = []
    /// The unsynced backlog has reached its limit, so no more values are accepted until half of it is written.
    private(set) var isDiskBehind = false

    /// Whether all records have been appended to the log.
    var isTaken: Bool { refused.isEmpty }
    /// Whether all appended records are durable.
    var isDurable: Bool { marks.isEmpty }
    /// The next record to append to the log.
    var next: Held? { refused.first }

    /// Whether the records that are not in the log yet are few and small.
    func isShort(byteCountMax: Int) -> Bool {
        refused.count < 4 * Limits.windowSlotCountMax
            && refused.reduce(0) { $0 + ($1.batch?.bytes.count ?? 0) } < byteCountMax
    }

    mutating func append(_ held: Held) { refused.append(held) }

    /// Sets the token to report to consensus once all records queued so far are durable.
    mutating func append(_ token: PersistToken) { refusedThrough = token }

    /// Records that the log has appended the next record.
    ///
    /// - Returns: whether the queue is now empty.
    mutating func taken(at sequence: LogSequence) -> Bool {
        refused.removeFirst()
        guard refused.isEmpty else { return false }
        marks.append(Mark(token: refusedThrough, sequence: sequence))
        return true
    }

    /// Returns the highest token that has become durable since the last call, given that the log is durable through
    /// `sequence`.
    mutating func takeDurable(through sequence: LogSequence) -> PersistToken? {
        var token: PersistToken?
        while let mark = marks.first, mark.sequence <= sequence {
            token = mark.token
            marks.removeFirst()
        }
        return token
    }

    /// Whether `batch` is the value of a record that is still waiting to be appended to the log.
    func holds(_ batch: ProposalBatch) -> Bool { refused.contains { $0.batch === batch } }

    /// The lowest slot whose value is still waiting to be appended to the log.
    var firstLackingSlot: Slot? {
        refused.lazy.compactMap { if case .accept(let accept) = $0.record { accept.slot } else { nil } }.min()
    }

    /// Whether a value of `slot` or an earlier slot is still waiting to be appended to the log.
    func lacksValue(through slot: Slot) -> Bool { !refused.isEmpty && firstLackingSlot.map { $0 <= slot } == true }

    /// Updates `isDiskBehind` from the size of the unsynced backlog.
    mutating func note(waitingByteCount: Int, max: Int) {
        if waitingByteCount >= max { isDiskBehind = true }
        if waitingByteCount <= max / 2 { isDiskBehind = false }
    }
}
