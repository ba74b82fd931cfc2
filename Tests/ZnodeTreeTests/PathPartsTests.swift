import CoreTypes
import Testing

@testable import ZnodeTree

@Suite("A path cut at its last slash")
struct PathPartsTests {
    /// Beside the slash, what a search in words could take for one: its neighbours, and itself with the high bit.
    private static let bytes: [UInt8] = [0x2F, 0x2E, 0x30, 0xAF, 0x00, 0xFF, 0x61, 0x2E, 0xAF]

    @Test("the cut is where a search byte by byte finds it, whatever the length")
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
