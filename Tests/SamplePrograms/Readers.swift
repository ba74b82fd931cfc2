import Aviary
import Dispatch
import Logging
import Synchronization

/// Threads and tasks read a replica while it takes checkpoints, merges them, installs a snapshot and closes. Each commit is one
/// *generation*, so a reader knows what it must see.
final class Readers: Sendable {
    private static let queueLength = 40
    private static let rowCount = 300
    /// Enough for a commit that pauses for readers.
    private static let wideCount = 16_400

    private let journal: Journal
    private let store: MetadataStore
    /// The last generation whose commit has returned.
    private let committed = Atomic(0)
    private let readCount = Atomic(0)

    private init(_ store: MetadataStore, journal: Journal) {
        self.store = store
        self.journal = journal
    }

    static func run(in directory: String, generationCount: Int, journal: Journal) async throws {
        let stores = try await openReplicas(in: directory)
        let leader = try await stores[0].status().cluster?.leader ?? 1
        let readers = Readers(stores[leader % 3], journal: journal)
        try await readers.queryRecords()
        try await readers.run(generationCount: generationCount)
        for store in stores where store !== readers.store { try await store.close() }
    }

    private static func openReplicas(in directory: String) async throws -> [MetadataStore] {
        let network = InProcessNetwork()
        var options = StoreOptions()
        options.checkpointByteCount = 262_144
        options.logger = Logger(label: "readers", factory: StreamLogHandler.standardError(label:))
        return try await withThrowingTaskGroup(of: (Int, MetadataStore).self) { [options] group in
            for number in 1...3 {
                var cluster = ClusterConfiguration(replica: number, of: 3, in: network)
                cluster.sessionTimeoutMilliseconds = 120_000
                group.addTask { [cluster] in
                    (number, try await MetadataStore.open("\(directory)/\(number)", cluster: cluster, options: options))
                }
            }
            return try await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    private func run(generationCount: Int) async throws {
        try await createTree()
        let threads = (0..<3).map { _ in Task { await onThread { try self.readDirectly() } } }
        let tasks = (0..<2).map { _ in Task { await repeatUntilClosed { try await self.readView() } } }
        for generation in 1...generationCount {
            try await commit(generation)
            committed.store(generation, ordering: .releasing)
            if generation == generationCount / 2 {
                store.reportCorruption("the test asks for a snapshot", replacementCount: 0)
            }
        }
        let status = try await store.status()
        try await store.close()
        for reader in threads + tasks { await reader.value }
        journal.write("read \(readCount.load(ordering: .relaxed)) \(status.checkpointCount)")
    }

    // MARK: Writes

    private static func name(_ number: Int) -> String { String(1_000_000 + number) }

    /// Every tenth row is stored outside its page.
    private static func value(_ generation: Int, row: Int = 1) -> [UInt8] {
        Array(name(generation).utf8) + repeatElement(UInt8(ascii: " "), count: row.isMultiple(of: 10) ? 20_000 : 500)
    }

    private static func generation(of data: [UInt8]?) -> Int {
        (Int(String(decoding: data?.prefix(7) ?? [], as: UTF8.self)) ?? 0) - 1_000_000
    }

    private func createTree() async throws {
        try await store.transaction { multi in
            for path in ["/a", "/a/b", "/a/b/c", "/queue", "/rows", "/wide"] { multi.create(path, Self.value(0)) }
            for number in 1 - Self.queueLength...0 { multi.create("/queue/" + Self.name(Self.queueLength + number)) }
            for row in 0..<Self.rowCount { multi.create("/rows/" + Self.name(row), Self.value(0, row: row)) }
            for row in 0..<Self.wideCount { multi.create("/wide/" + Self.name(row), Array(Self.name(0).utf8)) }
        }
    }

    private func commit(_ generation: Int) async throws {
        try await store.transaction { multi in
            for path in ["/a/b/c", "/a/b", "/a"] { multi.delete(path) }
            multi.delete("/queue/" + Self.name(generation))
            for row in 0..<Self.wideCount where generation % 50 == 10 {
                multi.set("/wide/" + Self.name(row), Array(Self.name(generation).utf8))
            }
            for path in ["/a", "/a/b", "/a/b/c"] { multi.create(path, Self.value(generation)) }
            multi.create("/queue/" + Self.name(Self.queueLength + generation))
            for row in stride(from: generation % 10, to: Self.rowCount, by: 10) {
                multi.set("/rows/" + Self.name(row), Self.value(generation, row: row))
            }
        }
    }

    // MARK: Reads

    private func expect(_ isRight: Bool, _ subject: @autoclosure () -> String) {
        if !isRight { journal.write("failed readers \(subject())") }
    }

    private func readDirectly() throws {
        let least = committed.load(ordering: .acquiring)
        let generation = Self.generation(of: try store.get("/a/b/c").data)
        expect(generation >= least, "read generation \(generation) after \(least)")
        let queue = try store.children(of: "/queue").names
        let first = (Int(queue.first ?? "") ?? 0) - 1_000_000
        expect(first > generation && queue == (first..<first + Self.queueLength).map(Self.name), "queue \(queue)")
        let early = Self.generation(of: try store.get("/wide/" + Self.name(0)).data)
        let late = Self.generation(of: try store.get("/wide/" + Self.name(Self.wideCount - 1)).data)
        expect(late >= early, "saw half of the large commit \(early)")
    }

    private func readView() async throws {
        try await store.read { view in
            let generation = Self.generation(of: try await view.get("/a/b/c").data)
            await Task.yield()
            let last = try await view.childNames(of: "/queue", limit: 1, descending: true)
            expect(last == [Self.name(Self.queueLength + generation)], "queue end \(last) in \(generation)")
            let rows = try await view.children(of: "/rows").map(\.znode.data)
            let expected = (0..<Self.rowCount).map {
                Self.value(max(generation - (generation + 10 - $0 % 10) % 10, 0), row: $0)
            }
            expect(rows == expected, "rows of generation \(generation)")
            let wide = try await view.childValues(of: "/wide", after: Self.name(generation * 97 % 16_000), limit: 100)
            let written = generation < 10 ? 0 : generation - (generation - 10) % 50
            expect(
                wide.map { Self.generation(of: $0.data) } == Array(repeating: written, count: 100), "wide \(generation)"
            )
            expect(Self.generation(of: try await view.get("/a/b/c").data) == generation, "/a/b/c has changed")
        }
    }

    private struct Item: Codable, Equatable {
        var id: Int
        var group: Int
    }

    private final class Witness: Sendable {}

    /// Parallel queries must neither free their collection nor leak it, also when they are optimized.
    private func queryRecords() async throws {
        weak var remaining: Witness?
        try await queryRecords { remaining = $0 }
        expect(remaining == nil, "the queries have leaked their collection")
    }

    private func queryRecords(_ observe: (Witness) -> Void) async throws {
        let witness = Witness()
        observe(witness)
        let byGroup = RecordIndex("group", key: \Item.group)
        let items = RecordCollection("/items") { (item: Item) in withExtendedLifetime(witness) { item.id } }.indexed(
            by: byGroup)
        let all = (0..<60).map { Item(id: $0, group: $0 / 3) }
        try await items.insert(contentsOf: all, into: store)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<200 {
                group.addTask { [self] in
                    var scanned: [Item] = []
                    for try await (item, _) in items.scan(by: byGroup, in: store) { scanned.append(item) }
                    expect(scanned == all, "scanned \(scanned)")
                }
            }
            try await group.waitForAll()
        }
        let found = try await store.read { try await items.records(by: byGroup, in: $0) + items.records(in: $0) }
        expect(found == all + all, "found \(found)")
    }

    /// Returns whether the store is still open.
    private func tolerates(_ error: any Error) -> Bool {
        let code = (error as? AviaryError)?.code
        expect(code == .closed || code == .viewExpired, "\(error)")
        return code == .viewExpired
    }

    private func repeatUntilClosed(_ read: () async throws -> Void) async {
        while true {
            do { try await read() } catch { guard tolerates(error) else { return } }
            readCount.add(1, ordering: .relaxed)
        }
    }

    private func onThread(repeating read: @escaping @Sendable () throws -> Void) async {
        await withCheckedContinuation { done in
            DispatchQueue(label: "reader").async { [self] in
                do {
                    while true {
                        try read()
                        readCount.add(1, ordering: .relaxed)
                    }
                } catch {
                    expect((error as? AviaryError)?.code == .closed, "\(error)")
                }
                done.resume()
            }
        }
    }
}
