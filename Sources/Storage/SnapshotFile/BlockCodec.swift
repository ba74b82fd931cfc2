internal import CLZ4
internal import PosixIO

/// Wraps LZ4's block functions around a reusable buffer.
///
/// Snapshots use LZ4 blocks instead of the LZ4 frame format for three reasons. Sizes come from the snapshot's own
/// checksummed headers, before anything is allocated. Every block has a CRC-32C, whereas frames use xxHash-32. Each
/// block decodes independently. The cost is that the `lz4` tool cannot decompress a snapshot.
final class BlockCodec {
    private var output = AlignedBuffer(byteCount: AlignedBuffer.alignment)

    /// Compresses a block. Returns how many bytes `bytes` then holds, or nil when it would not get smaller.
    func compress(_ block: RawSpan) -> Int? {
        // Allow one byte less than the source. A block that needs more is stored uncompressed.
        let capacity = block.byteCount - 1
        reserve(capacity)
        let output = output
        var target = output.mutableBytes(0..<capacity)
        let count = unsafe block.withUnsafeBytes { source in
            unsafe target.withUnsafeMutableBytes { target in
                unsafe LZ4_compress_default(
                    source.baseAddress, target.baseAddress, Int32(source.count), Int32(target.count))
            }
        }
        return count > 0 ? Int(count) : nil
    }

    /// Decompresses a block that must give exactly `byteCount` bytes, into `bytes`. False when it does not.
    func decompress(_ block: RawSpan, byteCount: Int) -> Bool {
        reserve(byteCount)
        let output = output
        var target = output.mutableBytes(0..<byteCount)
        let count = unsafe block.withUnsafeBytes { source in
            unsafe target.withUnsafeMutableBytes { target in
                unsafe LZ4_decompress_safe(
                    source.baseAddress, target.baseAddress, Int32(source.count), Int32(target.count))
            }
        }
        return Int(count) == byteCount
    }

    /// The first bytes of the last result.
    @_lifetime(borrow self)
    func bytes(_ count: Int) -> RawSpan {
        let output = output
        return unsafe _overrideLifetime(output.bytes(0..<count), borrowing: self)
    }

    private func reserve(_ count: Int) {
        if output.byteCount < count { output = AlignedBuffer(byteCount: count) }
    }
}
