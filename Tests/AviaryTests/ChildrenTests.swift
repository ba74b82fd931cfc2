import Aviary
import CoreTypes
import TestSupport
import Testing

@Suite("Sorted children")
struct ChildrenTests {
    @Test("pages of children match a sorted list, with more seeds", arguments: 2...4 as ClosedRange<UInt64>)
    func pagesCampaign(seed: UInt64) async throws { try await pages(seed: seed) }

    @Test("a malformed path has no children", arguments: ["", "a", "/zookeeper/", "//"])
    func malformedPath(path: String) async throws {
        try await Deployment.withStore { store in await expectError(.noNode) { try store.children(of: path) } }
    }

    /// Also covers deleted children, checkpoints in progress and failed transactions.
    @Test("pages of a large set of children match a sorted list", arguments: [UInt64(1)])
    func pages(seed: UInt64) async throws {
        try await withScratchDirectory { directory in
            var random = SplitMix64(seed: seed)
            var options = StoreOptions()
            options.checkpointByteCount = 100_000
            let store = try await MetadataStore.open(directory, options: options)
            try await store.create("/p")
            var names: Set<String> = []
            func check(_ count: Int, after: String? = nil) throws {
                let page = try store.children(of: "/p", after: after, limit: count, includingData: true)
                let expected = names.sorted().drop { name in after.map { name <= $0 } ?? false }
                try #require(page.names == Array(expected.prefix(count)), "seed \(seed)")
                #expect(page.isLast == (expected.count <= count) && page.parentStat.childCount == names.count)
                #expect(page.children.allSatisfy { $0.data == Array($0.name.utf8) })
            }
            for round in 0..<60 {
                // Alternate between filling a queue and draining it from its head.
                let isFilling = round % 20 < 8
                for _ in 0..<10 {
                    var added: [String] = []
                    var removed: Set<String> = []
                    let fails = random.next() % 8 == 0
                    let head = names.count > 400 ? [] : Array(names.sorted().prefix(20))
                    do {
                        try await store.transaction { transaction in
                            for _ in 0..<20 {
                                if isFilling || random.next() % 8 == 0 {
                                    let name = "\(random.next() % 1_000_000)"
                                    guard !names.contains(name), !added.contains(name) else { continue }
                                    transaction.create("/p/\(name)", Array(name.utf8))
                                    added.append(name)
                                } else if let name = head.first(where: { !removed.contains($0) }) {
                                    transaction.delete("/p/\(name)")
                                    removed.insert(name)
                                }
                            }
                            if fails { transaction.delete("/p") }
                        }
                        names.subtract(removed)
                        names.formUnion(added)
                    } catch let error as AviaryError {
                        #expect(fails && error.code == .notEmpty)
                    }
                    try check(1)
                }
                try check(7, after: names.randomElement(using: &random))
                try check(1_000_000)
            }
            #expect(try await store.status().checkpointCount > 3)
            try await store.close()
        }
    }
}
