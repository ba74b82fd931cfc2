import CoreTypes
import Testing

@testable import ZnodeTree

@Suite("Path cache")
struct PathCacheTests {
    @Test("the cache holds most of ten thousand parents and never returns a deleted one")
    func manyDirectories() {
        var cache = PathCache()
        let paths = (0..<10_000).map { Array("/directory-\($0)".utf8) }
        var known = 0
        for round in 0..<8 {
            known = 0
            for (number, path) in paths.enumerated() {
                let node = NodeID(rawValue: UInt64(number + 2))
                if let found = cache.node(at: path.span.bytes, hash: hash64(path.span.bytes)) {
                    if found == node { known += 1 } else { Issue.record("\(number) in round \(round)") }
                } else {
                    cache.insert(path.span.bytes, hash: hash64(path.span.bytes), node: node)
                }
            }
        }
        // Round robin is the worst case: three paths that share a pair of slots always evict each other.
        #expect(known > 8_500)
        for path in paths {
            cache.remove(hash: hash64(path.span.bytes))
            if cache.node(at: path.span.bytes, hash: hash64(path.span.bytes)) != nil { Issue.record("\(path)") }
        }
    }
}
