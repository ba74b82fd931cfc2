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

    /// Decodes its number only when it is asked for.
    // Safe to share: the decoder never changes after the query.
    private struct Lazy: Codable, @unchecked Sendable {
        let decoder: any Decoder

        var id: Int { (try? Item(from: decoder).id) ?? -1 }

        init(from decoder: any Decoder) { self.decoder = decoder }
        func encode(to encoder: any Encoder) throws { try Item(id: id).encode(to: encoder) }
    }

    @Test("a record that keeps its decoder still has its own values after the page has ended")
    func keptDecoder() async throws {
        let store = try await MetadataStore.inMemory()
        try await RecordCollection("/items", key: \Item.id).insert(contentsOf: (0..<5).map(Item.init), into: store)
        let records = try await store.read { try await RecordCollection("/items", key: \Lazy.id).records(in: $0) }
        #expect(records.map(\.id) == Array(0..<5))
        try await store.close()
    }

    @Test("a scan yields each record once when some of them are unusual", arguments: [false, true])
    func unusualRecords(usesIndex: Bool) async throws {
        let store = try await MetadataStore.inMemory()
        let byID = RecordIndex("id", key: \Item.id)
        let items = RecordCollection("/items", key: \Item.id).indexed(by: byID)
        try await items.insert(contentsOf: (0..<120).map(Item.init), into: store)
        // A name that begins with a dollar sign could hide a version, so these records take the general path.
        for id in [0, 24, 25, 26, 60, 119] {
            try await store.set(items.path(of: Item(id: id)), #"{"$note":1,"id":\#(id)}"#)
        }
        var ids: [Int] = []
        for try await (item, _) in usesIndex ? items.scan(by: byID, in: store) : items.scan(in: store) {
            ids.append(item.id)
        }
        #expect(ids == Array(0..<120))
        try await store.close()
    }

    @Test("a scan decodes only the records that its caller takes, and its tokens survive as text")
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
        for taken in [1, 25, 26, 51, 400] {
            decoded.count.store(0, ordering: .relaxed)
            var ids: [Int] = []
            var last: PageToken?
            for try await (item, token) in items.scan(in: store).prefix(taken) {
                ids.append(item.id)
                last = token
            }
            #expect(ids == Array(0..<taken) && decoded.count.load(ordering: .relaxed) == taken)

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
