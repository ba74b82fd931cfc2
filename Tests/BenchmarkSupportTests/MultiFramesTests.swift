import Testing

@testable import BenchmarkSupport

@Suite("multi frames")
struct MultiFramesTests {
    private typealias Part = (path: String, value: [UInt8])

    /// Builds the same multi from one-off requests.
    private func expected(_ operation: Operation, _ parts: [Part]) -> [UInt8] {
        var frame = FrameBuilder(operation: Operation.multi.rawValue, xid: 7)
        for (path, value) in parts {
            frame.appendMultiHeader(operation)
            frame.append(raw: Array(SessionFrames.request(operation, xid: 0, path: path, value: value)[12...]))
        }
        frame.appendMultiHeader(nil)
        return frame.finished()
    }

    @Test("a directory is created before its first key, and each value starts with its key")
    func creates() throws {
        let multis = MultiFrames(.create, of: try KeySpace(keyCount: 2000), value: Array("........!".utf8))
        let parts: [Part] = [
            ("/bench/d00000/k00000999", Array("00000999!".utf8)), ("/bench/d00001", []),
            ("/bench/d00001/k00001000", Array("00001000!".utf8)),
        ]
        #expect(multis.frame([999, 1000], xid: 7) == expected(.create, parts))
    }

    @Test("incompressible values replace only the values")
    func randomValues() throws {
        let (keys, value) = (try KeySpace(keyCount: 2000), [UInt8](repeating: 0, count: 64))
        let plain = MultiFrames(.create, of: keys, value: value).frame([1, 2], xid: 7)
        let random = MultiFrames(.create, of: keys, value: value, content: .random).frame([1, 2], xid: 7)
        let offsets = plain.indices.filter { plain[$0] != random[$0] }
        let starts = [1, 2].compactMap { plain.firstRange(of: Array(keys.path($0).utf8)).map { $0.upperBound + 4 } }
        #expect(offsets.count > 120 && offsets.allSatisfy { offset in starts.contains { (0..<64) ~= offset - $0 } })
        #expect(random[starts[0]...].prefix(64) != random[starts[1]...].prefix(64))
    }

    @Test("a delete keeps the directory, up to the highest key")
    func deletes() throws {
        let multis = MultiFrames(.delete, of: try KeySpace(keyCount: KeySpace.keyCountMax), value: [])
        let parts: [Part] = [("/bench/d00001/k00001000", []), ("/bench/d99999/k99999999", [])]
        #expect(multis.frame([1000, KeySpace.keyCountMax - 1], xid: 7) == expected(.delete, parts))
    }
}
