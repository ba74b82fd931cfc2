import CoreTypes
import Testing

@testable import ZnodeTree

@Suite("Splitting a path at its last slash")
struct PathPartsTests {
    /// The slash, and bytes that a word-at-a-time search could mistake for it: its neighbours, and a slash with the
    /// high bit set.
    private static let bytes: [UInt8] = [0x2F, 0x2E, 0x30, 0xAF, 0x00, 0xFF, 0x61, 0x2E, 0xAF]

    @Test("the split matches a byte-by-byte search, for every length")
    func asOneByOne() {
        var random = SplitMix64(seed: 20)
        for round in 0..<5_000 {
            let path = (0..<round % 40).map { _ in Self.bytes.randomElement(using: &random) ?? 0 }
            var name: [UInt8]?
            if let parts = PathParts(path.span.bytes) { name = [UInt8](copying: parts.name) }
            #expect(name == path.lastIndex(of: 0x2F).map { Array(path[($0 + 1)...]) }, "\(path)")
        }
    }
}
