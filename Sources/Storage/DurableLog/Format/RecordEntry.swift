internal import CoreTypes
internal import PosixIO

/// One entry of a group's record table: the record's identity and the position of its payload. A trivial value type.
///
/// The table is separate from the payloads and has its own checksum, so it still identifies a corrupt payload.
struct RecordEntry: Equatable, Sendable {
    var slot: Slot
    var ballot: Ballot
    var kind: RecordKind
    /// The payload's offset from the start of the group.
    var payloadOffset: UInt32
    var byteCount: UInt32

    func encode(into buffer: AlignedBuffer, at offset: Int, checksum: UInt32) {
        buffer.store(littleEndian: slot.rawValue, at: offset)
        buffer.store(littleEndian: ballot.round, at: offset + 8)
        buffer.store(littleEndian: payloadOffset, at: offset + 16)
        buffer.store(littleEndian: byteCount, at: offset + 20)
        buffer.store(littleEndian: checksum, at: offset + 24)
        buffer.store(littleEndian: ballot.replica.rawValue, at: offset + 28)
        buffer.store(littleEndian: kind.rawValue, at: offset + 29)
        buffer.store(littleEndian: UInt16(0), at: offset + 30)
    }
}

extension RecordEntry {
    /// Decodes an entry from untrusted bytes. Returns nil if its kind is unknown or its payload is out of bounds.
    init?(decoding bytes: RawSpan, at offset: Int, header: GroupHeader) {
        guard let kind = RecordKind(rawValue: bytes.byte(at: offset + 29)) else { return nil }
        self.kind = kind
        slot = Slot(rawValue: bytes.integer(at: offset, UInt64.self))
        ballot = Ballot(
            round: bytes.integer(at: offset + 8, UInt64.self), replica: ReplicaID(rawValue: bytes.byte(at: offset + 28))
        )
        payloadOffset = bytes.integer(at: offset + 16, UInt32.self)
        byteCount = bytes.integer(at: offset + 20, UInt32.self)
        guard Int(payloadOffset) >= Layout.groupHeaderByteCount,
            Int(payloadOffset) + Int(byteCount) <= header.tableOffset
        else { return nil }
    }

    /// Reads the payload checksum from an encoded entry.
    static func checksum(decoding bytes: RawSpan, at offset: Int) -> UInt32 {
        bytes.integer(at: offset + 24, UInt32.self)
    }

    /// The payload's byte range in the group.
    var payloadRange: Range<Int> { Int(payloadOffset)..<(Int(payloadOffset) + Int(byteCount)) }
}

/// The type of a record. The value 0 is unused, so that zeros never decode as a record.
enum RecordKind: UInt8, Sendable {
    /// This replica accepted a proposal for a slot under a ballot.
    case accepted = 1
    /// A slot's chosen proposal, learned from a peer. It overrides any accepted proposal for the slot.
    case chosen = 2
    /// The active membership, as opaque bytes from the engine.
    case membership = 3
    /// A snapshot was installed, and provides the state up to the record's slot.
    case base = 4
    /// A `StateRecord`: the membership, the base and the previous segment's slot range, which group headers do not
    /// hold. The first group of each segment starts with this record.
    case state = 5

    /// Whether the payload is a slot's proposal.
    var isProposal: Bool { self == .accepted || self == .chosen }
}
