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

    @Test("a scan yields each readable record once, also from a token", arguments: [false, true], [false, true])
    func unusualRecords(usesIndex: Bool, isDescending: Bool) async throws {
        let store = try await MetadataStore.inMemory()
        let byID = RecordIndex("id", key: \Item.id)
        let skipped = Counter()
        let items = RecordCollection("/items", key: \Item.id).indexed(by: byID).skippingUnreadable { _, _ in
            skipped.count.add(1, ordering: .relaxed)
        }
        try await items.insert(contentsOf: (0..<120).map(Item.init), into: store)
        // A name that begins with a dollar sign could hide a version, so these records take the general decoder.
        for id in [1, 30, 118] { try await store.set(items.path(of: Item(id: id)), #"{"$note":1,"id":\#(id)}"#) }
        let unreadable = [0, 24, 25, 26, 60, 119]
        for id in unreadable { try await store.set(items.path(of: Item(id: id)), "{}") }
        func scan(after token: PageToken?) -> RecordScan<Item> {
            usesIndex
                ? items.scan(by: byID, after: token, descending: isDescending, in: store)
                : items.scan(after: token, descending: isDescending, in: store)
        }
        let readable = (0..<120).filter { !unreadable.contains($0) }
        let expected = isDescending ? readable.reversed() : readable

        var found: [(record: Item, token: PageToken)] = []
        for try await element in scan(after: nil) { found.append(element) }
        #expect(found.map(\.record.id) == expected && skipped.count.load(ordering: .relaxed) == unreadable.count)

        var rest: [Int] = []
        for try await (item, _) in scan(after: found[39].token) { rest.append(item.id) }
        #expect(rest == Array(expected.dropFirst(40)))
        try await store.close()
    }

    @Test("a scan needs no further read for a record that the general decoder accepts")
    func closedStore() async throws {
        let store = try await MetadataStore.inMemory()
        let items = RecordCollection("/items", key: \Item.id)
        try await items.insert(contentsOf: (0..<3).map(Item.init), into: store)
        try await store.set(items.path(of: Item(id: 1)), #"{"$note":1,"id":1}"#)
        var iterator = items.scan(in: store).makeAsyncIterator()
        #expect(try await iterator.next()?.record.id == 0)
        try await store.close()
        #expect(try await iterator.next()?.record.id == 1)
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
