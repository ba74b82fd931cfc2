internal import CoreTypes
internal import PosixIO

/// The first 160 bytes of a group: its position, a summary of its records, and the acceptor's state when it was
/// written.
struct GroupHeader: Equatable, Sendable {
    var generation: Identifier128
    /// The number of the group in the log, from 1, without gaps.
    var ordinal: UInt64
    /// The group's offset in its file. Reveals a misdirected write.
    var offset: UInt64
    /// The total size of the payloads, which follow the header.
    var payloadByteCount: UInt32
    /// The number of entries in the record table, which follows the payloads.
    var recordCount: UInt32
    var tableChecksum: UInt32 = 0
    /// A hash of the previous group's header (see `chainValue`), which links each group to its predecessor.
    var chain: UInt64
    /// The number of the last group that was known to be durable when this one was written. Recovery uses it to tell
    /// the corruption of a synced group from an unfinished write.
    var durableThrough: UInt64
    /// The highest ballot promised.
    var promised: Ballot
    /// Every slot up to this one was known to be chosen when the group was written.
    var chosenThrough: Slot
    /// The highest slot accepted by this group or any before it.
    var highestSlot: Slot
    /// The slot of the last installed snapshot (base) recorded in this group or an earlier one; 0 if there was none.
    var baseSlot: Slot
    var summary: GroupSummary
    /// The summary of the group before it, or of all groups in flight if this one is overlapping.
    var previous: GroupSummary
    var flags: GroupFlags
    /// Whether the group was issued while the groups after `durableThrough` were in flight. None of those holds state.
    var isOverlapping = false
}

extension GroupHeader {
    /// Bytes on disk, padding included.
    var byteCount: Int {
        Layout.groupByteCount(payloadByteCount: Int(payloadByteCount), recordCount: Int(recordCount))
    }

    var tableOffset: Int { Layout.groupHeaderByteCount + Int(payloadByteCount) }

    /// Writes the header to the front of a buffer and returns the chain value for the group after it.
    func encode(into buffer: AlignedBuffer) -> UInt64 {
        buffer.fillWithZeros(0..<Layout.groupHeaderByteCount)
        buffer.store(littleEndian: Layout.groupMagic, at: 0)
        buffer.store(identifier: generation, at: 8)
        buffer.store(littleEndian: ordinal, at: 24)
        buffer.store(littleEndian: offset, at: 32)
        buffer.store(littleEndian: payloadByteCount, at: 40)
        buffer.store(littleEndian: recordCount, at: 44)
        buffer.store(littleEndian: tableChecksum, at: 48)
        buffer.store(littleEndian: flags.rawValue, at: 52)
        buffer.store(littleEndian: promised.replica.rawValue, at: 53)
        buffer.store(littleEndian: summary.ballot.replica.rawValue, at: 54)
        buffer.store(littleEndian: previous.ballot.replica.rawValue, at: 55)
        buffer.store(littleEndian: chain, at: 56)
        buffer.store(littleEndian: durableThrough, at: 64)
        buffer.store(littleEndian: promised.round, at: 72)
        buffer.store(littleEndian: chosenThrough.rawValue, at: 80)
        buffer.store(littleEndian: highestSlot.rawValue, at: 88)
        buffer.store(littleEndian: summary.lowestSlot.rawValue, at: 96)
        buffer.store(littleEndian: summary.highestSlot.rawValue, at: 104)
        buffer.store(littleEndian: summary.ballot.round, at: 112)
        buffer.store(littleEndian: previous.lowestSlot.rawValue, at: 120)
        buffer.store(littleEndian: previous.highestSlot.rawValue, at: 128)
        buffer.store(littleEndian: previous.ballot.round, at: 136)
        let state = UInt8(summary.holdsState ? 1 : 0) | UInt8(previous.holdsState ? 2 : 0)
        buffer.store(littleEndian: state | (isOverlapping ? 4 : 0), at: 144)
        buffer.store(littleEndian: baseSlot.rawValue, at: 152)
        buffer.store(littleEndian: crc32c(buffer.bytes(8..<Layout.groupHeaderByteCount)), at: 4)
        return Self.chainValue(buffer.bytes(0..<Layout.groupHeaderByteCount))
    }

    /// Hashes an encoded group header. The next group stores the result as `chain`. The hash covers the whole group,
    /// because the header holds the checksum of the record table, and the table holds the checksums of the payloads.
    static func chainValue(_ header: RawSpan) -> UInt64 { hash64(header) }

