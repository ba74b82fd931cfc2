internal import CoreTypes
internal import LZ4
internal import PosixIO
internal import Synchronization
internal import SystemPackage

/// Reads a packed file as the segment that it replaces, byte for byte. The article *PackedFormat* has the layout.
///
/// A corrupt chunk fails with `EIO`, so that readers treat it like unreadable blocks of a segment.
final class PackedSegment: ReadOnlyFile {
    private let file: any File
    private let header: PackedHeader
    /// A start reads it three times in each of thousands of segments.
    private let firstChunk = Mutex<[UInt8]?>(nil)

    init(_ file: any File) throws(LogError) {
        self.file = file
        header = try PackedHeader(of: file)
    }

    var path: FilePath { file.path }

    func byteCount() -> UInt64 { header.segmentByteCount }

    func storedByteCount() throws(FileError) -> Int { Int(try file.byteCount()) }

    func read(into bytes: inout MutableRawSpan, at offset: UInt64) throws(FileError) -> Int {
        guard offset < header.segmentByteCount else { return 0 }
        let wanted = Int(offset)..<Int(min(offset + UInt64(bytes.byteCount), header.segmentByteCount))
        let codec = BlockCodec()
        let buffer = AlignedBuffer(byteCount: PackedHeader.chunkByteCount)
        var position = wanted.lowerBound
        while position < wanted.upperBound {
            let number = position / PackedHeader.chunkByteCount
            try load(number, into: buffer, codec)
            let chunk = header.range(ofChunk: number)
            let part = chunk.clamped(to: wanted)
            let source = buffer.bytes((part.lowerBound - chunk.lowerBound)..<(part.upperBound - chunk.lowerBound))
            let start = position - wanted.lowerBound
            unsafe source.withUnsafeBytes { source in
                unsafe bytes.withUnsafeMutableBytes { target in
                    unsafe UnsafeMutableRawBufferPointer(rebasing: target[start...]).copyMemory(from: source)
                }
            }
            position = part.upperBound
        }
        return wanted.count
    }

    /// Unpacks and verifies a chunk.
    private func load(_ number: Int, into buffer: AlignedBuffer, _ codec: BlockCodec) throws(FileError) {
        if number == 0, let bytes = firstChunk.withLock({ $0 }) { return unsafe buffer.copy(bytes.span.bytes, at: 0) }
        let range = header.range(ofChunk: number)
        let corruption = FileError(.read, path, offset: UInt64(range.lowerBound), errno: .ioError)
        let entry = try PackedChunk(number, of: file)
        guard let entry, (1...range.count).contains(entry.byteCount), entry.offset <= 2 * header.segmentByteCount,
            try file.read(0..<entry.byteCount, of: buffer, at: entry.offset) == entry.byteCount
        else { throw corruption }
        if entry.byteCount < range.count {
            guard codec.decompress(buffer.bytes(0..<entry.byteCount), byteCount: range.count) else { throw corruption }
            buffer.copy(codec.bytes(range.count), at: 0)
        }
        guard crc32c(buffer.bytes(0..<range.count)) == entry.checksum else { throw corruption }
        guard number == 0 else { return }
        let bytes = [UInt8](copying: buffer.bytes(0..<range.count))
        firstChunk.withLock { $0 = bytes }
    }
}
