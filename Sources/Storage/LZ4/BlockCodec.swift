internal import CLZ4
internal import PosixIO

/// Wraps LZ4's block functions around a reusable buffer.
///
/// Aviary's files use LZ4 blocks instead of the LZ4 frame format for three reasons. Sizes come from the file's own
/// headers, before anything is allocated. Every block has a CRC-32C, whereas frames use xxHash-32. Each
/// block decodes independently. The cost is that the `lz4` tool cannot decompress these files.
package final class BlockCodec {
    private var output = AlignedBuffer(byteCount: AlignedBuffer.alignment)

    package init() {}

    /// Compresses a block. Returns the compressed size, or nil if the block would not get smaller. Read the result with
    /// `bytes(_:)`.
    package func compress(_ block: RawSpan) -> Int? {
        // Make the output buffer one byte smaller than the input, so that LZ4 fails unless it saves space. The caller
        // then stores the block uncompressed.
        let count = convert(block, capacity: block.byteCount - 1, compresses: true)
        return count > 0 ? count : nil
    }

    /// Decompresses a block. Returns false unless that yields exactly `byteCount` bytes. Read the result with
    /// `bytes(_:)`.
    package func decompress(_ block: RawSpan, byteCount: Int) -> Bool {
        convert(block, capacity: byteCount, compresses: false) == byteCount
    }

    /// The first `count` bytes of the output of the last `compress` or `decompress`.
    @_lifetime(borrow self)
    package func bytes(_ count: Int) -> RawSpan {
        let output = output
        return unsafe _overrideLifetime(output.bytes(0..<count), borrowing: self)
    }

    private func convert(_ block: RawSpan, capacity: Int, compresses: Bool) -> Int {
        if output.byteCount < capacity { output = AlignedBuffer(byteCount: capacity) }
        let (output, count) = (output, Int32(block.byteCount))
        var target = output.mutableBytes(0..<capacity)
        let result = unsafe block.withUnsafeBytes { source in
            unsafe target.withUnsafeMutableBytes { target in
                unsafe compresses
                    ? LZ4_compress_default(source.baseAddress, target.baseAddress, count, Int32(capacity))
                    : LZ4_decompress_safe(source.baseAddress, target.baseAddress, count, Int32(capacity))
            }
        }
        return Int(result)
    }
}
