import Aviary
import FoundationEssentials
import Synchronization
import Testing

@Suite("The cost of a scan")
struct ScanCostTests {
    private struct Item: Codable {
        var id: Int
    }

    private final class Counter: Sendable {
        let count = Atomic(0)
    }

    @Test("a scan decodes few records beyond those that its caller takes, and its tokens survive as text")
    func prefixes() async throws {
        let store = try await MetadataStore.inMemory()
        let decoded = Counter()
        // A query checks the key of each record that it decodes.
        let items = RecordCollection("/items") { (item: Item) in
            decoded.count.add(1, ordering: .relaxed)
            return item.id
        }
        try await items.insert(contentsOf: (0..<400).map(Item.init), into: store)
        for try await _ in items.scan(in: store).prefix(1) {}
        for (taken, expected) in [(1, 25), (50, 50), (51, 100), (400, 400)] {
            decoded.count.store(0, ordering: .relaxed)
            var ids: [Int] = []
            var last: PageToken?
            for try await (item, token) in items.scan(in: store).prefix(taken) {
                ids.append(item.id)
                last = token
            }
            #expect(ids == Array(0..<taken) && decoded.count.load(ordering: .relaxed) == expected)

            let token = try #require(last)
            let text = try JSONEncoder().encode(token)
            let parsed = try JSONDecoder().decode(PageToken.self, from: text)
            #expect(text == Data("\"\(token.rawValue)\"".utf8) && Set([parsed, token]).count == 1)
            for start in [token, parsed] {
                var rest = items.scan(after: start, in: store).makeAsyncIterator()
                #expect(try await rest.next()?.record.id == (taken < 400 ? taken : nil))
            }
        }
        try await store.close()
    }
}