    /// Decodes a group header from the start of untrusted bytes. Returns nil if it is invalid, if it records another
    /// file offset (a misdirected write), or if it has another generation (stale data from before the segment file was
    /// recycled).
    init?(decoding bytes: RawSpan, generation: Identifier128, at offset: UInt64, groupsEnd: UInt64) {
        guard bytes.byteCount >= Layout.groupHeaderByteCount,
            bytes.integer(at: 0, UInt32.self) == Layout.groupMagic,
            bytes.identifier(at: 8) == generation,
            bytes.integer(at: 32, UInt64.self) == offset,
            bytes.integer(at: 4, UInt32.self) == crc32c(bytes.extracting(8..<Layout.groupHeaderByteCount))
        else { return nil }
        self.generation = generation
        self.offset = offset
        ordinal = bytes.integer(at: 24, UInt64.self)
        payloadByteCount = bytes.integer(at: 40, UInt32.self)
        recordCount = bytes.integer(at: 44, UInt32.self)
        tableChecksum = bytes.integer(at: 48, UInt32.self)
        flags = GroupFlags(rawValue: bytes.byte(at: 52))
        chain = bytes.integer(at: 56, UInt64.self)
        durableThrough = bytes.integer(at: 64, UInt64.self)
        promised = bytes.ballot(round: 72, replica: 53)
        chosenThrough = Slot(rawValue: bytes.integer(at: 80, UInt64.self))
        highestSlot = Slot(rawValue: bytes.integer(at: 88, UInt64.self))
        baseSlot = Slot(rawValue: bytes.integer(at: 152, UInt64.self))
        summary = bytes.summary(at: 96, replica: 54, stateBit: 1)
        previous = bytes.summary(at: 120, replica: 55, stateBit: 2)
        isOverlapping = bytes.byte(at: 144) & 4 != 0
        // `byteCount` is computed in 64 bits from two untrusted 32-bit counts, so it cannot overflow.
        guard offset <= groupsEnd, UInt64(byteCount) <= groupsEnd - offset, ordinal > 0,
            summary.lowestSlot <= summary.highestSlot, previous.lowestSlot <= previous.highestSlot,
            GroupFlags.known.isSuperset(of: flags)
        else { return nil }
    }
}

extension RawSpan {
    fileprivate func ballot(round: Int, replica: Int) -> Ballot {
        Ballot(round: integer(at: round, UInt64.self), replica: ReplicaID(rawValue: byte(at: replica)))
    }

    fileprivate func summary(at offset: Int, replica: Int, stateBit: UInt8) -> GroupSummary {
        GroupSummary(
            lowestSlot: Slot(rawValue: integer(at: offset, UInt64.self)),
            highestSlot: Slot(rawValue: integer(at: offset + 8, UInt64.self)),
            ballot: ballot(round: offset + 16, replica: replica), holdsState: byte(at: 144) & stateBit != 0)
    }
}

/// Flags that give a group a role in addition to carrying records.
struct GroupFlags: OptionSet, Hashable, Sendable {
    let rawValue: UInt8

    /// The first group of a segment. It repeats the membership and the base, so that older segments can be removed.
    static let first = GroupFlags(rawValue: 1)
    /// A mark: an empty group, written when the log is idle, that proves that the previous group was synced.
    static let mark = GroupFlags(rawValue: 2)
    /// The log was closed cleanly after this group.
    static let cleanStop = GroupFlags(rawValue: 4)
    /// The group was written without a sync, so it proves nothing about durability.
    static let unsafeNoSync = GroupFlags(rawValue: 8)

    static let known: GroupFlags = [.first, .mark, .cleanStop, .unsafeNoSync]
}

/// The slot range and highest ballot of a group. The next group repeats them, so that recovery knows what was lost if
/// this group's header is destroyed.
struct GroupSummary: Equatable, Sendable {
    /// The lowest and highest slot of the group's proposals; 0 for both if it has none.
    var lowestSlot: Slot = .none
    var highestSlot: Slot = .none
    /// The highest ballot of the group's proposals.
    var ballot: Ballot = .none
    /// Whether the group holds a membership, base or state record.
    var holdsState = false

    var isEmpty: Bool { highestSlot == .none }

    mutating func add(_ slot: Slot, _ ballot: Ballot) {
        lowestSlot = isEmpty ? slot : min(lowestSlot, slot)
        highestSlot = max(highestSlot, slot)
        self.ballot = max(self.ballot, ballot)
    }

    func union(_ other: GroupSummary) -> GroupSummary {
        var both = self
        both.holdsState = holdsState || other.holdsState
        guard !other.isEmpty else { return both }
        both.add(other.lowestSlot, other.ballot)
        both.add(other.highestSlot, other.ballot)
        return both
    }
}
