internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import DurableLog

/// The last value accepted in a slot, held until the slot is applied.
struct PendingValue {
    /// The ballot of the last accept record.
    var ballot: Ballot
    var value: ValueDescriptor
    /// The value's bytes; nil for a no-op, and for a value that will be read back from the log when needed.
    var batch: ProposalBatch?
    /// The value's position in the log; `none` until it is appended.
    var sequence = LogSequence.none
    /// When this replica proposed the value; nil if it did not.
    var proposedAt: Tick?
}

/// The accepted values of the slots after the applied ones.
///
/// Slots may be missing: they arrive in any order. Invariant: nothing is held for an applied slot.
struct PendingValues {
    /// The last applied slot.
    private(set) var base: Slot
    private var entries: Deque<PendingValue?> = []
    /// The number of commands in the held values.
    private(set) var commandCount = 0
    /// The total bytes of the held values.
    private(set) var byteCount = 0
    /// The total bytes of the values that were held and have been applied.
    private(set) var appliedByteCount = 0

    init(after base: Slot) { self.base = base }

    var isEmpty: Bool { entries.isEmpty }

    /// The highest slot that has a value.
    var lastSlot: Slot { Slot(rawValue: base.rawValue + UInt64(entries.count)) }

    /// The number of slots from the first unapplied slot through `lastSlot`.
    var slotCount: Int { entries.count }

    subscript(_ slot: Slot) -> PendingValue? {
        guard slot > base, slot.rawValue - base.rawValue <= UInt64(entries.count) else { return nil }
        return entries[Int(slot.rawValue - base.rawValue) - 1]
    }

    /// Stores a slot's value, replacing any older one.
    mutating func hold(_ value: PendingValue, in slot: Slot) {
        invariant(slot > base, "slot \(slot.rawValue) is applied")
        let index = Int(slot.rawValue - base.rawValue) - 1
        commandCount += Int(value.value.commandCount)
        byteCount += Int(value.value.byteCount)
        while entries.count < index { entries.append(nil) }
        guard index < entries.count else { return entries.append(value) }
        let former = exchange(&entries[index], with: value)?.value
        commandCount -= Int(former?.commandCount ?? 0)
        byteCount -= Int(former?.byteCount ?? 0)
    }

    /// Records the log position of a slot's value.
    mutating func note(_ sequence: LogSequence, of slot: Slot) {
        guard slot > base, slot.rawValue - base.rawValue <= UInt64(entries.count) else { return }
        entries[Int(slot.rawValue - base.rawValue) - 1]?.sequence = sequence
    }

    /// Removes the first slot after it has been applied.
    mutating func removeFirst() {
        base = base.next
        guard let first = entries.popFirst() else { return }
        commandCount -= Int(first?.value.commandCount ?? 0)
        byteCount -= Int(first?.value.byteCount ?? 0)
        appliedByteCount += Int(first?.value.byteCount ?? 0)
    }

    /// Drops all slots through `slot`, which an installed snapshot covers.
    mutating func skip(through slot: Slot) {
        while base < slot, !entries.isEmpty { removeFirst() }
        base = max(base, slot)
    }
}
