internal import CoreTypes
internal import PosixIO

/// The last group of the log's synced prefix, and the acceptor's state after it. It is stored outside the segments, so that
/// recovery notices a log that has lost its end. The article *PositionFormat* has the layout.
struct DurablePosition: Equatable, Sendable {
    var identity: LogIdentity
    /// The ordinal of the group's segment.
    var segment: UInt64
    /// The number of the group. Every earlier group is synced too.
    var group: UInt64
    /// The hash of the group's header.
    var chain: UInt64
    var promised: Ballot
    var chosenThrough: Slot
    var highestSlot: Slot
    var baseSlot: Slot

    static let byteCount = 128
    /// "AviaryDp", read as a little-endian number.
    private static let magic: UInt64 = 0x7044_7972_6169_7641
    private static let version: UInt32 = 1

    /// See `RecoveredLog.reachedSlot`.
    var reachedSlot: Slot { max(highestSlot, baseSlot) }

    /// Whether the log has held a promise or a slot, unlike that of an interrupted first start.
    var showsUse: Bool { promised > .none || highestSlot > .none }

    /// Whether a log that ends with `last` includes this position.
    func isReached(by last: ScannedGroup) -> Bool {
        last.header.ordinal > group || last.header.ordinal == group && last.chainValue == chain
    }

    /// Whether `last` was written after this position, although its number is not higher. A promise never decreases, so release
    /// 0.6, which does not update the position, has truncated the log and continued it.
    func isSuperseded(by last: GroupHeader) -> Bool { last.ordinal <= group && last.promised > promised }

    func encode(into buffer: AlignedBuffer) {
        buffer.fillWithZeros(0..<Self.byteCount)
        buffer.store(littleEndian: Self.magic, at: 0)
        buffer.store(littleEndian: Self.version, at: 12)
        buffer.store(identifier: identity.clusterID.value, at: 16)
        buffer.store(identifier: identity.incarnation.value, at: 32)
        buffer.store(littleEndian: segment, at: 48)
        buffer.store(littleEndian: group, at: 56)
        buffer.store(littleEndian: chain, at: 64)
        buffer.store(littleEndian: promised.round, at: 72)
        buffer.store(littleEndian: chosenThrough.rawValue, at: 80)
        buffer.store(littleEndian: highestSlot.rawValue, at: 88)
        buffer.store(littleEndian: baseSlot.rawValue, at: 96)
        buffer.store(littleEndian: promised.replica.rawValue, at: 104)
        buffer.store(littleEndian: crc32c(buffer.bytes(12..<Self.byteCount)), at: 8)
    }
}

extension DurablePosition {
    /// Decodes untrusted bytes. Returns nil if they are corrupt, or have another version.
    init?(decoding bytes: RawSpan) {
        guard bytes.byteCount >= Self.byteCount, bytes.integer(at: 0, UInt64.self) == Self.magic,
            bytes.integer(at: 8, UInt32.self) == crc32c(bytes.extracting(12..<Self.byteCount)),
            bytes.integer(at: 12, UInt32.self) == Self.version
        else { return nil }
        identity = LogIdentity(
            clusterID: ClusterID(bytes.identifier(at: 16)), incarnation: Incarnation(bytes.identifier(at: 32)))
        segment = bytes.integer(at: 48, UInt64.self)
        group = bytes.integer(at: 56, UInt64.self)
        chain = bytes.integer(at: 64, UInt64.self)
        promised = Ballot(round: bytes.integer(at: 72, UInt64.self), replica: ReplicaID(rawValue: bytes.byte(at: 104)))
        chosenThrough = Slot(rawValue: bytes.integer(at: 80, UInt64.self))
        highestSlot = Slot(rawValue: bytes.integer(at: 88, UInt64.self))
        baseSlot = Slot(rawValue: bytes.integer(at: 96, UInt64.self))
    }
}

extension Sequence<DurablePosition?> {
    /// The most advanced position of one log. The others are from a log that a repair has replaced.
    func newest(of identity: LogIdentity) -> DurablePosition? {
        compactMap(\.self).filter { $0.identity == identity }.max { $0.group < $1.group }
    }
}
