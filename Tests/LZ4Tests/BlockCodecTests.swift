import CoreTypes
import LZ4
import Testing

@Suite("LZ4 blocks")
struct BlockCodecTests {
    @Test("a block decompresses only whole, and only to its own size")
    func roundTrip() throws {
        let (codec, block) = (BlockCodec(), (0..<10_000).map { UInt8($0 % 7) })
        let count = codec.compress(block.span.bytes) ?? 0
        try #require((1..<100).contains(count))
        let stored = [UInt8](copying: codec.bytes(count))
        func decompress(_ bytes: [UInt8], to byteCount: Int) -> [UInt8]? {
            codec.decompress(bytes.span.bytes, byteCount: byteCount) ? [UInt8](copying: codec.bytes(byteCount)) : nil
        }
        #expect(decompress(stored, to: 10_000) == block)
        #expect(decompress(stored, to: 9_999) == nil && decompress(stored, to: 10_001) == nil)
        #expect(decompress(stored.dropLast(), to: 10_000) == nil)
    }

    @Test("a block that would not get shorter is not compressed")
    func incompressible() {
        let block = [UInt8](0...255)
        let count = BlockCodec().compress(block.span.bytes)
        #expect(count == nil)
    }
}
