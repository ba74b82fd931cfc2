internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// The start of a packed segment. The index of its chunks follows (article *PackedFormat*).
struct PackedHeader: Sendable {
    static let byteCount = 24
    /// The unit of compression, and so of reads and of loss by corruption.
    static let chunkByteCount = 65_536
    /// "AviaryPk", read as a little-endian number.
    private static let magic: UInt64 = 0x6B50_7972_6169_7641

    /// The size before packing.
    var segmentByteCount: UInt64

    var chunkCount: Int { (Int(segmentByteCount) + Self.chunkByteCount - 1) / Self.chunkByteCount }

    /// The bytes of the segment that a chunk holds.
    func range(ofChunk number: Int) -> Range<Int> {
        (number * Self.chunkByteCount)..<min((number + 1) * Self.chunkByteCount, Int(segmentByteCount))
    }

    /// Appends the header to an empty builder.
    func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: Self.magic)
        builder.append(zeros: 4)
        builder.append(littleEndian: Layout.version)
        builder.append(littleEndian: segmentByteCount)
        let checksum = crc32c(builder.bytes.extracting(12..<Self.byteCount))
        builder.overwrite(at: 8, littleEndian: checksum)
    }
}

extension PackedHeader {
    /// Reads the header of an untrusted file.
    init(of file: any File) throws(LogError) {
        let damage = LogError.damaged(LogDamage(path: file.path, offset: 0, part: .packedHeader, wasDurable: true))
        let stored: [UInt8]
        do throws(FileError) {
            stored = try file.read(byteCountMax: Self.byteCount, at: 0)
        } catch {
            throw error.errno == .ioError ? damage : .file(error)
        }
        let bytes = unsafe stored.span.bytes
        guard bytes.byteCount == Self.byteCount, bytes.integer(at: 0, UInt64.self) == Self.magic,
            bytes.integer(at: 8, UInt32.self) == crc32c(bytes.extracting(12..<Self.byteCount))
        else { throw damage }
        let version = bytes.integer(at: 12, UInt32.self)
        if version > Layout.version { throw .newerVersion(path: file.path, version: version) }
        segmentByteCount = bytes.integer(at: 16, UInt64.self)
        guard version == Layout.version, segmentByteCount <= UInt32.max else { throw damage }
    }
}

/// An entry in the index of a packed segment.
struct PackedChunk {
    static let entryByteCount = 16

    /// Where the chunk is stored in the packed file.
    var offset: UInt64
    /// The stored size. A chunk that LZ4 cannot shorten is stored as it is.
    var byteCount: Int
    /// The CRC-32C of the unpacked bytes.
    var checksum: UInt32

    static func entryOffset(_ number: Int) -> UInt64 { UInt64(PackedHeader.byteCount + number * entryByteCount) }

    func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: offset)
        builder.append(littleEndian: UInt32(byteCount))
        builder.append(littleEndian: checksum)
    }
}

extension PackedChunk {
    /// Reads an entry without validating it. Returns nil if the file ends first.
    init?(_ number: Int, of file: any File) throws(FileError) {
        let stored = try file.read(byteCountMax: Self.entryByteCount, at: Self.entryOffset(number))
        guard stored.count == Self.entryByteCount else { return nil }
        let bytes = unsafe stored.span.bytes
        offset = bytes.integer(at: 0, UInt64.self)
        byteCount = Int(bytes.integer(at: 8, UInt32.self))
        checksum = bytes.integer(at: 12, UInt32.self)
    }
}
