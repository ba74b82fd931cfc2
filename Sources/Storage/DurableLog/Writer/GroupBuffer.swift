internal import CoreTypes
internal import PosixIO

/// A group that is being filled. Each payload is copied directly into the write buffer, and again if groups are merged.
///
/// Payloads and entries change only under `LogShared.lock`, and not once the writer has closed the group, so other threads may
/// read them under the lock. Only the writer accesses the data that `close` adds.
final class GroupBuffer {
    // The methods call no outside code, so accesses never overlap and run-time exclusivity checks are unnecessary.
    @safe @exclusivity(unchecked) private(set) var memory: AlignedBuffer
    @safe @exclusivity(unchecked) private(set) var entries: [RecordEntry] = []
    /// CRC-32C of each entry's payload, once the group is closed. Only the writer looks at them.
    @safe @exclusivity(unchecked) private(set) var checksums: [UInt32] = []
    @safe @exclusivity(unchecked) private(set) var summary = GroupSummary()
    /// Whether each entry has the slot after that of the previous one.
    private var isConsecutive = true
    private var payloadEnd = Layout.groupHeaderByteCount
    /// The first and last sequence numbers that become durable with this group.
    private(set) var firstSequence = LogSequence.none
    private(set) var lastSequence = LogSequence.none
    /// The `chosenThrough` value for the group's header: every slot up to this one is chosen, and its record is in this
    /// group or an earlier one.
    var chosenThrough = Slot.none
    /// The slot of the last installed snapshot (base) that this group records; `none` if it records none.
    private(set) var baseSlot = Slot.none
    /// The minimum size of a segment that can hold this group; 0 if any segment can.
    var segmentByteCountMin = 0
    /// The number of clients that wait for the group's records.
    private(set) var writerCount = 0

    init(byteCount: Int) {
        memory = AlignedBuffer(byteCount: byteCount)
        entries.reserveCapacity(64)
    }

    /// Bytes on disk.
    var byteCount: Int {
        Layout.groupByteCount(payloadByteCount: payloadByteCount, recordCount: entries.count)
    }

    var payloadByteCount: Int { payloadEnd - Layout.groupHeaderByteCount }

    func fits(_ byteCount: Int) -> Bool {
        payloadEnd + byteCount + (entries.count + 1) * Layout.recordEntryByteCount <= memory.byteCount
    }

    /// Appends the contents of the groups that follow this one.
    ///
    /// - Parameter byteCount: the sum of all groups' sizes.
    func absorb(_ groups: ArraySlice<GroupBuffer>, byteCount: Int) {
        let former = exchange(&memory, with: AlignedBuffer(byteCount: byteCount))
        memory.copy(former.bytes(0..<payloadEnd), at: 0)
        for group in groups {
            let source = group.memory
            for entry in group.entries {
                append(entry.kind, entry.slot, entry.ballot, source.bytes(entry.payloadRange))
            }
            add(group.lastSequence, writerCount: group.writerCount)
            chosenThrough = max(chosenThrough, group.chosenThrough)
        }
    }

    /// Copies a record into the group. The caller must have checked that it fits.
    func append(_ kind: RecordKind, _ slot: Slot, _ ballot: Ballot, _ payload: RawSpan) {
        memory.copy(payload, at: payloadEnd)
        isConsecutive = entries.last.map { isConsecutive && $0.slot.next == slot } ?? true
        entries.append(
            RecordEntry(
                slot: slot, ballot: ballot, kind: kind, payloadOffset: UInt32(payloadEnd),
                byteCount: UInt32(payload.byteCount)))
        payloadEnd += payload.byteCount
        if kind.isProposal { summary.add(slot, ballot) } else { summary.holdsState = true }
        if kind == .base { baseSlot = max(baseSlot, slot) }
    }

    func lastProposal(of slot: Slot) -> RecordEntry? {
        guard slot >= summary.lowestSlot, slot <= summary.highestSlot else { return nil }
        let index = Int(clamping: slot.rawValue - summary.lowestSlot.rawValue)
        if isConsecutive, !summary.holdsState { return entries[index] }
        return entries.last { $0.slot == slot && $0.kind.isProposal }
    }

    /// Registers a sequence number that becomes durable with this group. It belongs to a record, or to a promise or
    /// `chosenThrough` update, which only the group header carries.
    func add(_ sequence: LogSequence, writerCount added: Int) {
        if firstSequence == .none { firstSequence = sequence }
        lastSequence = sequence
        writerCount += added
    }

    /// Computes the checksums, and writes the record table, padding and header into the buffer. Returns the hash of the
    /// header, which the next group stores as its `chain`.
    ///
    /// - Complexity: O(payload bytes).
    func close(_ header: inout GroupHeader) -> UInt64 {
        let memory = self.memory
        checksums.removeAll(keepingCapacity: true)
        for (place, entry) in entries.enumerated() {
            let checksum = crc32c(memory.bytes(entry.payloadRange))
            checksums.append(checksum)
            entry.encode(into: memory, at: payloadEnd + place * Layout.recordEntryByteCount, checksum: checksum)
        }
        let tableEnd = payloadEnd + entries.count * Layout.recordEntryByteCount
        header.tableChecksum = crc32c(memory.bytes(payloadEnd..<tableEnd))
        memory.fillWithZeros(tableEnd..<byteCount)
        return header.encode(into: memory)
    }

    /// Empties the group and keeps its memory.
    func removeAll() {
        chosenThrough = .none
        baseSlot = .none
        segmentByteCountMin = 0
        entries.removeAll(keepingCapacity: true)
        summary = GroupSummary()
        payloadEnd = Layout.groupHeaderByteCount
        firstSequence = .none
        lastSequence = .none
        writerCount = 0
    }
}
