internal import CZlib
internal import DirectoryTools
internal import PosixIO
internal import ReplicaDirectory
internal import SystemPackage

/// A snapshot that ZooKeeper compressed (`snapshot.compression.method`), with gzip or with Snappy in blocks.
struct CompressedSnapshot {
    let path: FilePath

    private static let snappyMagic = [0x82] + Array("SNAPPY".utf8) + [0]
    /// ZooKeeper's blocks are 32 KiB. A block above this limit is treated as corrupt.
    private static let pieceByteCountMax = 1 << 26

    /// Decompresses the snapshot.
    ///
    /// - Returns: the path of the decompressed file, or nil if the snapshot is not compressed.
    func unpack(into scratch: ScratchDirectory) throws(EngineError) -> FilePath? {
        let target = scratch.path.appending("snapshot")
        switch try compression() {
        case "gz": try unpackGzip(to: target)
        case "snappy": try unpackSnappy(to: target)
        default: return nil
        }
        return target
    }

    /// The snapshot's compression format, in the form of a file name extension such as `gz` or `snappy`. The first
    /// bytes of the file take precedence over its actual extension, because a snapshot downloaded from ZooKeeper's
    /// admin server has no extension.
    private func compression() throws(EngineError) -> String? {
        let start = try ZooKeeperStream(path).source(0)
        if start.starts(with: [0x1F, 0x8B]) { return "gz" }
        return start.starts(with: Self.snappyMagic) ? "snappy" : path.extension
    }

    private func unpackGzip(to target: FilePath) throws(EngineError) {
        guard let input = unsafe gzopen(path.string, "rbe") else {
            throw EngineError(.directoryNotUsable, "\(path): cannot open the file; check its permissions")
        }
        defer { unsafe gzclose(input) }
        guard unsafe gzdirect(input) == 0 else { throw EngineError(.damaged, "\(path): invalid gzip data") }
        let output = try file { () throws(FileError) in try RealFileSystem().open(target, [.write, .create]) }
        var piece = [UInt8](repeating: 0, count: 1 << 20)
        var offset: UInt64 = 0
        while case let count = Int(unsafe gzread(input, &piece, UInt32(piece.count))), count > 0 {
            try file { () throws(FileError) in
                unsafe try output.write(piece.span.bytes.extracting(first: count), at: offset)
            }
            offset += UInt64(count)
        }
        var code = Z_OK
        let reason = unsafe String(cString: gzerror(input, &code))
        if code == Z_ERRNO { throw EngineError(.directoryNotUsable, "cannot read \(reason)") }
        guard code == Z_OK else { throw EngineError(.damaged, "invalid gzip data: \(reason)") }
    }

    private func unpackSnappy(to target: FilePath) throws(EngineError) {
        let stream = try ZooKeeperStream(path)
        guard try stream.bytes(8) == Self.snappyMagic else { throw stream.damaged("not a Snappy file") }
        // Skip the two 32-bit version numbers in the Snappy stream's header.
        _ = try stream.int64()
        let output = try file { () throws(FileError) in try RealFileSystem().open(target, [.write, .create]) }
        var offset: UInt64 = 0
        while stream.remainingByteCount > 0 {
            let count = Int(try stream.int32())
            guard (1...Self.pieceByteCountMax).contains(count), let piece = Self.unpacked(try stream.bytes(count))
            else {
                throw stream.damaged("invalid Snappy block")
            }
            try file { () throws(FileError) in unsafe try output.write(piece.span.bytes, at: offset) }
            offset += UInt64(piece.count)
        }
    }

    /// Decodes one block of Snappy's raw format: a length, followed by literals and back-references. Returns nil if the
    /// block is invalid.
    private static func unpacked(_ packed: [UInt8]) -> [UInt8]? {
        var (next, byteCount, shift) = (0, 0, 0)
        repeat {
            guard next < packed.count, shift < 35 else { return nil }
            byteCount |= Int(packed[next] & 0x7F) << shift
            (next, shift) = (next + 1, shift + 7)
        } while packed[next - 1] & 0x80 != 0
        guard byteCount <= pieceByteCountMax else { return nil }
        /// Reads a little-endian integer of `count` bytes.
        func number(_ count: Int) -> Int? {
            guard next + count <= packed.count else { return nil }
            defer { next += count }
            return packed[next..<(next + count)].reversed().reduce(0) { $0 << 8 | Int($1) }
        }
        var found: [UInt8] = []
        found.reserveCapacity(byteCount)
        while next < packed.count {
            let tag = Int(packed[next])
            next += 1
            if tag & 3 == 0 {
                // This element is a literal, and the tag's upper six bits give its length minus one. Values of 60 to 63
                // instead mean that this number follows in the next 1 to 4 bytes.
                guard let more = tag >> 2 < 60 ? tag >> 2 : number((tag >> 2) - 59), next + more + 1 <= packed.count
                else {
                    return nil
                }
                found += packed[next...(next + more)]
                next += more + 1
            } else {
                let isShort = tag & 3 == 1
                guard let low = number(isShort ? 1 : tag & 3 == 2 ? 2 : 4) else { return nil }
                let distance = isShort ? (tag >> 5) << 8 | low : low
                let count = isShort ? (tag >> 2 & 7) + 4 : (tag >> 2) + 1
                guard (1...found.count).contains(distance), found.count + count <= byteCount else { return nil }
                // Copy byte by byte, because the source may overlap the output.
                for _ in 0..<count { found.append(found[found.count - distance]) }
            }
        }
        return found.count == byteCount ? found : nil
    }

    private func file<Value>(_ body: () throws(FileError) -> Value) throws(EngineError) -> Value {
        try EngineError.ofFiles("cannot decompress a snapshot", body)
    }
}
