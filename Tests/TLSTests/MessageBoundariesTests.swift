import Testing

@testable import TLS

@Suite("message boundaries")
struct MessageBoundariesTests {
    @Test("are found however the stream is cut", arguments: 1...40)
    func cuts(pieceByteCount: Int) {
        let stream = [3, 0, 260, 1].flatMap {
            [0, 0, UInt8($0 >> 8), UInt8($0 & 0xFF)] + [UInt8](repeating: 7, count: $0)
        }
        var (boundaries, offset, ends) = (MessageBoundaries(), 0, Set<Int>())
        while offset < stream.count {
            let piece = stream[offset...].prefix(pieceByteCount - offset % pieceByteCount)
            offset += piece.withUnsafeBytes { boundaries.advance(in: $0) }
            ends.insert(offset)
        }
        #expect(ends == Set(stride(from: pieceByteCount, to: 280, by: pieceByteCount)).union([7, 11, 275, 280]))
    }
}
