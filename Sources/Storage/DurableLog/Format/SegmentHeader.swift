internal import CoreTypes
internal import PosixIO

/// The header of a segment file, stored in its first block and again in its last block.
struct SegmentHeader: Equatable, Sendable {
    /// The segment's number in the log, starting at 1. The file is named after it.
    var ordinal: UInt64
    /// A random value that changes each time the file is prepared for use. Every group header in the segment repeats
    /// it, so that stale groups in a recycled file, or client data, cannot be mistaken for a current group.
    var generation: Identifier128
    /// The file size.
    var segmentByteCount: UInt64
    var identity: LogIdentity

    /// The reason why a segment header cannot be decoded.
    enum Flaw: Error, Equatable {
        case damaged
        /// The header is intact, but has a later format version.
        case newerVersion(UInt32)
    }

    /// Writes the header to the front of a buffer; the rest of its first block becomes zero.
    func encode(into buffer: AlignedBuffer) {
        buffer.fillWithZeros(0..<Layout.blockByteCount)
        buffer.store(littleEndian: Layout.segmentMagic, at: 0)
        buffer.store(littleEndian: Layout.version, at: 12)
        buffer.store(littleEndian: ordinal, at: 16)
        buffer.store(identifier: generation, at: 24)
        buffer.store(littleEndian: segmentByteCount, at: 40)
        buffer.store(identifier: identity.clusterID.value, at: 48)
        buffer.store(identifier: identity.incarnation.value, at: 64)
        let checksum = crc32c(buffer.bytes(12..<Layout.segmentHeaderByteCount))
        buffer.store(littleEndian: checksum, at: 8)
    }
}

extension SegmentHeader {
    /// Decodes a header from the start of untrusted bytes.
    init(decoding bytes: RawSpan) throws(Flaw) {
        guard bytes.byteCount >= Layout.segmentHeaderByteCount,
            bytes.integer(at: 0, UInt64.self) == Layout.segmentMagic,
            bytes.integer(at: 8, UInt32.self) == crc32c(bytes.extracting(12..<Layout.segmentHeaderByteCount))
        else { throw .damaged }
        let version = bytes.integer(at: 12, UInt32.self)
        guard version == Layout.version else { throw version > Layout.version ? .newerVersion(version) : .damaged }
        ordinal = bytes.integer(at: 16, UInt64.self)
        generation = bytes.identifier(at: 24)
        segmentByteCount = bytes.integer(at: 40, UInt64.self)
        identity = LogIdentity(
            clusterID: ClusterID(bytes.identifier(at: 48)), incarnation: Incarnation(bytes.identifier(at: 64)))
    }
}

extension AlignedBuffer {
    func store(identifier: Identifier128, at offset: Int) {
        store(littleEndian: identifier.high, at: offset)
        store(littleEndian: identifier.low, at: offset + 8)
    }
}

/// The names of the log's files. Ordinals have 16 hexadecimal digits, so that names sort in order.
///
/// - `log-<ordinal>`: a live or prepared segment. Its headers were durable before it got this name.
/// - `log-<ordinal>.packed`: a packed segment. It was durable and verified before it got this name.
/// - `spare-<ordinal>`: a retired segment that waits to be prepared again.
/// - `spare-<ordinal>.new`: a segment or a packed copy being created.
/// - `cut-<ordinal>`: a segment that recovery truncated from the log. It is kept for inspection and never removed.
enum SegmentName: Equatable {
    case log(UInt64)
    case packed(UInt64)
    case spare(UInt64)
    case new(UInt64)
    case cut(UInt64)

    var string: String {
        switch self {
        case .log(let ordinal): "log-" + ordinal.digits(16, radix: 16)
        case .packed(let ordinal): "log-" + ordinal.digits(16, radix: 16) + ".packed"
        case .spare(let ordinal): "spare-" + ordinal.digits(16, radix: 16)
        case .new(let ordinal): "spare-" + ordinal.digits(16, radix: 16) + ".new"
        case .cut(let ordinal): "cut-" + ordinal.digits(16, radix: 16)
        }
    }

    /// Parses exactly the names that `string` produces. Returns nil for any other name.
    init?(_ name: String) {
        guard let dash = name.firstIndex(of: "-") else { return nil }
        let rest = name[name.index(after: dash)...]
        guard let ordinal = UInt64(rest.prefix(16), radix: 16) else { return nil }
        let candidates: [SegmentName] = [
            .log(ordinal), .packed(ordinal), .spare(ordinal), .new(ordinal), .cut(ordinal),
        ]
        guard let match = candidates.first(where: { $0.string == name }) else { return nil }
        self = match
    }

    /// The ordinal of a segment of the log, packed or not; nil for any other file.
    var segmentOrdinal: UInt64? {
        switch self {
        case .log(let ordinal), .packed(let ordinal): ordinal
        case .spare, .new, .cut: nil
        }
    }

    /// The ordinals of the segments among the files of a directory, ascending.
    static func ordinals(in names: [String]) -> [UInt64] {
        Set(names.compactMap { SegmentName($0)?.segmentOrdinal }).sorted()
    }
}

/// Sizes and offsets in a segment file. The article *SegmentFormat* has diagrams.
enum Layout {
    /// The unit of every write, and the granularity of torn writes.
    static let blockByteCount = AlignedBuffer.alignment
    /// The size of the segment header at the start of the file. The last block holds a copy.
    static let segmentHeaderByteCount = 128
    static let groupHeaderByteCount = 160
    static let recordEntryByteCount = 32
    /// The offset of the first group in every segment.
    static let firstGroupOffset = UInt64(blockByteCount)

    /// "AviaryLg", read as a little-endian number.
    static let segmentMagic: UInt64 = 0x674C_7972_6169_7641
    /// "AvGr", read as a little-endian number.
    static let groupMagic: UInt32 = 0x7247_7641
    static let version: UInt32 = 1

    /// The end of the area for groups. The copy of the segment header follows it.
    static func groupsEnd(segmentByteCount: UInt64) -> UInt64 { segmentByteCount - UInt64(blockByteCount) }

    /// The size of a group on disk, including padding.
    static func groupByteCount(payloadByteCount: Int, recordCount: Int) -> Int {
        AlignedBuffer.roundUp(groupHeaderByteCount + payloadByteCount + recordCount * recordEntryByteCount)
    }
}
