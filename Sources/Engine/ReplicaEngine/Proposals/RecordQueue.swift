internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import DurableLog

/// Records that consensus wants to be durable: on their way into the log, and then to its disk.
///
/// Invariant: records enter the log in the order in which consensus gave them. The log is durable in prefixes, so a token
/// is durable once the last record before it is.
struct RecordQueue {
    /// A record, and the bytes of its value.
    struct Held {
        var record: PersistRecord
        var batch: ProposalBatch?
    }

    /// Everything up to a token is durable once the log stands at a sequence.
    private struct Mark {
        var token: PersistToken
        var sequence: LogSequence
    }

    /// Not in the log yet: it had no room for the first of them. Tried again when it gets on.
    private var refused: Deque<Held> = []
    /// The token of the last of them.
    private var refusedThrough = PersistToken.none
    /// Both of their numbers grow.
    private var marks: Deque<Mark> = []
    /// So much waits for the own disk that nothing more is taken in until half of it is written.
    private(set) var isDiskBehind = false

    /// Whether everything is in the log.
    var isTaken: Bool { refused.isEmpty }
    /// Whether everything is durable.
    var isDurable: Bool { marks.isEmpty }
    /// The record that the log is to take next.
    var next: Held? { refused.first }

    mutating func append(_ held: Held) { refused.append(held) }

    /// What was appended since the last call is durable with this token.
    mutating func append(_ token: PersistToken) { refusedThrough = token }

    /// The log took the next record.
    ///
    /// - Returns: whether it was the last one.
    mutating func taken(at sequence: LogSequence) -> Bool {
        refused.removeFirst()
        guard refused.isEmpty else { return false }
        marks.append(Mark(token: refusedThrough, sequence: sequence))
        return true
    }

    /// The highest token that is durable, since the last call, now that the log is up to a sequence.
    mutating func takeDurable(through sequence: LogSequence) -> PersistToken? {
        var token: PersistToken?
        while let mark = marks.first, mark.sequence <= sequence {
            token = mark.token
            marks.removeFirst()
        }
        return token
    }

    /// Whether a record that is not in the log holds a batch.
    func holds(_ batch: ProposalBatch) -> Bool { refused.contains { $0.batch === batch } }

    /// Whether a value of a slot up to this one is not in the log.
    func lacksValue(through slot: Slot) -> Bool {
        refused.contains { held in
            if case .accept(let accept) = held.record { accept.slot <= slot } else { false }
        }
    }

    /// Judges anew whether the disk is behind.
    mutating func note(waitingByteCount: Int, max: Int) {
        if waitingByteCount >= max { isDiskBehind = true }
        if waitingByteCount <= max / 2 { isDiskBehind = false }
    }
}
