internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// How far the slots are chosen and applied, and their values.
final class Slots {
    private let log: DurableLog
    /// Every slot up to here is applied. Invariant: at most `chosen`.
    @safe @exclusivity(unchecked) private(set) var applied: Slot
    @safe @exclusivity(unchecked) private(set) var chosen: Slot
    /// The log position that must be durable for the applied slots to be durable.
    @safe @exclusivity(unchecked) private(set) var appliedSequence = LogSequence.none
    /// The most recently assigned zxid.
    @safe @exclusivity(unchecked) var appliedZxid: Zxid
    /// The values that are accepted but not yet applied.
    @safe @exclusivity(unchecked) var pending: PendingValues
    /// The last slot that could not be read when it was to be applied.
    private var reportedDamage: Slot?

    init(_ log: DurableLog, applied: Slot, chosen: Slot, appliedZxid: Zxid) {
        (self.log, self.applied, self.chosen, self.appliedZxid) = (log, applied, chosen, appliedZxid)
        pending = PendingValues(after: applied)
    }

    func noteChosen(through slot: Slot) { chosen = max(chosen, slot) }

    /// - Parameter sequence: the log position of the slot's value.
    func noteApplied(_ slot: Slot, sequence: LogSequence) {
        pending.removeFirst()
        applied = slot
        noteRecordOfApplied(at: sequence)
    }

    /// Notes a log record that the applied state depends on.
    func noteRecordOfApplied(at sequence: LogSequence) { appliedSequence = max(appliedSequence, sequence) }

    /// Notes that a slot is unreadable. Returns false if that was known.
    func noteDamage(of slot: Slot) -> Bool { exchange(&reportedDamage, with: slot) != slot }

    /// Called when a snapshot has replaced the tree, which then depends on no earlier log record.
    func forgetRecordsOfApplied() { appliedSequence = .none }

    /// Continues after the last slot of an installed snapshot.
    func skip(through slot: Slot) {
        (applied, chosen, reportedDamage) = (slot, max(chosen, slot), nil)
        pending.skip(through: slot)
    }

    // MARK: Reading values

    /// The bytes of a value that was accepted in a slot; nil if they are neither in memory nor readable in the log.
    func bytes(of value: ValueDescriptor, in slot: Slot) -> ProposalBatch? {
        if let held = pending[slot], held.value == value, let batch = held.batch { return batch }
        guard let (_, batch) = readLog(slot), batch.descriptor == value else { return nil }
        return batch
    }

    /// The log's value for a chosen slot; nil if it is unreadable, or if a later record of the slot may have been lost.
    func readChosen(_ slot: Slot) -> (AcceptedEntry, ProposalBatch)? {
        readLog(slot).flatMap { $0.0.state == .whole ? $0 : nil }
    }

    private func readLog(_ slot: Slot) -> (AcceptedEntry, ProposalBatch)? {
        let bytes = ByteBuilder()
        guard let entry = try? log.read(slot, into: bytes), entry.state != .faulty else { return nil }
        let batch = ProposalBatch()
        guard bytes.count > 0 else { return (entry, batch) }
        guard let header = try? ProposalHeader(bytes.bytes) else { return nil }
        batch.replace(with: bytes.bytes, commandCount: Int(header.commandCount))
        return (entry, batch)
    }
}
