import Aviary
import AviaryClient
import Glibc
import Synchronization
import Testing

@Suite("The cost of queries", .serialized, .timeLimit(.minutes(5)))
struct QueryCostTests {
    private struct Item: Codable {
        static let decodings = Count()
        static let byGroup = RecordIndex("group", key: \Item.group)
        static let byTag = RecordIndex("tag", keys: { (item: Item) in [item.group, item.group + 1_000] })
        static let all = RecordCollection("/items", key: \Item.id).indexed(by: byGroup).indexed(by: byTag)

        let id: Int
        var group: Int { id / 5 }

        init(id: Int) { self.id = id }

        init(from decoder: any Decoder) throws {
            Self.decodings.add()
            id = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .id)
        }
    }

    private func load(_ store: any TransactionalStore) async throws {
        try await Item.all.insert(contentsOf: (0..<1_200).map(Item.init), into: store)
        _ = try await store.read { try await Item.all.records(by: Item.byGroup, limit: 1, in: $0) }
    }

    @Test("a query decodes only the records that it returns", arguments: [Deployment.standalone, .remote])
    func decodings(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await load(store)
            let view = try await store.openView()
            let before = Item.decodings.value
            #expect(try await Item.all.records(.equal(to: 7), by: Item.byGroup, in: view).map(\.id) == Array(35..<40))
            #expect(try await Item.all.records(.equal(to: 7), by: Item.byTag, descending: true, in: view).count == 5)
            #expect(try await Item.all.records(KeyRange(from: 9), limit: 513, in: view).map(\.id) == Array(9..<522))
            #expect(try await Item.all.count(KeyRange(from: 1, before: 201), by: Item.byGroup, in: view) == 1_000)
            #expect(Item.decodings.value - before == 5 + 5 + 513)
        }
    }

    @Test("a client fetches a page of records in one request")
    func requests() async throws {
        try await Deployment.withStore(changing: { $0.clientPort = 0 }) { store in
            try await load(store)
            let port = try #require(store.clientPort)
            let view = try await ZooKeeperClient.connect("127.0.0.1:\(port)").openView()
            let before = try Self.receivedCount(port)
            #expect(try await Item.all.records(limit: 200, in: view).count == 200)
            #expect(try await Item.all.records(by: Item.byGroup, limit: 200, in: view).count == 200)
            // Each query also reads the catalog, and the second its entries. The rest allows for pings.
            #expect((5..<20).contains(try Self.receivedCount(port) - before))
        }
    }

    @Test("a page fails, and omits nothing, if the client may not read a record")
    func unreadableRecord() async throws {
        try await Deployment.mixed.run { client, store in
            try await load(store)
            _ = try await store.setACL(
                Item.all.path(of: Item(id: 502)), [AccessRule(.all, scheme: "x509", identity: "CN=a")], version: nil)
            let view = try await client.openView()
            await expectError(.notAuthorized, saying: "c502") {
                try await Item.all.records(KeyRange(from: 500), in: view)
            }
            await expectError(.notAuthorized, saying: "c502") {
                try await Item.all.records(.equal(to: 100), by: Item.byGroup, in: view)
            }
            #expect(try await Item.all.records(KeyRange(from: 500), limit: 2, in: view).count == 2)
        }
    }

    @Test("long reads let other tasks run", arguments: ["scan", "verify", "records", "walk", "children"])
    func yields(call: String) async throws {
        try await Deployment.withStore { store in
            try await load(store)
            let turns = Count()
            let seen = Mutex<Set<Int>>([])
            @Sendable func note() { _ = seen.withLock { $0.insert(turns.value) } }
            let executor = OneThread()
            let other = Task(executorPreference: executor) {
                while !Task.isCancelled {
                    turns.add()
                    await Task.yield()
                }
            }
            defer { other.cancel() }
            try await Task(executorPreference: executor) {
                switch call {
                case "scan": for try await _ in Item.all.scan(in: store) { note() }
                case "verify": _ = try await Item.all.verify(in: store) { _, _ in note() }
                case "walk": for try await _ in try store.openView().walk("/items") { note() }
                case "children": for try await _ in store.allChildren(of: Item.all.recordsPath) { note() }
                default:
                    note()
                    _ = try await Item.all.records(in: store.openView())
                    note()
                }
            }.value
            #expect(seen.withLock { $0.count } > 1)
        }
    }

    @Test("other threads see none or all of a transaction that commits in steps")
    func readsDuringCommit() async throws {
        try await Deployment.withStore { store in
            try await store.create("/large")
            let count = 20_000
            let writer = Task {
                try await store.transaction { for number in 0..<count { $0.create("/large/\(number)", []) } }
            }
            var readCount = 0
            while try store.get("/large").stat.childCount == 0 {
                let view = try store.openView()
                let names = try await view.childNames(of: "/large", limit: 1)
                let childCount = try await view.get("/large").stat.childCount
                try #require(childCount == (names.isEmpty ? 0 : count))
                view.close()
                readCount += 1
                await Task.yield()
            }
            _ = try await writer.value
            #expect(try store.get("/large").stat.childCount == count && readCount > 0)
        }
    }

    /// The requests that the client port has received, according to `srvr`.
    private static func receivedCount(_ port: Int) throws -> Int {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        let status = withUnsafeBytes(of: address) {
            connect(descriptor, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        try #require(status == 0 && write(descriptor, "srvr", 4) == 4)
        var bytes = [UInt8](repeating: 0, count: 4_096)
        _ = recv(descriptor, &bytes, 4_096, Int32(MSG_WAITALL))
        let text = String(decoding: bytes, as: UTF8.self)
        return try #require(text.firstMatch(of: /Received: (\d+)/).flatMap { Int($0.1) })
    }
}
