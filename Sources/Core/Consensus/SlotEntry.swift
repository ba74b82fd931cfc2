package import CoreTypes

/// What an acceptor knows about its own record of one slot.
enum EntryState: UInt8, Hashable, Sendable {
    /// It never accepted anything: "no".
    case empty
    /// It accepted `value` under `ballot`.
    case accepted
    /// It accepted `value` under `ballot`, and the bytes are damaged.
    case faulty
    /// It may have accepted anything: records that may be of the slot are lost. If `ballot` is not `none`, `value` was
    /// accepted under it, with its bytes, and something newer may have been.
    case unknown
}

/// One slot above the chosen prefix: what this acceptor accepted and, for a leader, who else did.
struct SlotEntry: Hashable, Sendable {
    /// The ballot under which `value` was accepted. `none` when nothing was.
    var ballot: Ballot
    var value: ValueDescriptor
    /// The record that makes this durable; `none` when it was found at the start.
    var token: PersistToken
    /// Leader only: who has `value` durable under `ballot`; bit i stands for member i of the membership in force for
    /// the slot.
    var votes: UInt64
    var state: EntryState
    /// `value` is known to be chosen. Invariant: never reset; implies `state == .accepted`.
    var isChosen: Bool

    /// The shell can read the bytes of `value` under (the slot, `ballot`).
    var hasBytes: Bool { state == .accepted || state == .unknown && ballot != .none }

    static let empty = SlotEntry(
        ballot: .none, value: .noOp, token: .none, votes: 0, state: .empty, isChosen: false)
}

/// What a value is for, as far as consensus has to know.
package enum ValueKind: UInt8, Hashable, Sendable {
    /// Commands for the state machine.
    case commands = 0
    /// Nothing: fills a slot. It has no bytes.
    case noOp = 1
    /// A change of the membership. The shell reports it by `membershipChanged` when it applies the slot.
    case membership = 2
}

/// A value as consensus sees it: its size and its checksum. The bytes belong to the shell, keyed by (slot, ballot).
///
/// Two values of one slot are the same when their descriptors are equal.
package struct ValueDescriptor: Hashable, Sendable {
    /// Of all bytes of the value, as computed once by whoever proposed it.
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
    /// No real value has this descriptor. Version 0.2 treats it like that of any other lost value.
    package static var torn: ValueDescriptor { ValueDescriptor(byteCount: 0, checksum: 1 << 63, commandCount: 0) }

    /// The value that fills a hole.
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
