package import CoreTypes

/// The state of an acceptor's record for one slot.
enum EntryState: UInt8, Hashable, Sendable {
    /// The acceptor has never accepted a value in the slot.
    case empty
    /// The acceptor accepted `value` under `ballot`.
    case accepted
    /// The acceptor accepted `value` under `ballot`, but the bytes are corrupt.
    case faulty
    /// The acceptor may have accepted any value, because records that may belong to the slot are lost. If `ballot` is
    /// not `none`, `value` was accepted under it and its bytes are intact, but a newer value may have been accepted
    /// too.
    case unknown
}

/// One slot above the chosen prefix: the value that this acceptor accepted and, at the leader, the votes for it.
struct SlotEntry: Hashable, Sendable {
    /// The ballot under which `value` was accepted. `none` when nothing was.
    var ballot: Ballot
    var value: ValueDescriptor
    /// The token of the record that makes this entry durable; `none` if the entry was recovered at startup.
    var token: PersistToken
    /// Leader only: the voters at which `value` is durable under `ballot`. Bit i represents member i of the slot's
    /// membership.
    var votes: UInt64
    var state: EntryState
    /// `value` is known to be chosen. Invariant: never reset; implies `state == .accepted`.
    var isChosen: Bool

    /// Whether the engine can read the bytes of `value`, keyed by the slot and `ballot`.
    var hasBytes: Bool { state == .accepted || state == .unknown && ballot != .none }

    static let empty = SlotEntry(
        ballot: .none, value: .noOp, token: .none, votes: 0, state: .empty, isChosen: false)
}

/// The kinds of value that consensus distinguishes.
package enum ValueKind: UInt8, Hashable, Sendable {
    /// Commands for the state machine.
    case commands = 0
    /// Fills a slot without any effect. It has no bytes.
    case noOp = 1
    /// A membership change. The engine calls `membershipChanged` when it applies the slot.
    case membership = 2
}

/// Describes a value by its size and checksum. The engine owns the bytes, keyed by (slot, ballot).
///
/// Two values of one slot are the same when their descriptors are equal.
package struct ValueDescriptor: Hashable, Sendable {
    /// The checksum of the value's bytes, computed once by its original proposer.
    package var checksum: UInt64
    package var byteCount: UInt32
    package var commandCount: UInt32
    package var kind: ValueKind

    package init(byteCount: UInt32, checksum: UInt64, commandCount: UInt32, kind: ValueKind = .commands) {
        self.checksum = checksum
        self.byteCount = byteCount
        self.commandCount = commandCount
        self.kind = kind
    }

    /// Stands for the unknown value of a record that was unreadable at the end of the log after a crash.
    ///
    /// No real value has this descriptor.
    package static var torn: ValueDescriptor { ValueDescriptor(byteCount: 0, checksum: 1 << 63, commandCount: 0) }

    /// The no-op that a leader proposes to fill a slot for which it has no value.
    package static var noOp: ValueDescriptor {
        ValueDescriptor(byteCount: 0, checksum: 0, commandCount: 0, kind: .noOp)
    }
}

/// Slots from `first` through `last`, both included. Invariant: never empty.
package struct SlotRange: Hashable, Sendable {
    package var first: Slot
    package var last: Slot

    package init(first: Slot, last: Slot) {
        invariant(first <= last, "a slot range ends before it begins")
        self.first = first
        self.last = last
    }

    package func contains(_ slot: Slot) -> Bool { first <= slot && slot <= last }
}
