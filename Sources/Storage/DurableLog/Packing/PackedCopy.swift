internal import CoreTypes
internal import LZ4
internal import PosixIO
internal import SystemPackage

/// Writes and verifies the packed copy of a full segment.
struct PackedCopy {
    /// The bytes that are written and synced at a time. Few enough that the log's syncs do not queue behind them for long.
    private static let pieceByteCount = 256 * 1_024

    let fileSystem: any FileSystem
    let segment: SegmentHeader
    let source: FilePath
    let target: FilePath

    private var header: PackedHeader { PackedHeader(segmentByteCount: segment.segmentByteCount) }

    /// Creates the target. Its contents are durable and verified on return.
    ///
    /// - Returns: its size, or nil if `shouldContinue` cancelled the copy.
    func make(while shouldContinue: () -> Bool) throws(FileError) -> Int? {
        guard let byteCount = try write(while: shouldContinue), try verify(while: shouldContinue) else { return nil }
        return byteCount
    }

    private func write(while shouldContinue: () -> Bool) throws(FileError) -> Int? {
        let buffer = AlignedBuffer(byteCount: PackedHeader.chunkByteCount)
        let input = try openSource(buffer)
        let output = try fileSystem.open(target, [.write, .create])
        let (codec, index, piece) = (BlockCodec(), ByteBuilder(), ByteBuilder())
        header.encode(into: index)
        var end = PackedChunk.entryOffset(header.chunkCount)
        for number in 0..<header.chunkCount {
            guard shouldContinue() else { return nil }
            if piece.count >= Self.pieceByteCount {
                try output.write(piece.bytes, at: end - UInt64(piece.count))
                try output.sync()
                piece.removeAll()
            }
            let range = header.range(ofChunk: number)
            guard try input.read(0..<range.count, of: buffer, at: UInt64(range.lowerBound)) == range.count else {
                throw FileError(.read, source, offset: UInt64(range.lowerBound), errno: .ioError)
            }
            let bytes = buffer.bytes(0..<range.count)
            let byteCount = codec.compress(bytes) ?? range.count
            if byteCount < range.count { piece.append(codec.bytes(byteCount)) } else { piece.append(bytes) }
            PackedChunk(offset: end, byteCount: byteCount, checksum: crc32c(bytes)).encode(into: index)
            end += UInt64(byteCount)
        }
        try output.write(piece.bytes, at: end - UInt64(piece.count))
        try output.write(index.bytes, at: 0)
        try output.syncAll()
        return Int(end)
    }

    /// Prefers direct I/O. Cached pages would evict useful ones, and the writer would have to drop them from the recycled file.
    private func openSource(_ buffer: AlignedBuffer) throws(FileError) -> any File {
        do throws(FileError) {
            let file = try fileSystem.open(source, .direct)
            _ = try file.read(0..<Layout.blockByteCount, of: buffer, at: 0)
            return file
        } catch {
            guard error.errno == .invalidArgument else { throw error }
            return try fileSystem.open(source, [])
        }
    }

    /// Reads the copy as any reader would, which compares each chunk with the checksum of the source. Also requires both
    /// segment headers, because only an unpacked segment can have one repaired.
    ///
    /// - Returns: false if cancelled.
    private func verify(while shouldContinue: () -> Bool) throws(FileError) -> Bool {
        let file = try fileSystem.open(target, [])
        guard let copy = try? PackedSegment(file), let found = try? LogFiles.read(copy, segment.ordinal),
            found.header == segment, found.damagedHeader == nil, found.wrongSize == nil
        else { throw FileError(.read, target, errno: .ioError) }
        let buffer = AlignedBuffer(byteCount: PackedHeader.chunkByteCount)
        for range in (0..<header.chunkCount).map(header.range) {
            guard shouldContinue() else { return false }
            _ = try copy.read(0..<range.count, of: buffer, at: UInt64(range.lowerBound))
        }
        return true
    }
}
