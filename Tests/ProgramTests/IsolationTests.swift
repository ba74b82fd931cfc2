import Aviary
import TestSupport
import Testing

/// Uses the whole API from various isolation contexts. Most of the test is that it compiles.
@Suite("From actors and tasks")
struct IsolationTests {
    /// A typical app model.
    @MainActor
    final class Model {
        var titles: [String] = ["a", "b"]
        var seen = 0

        func run(_ store: MetadataStore) async throws {
            try await store.create("/model", Array(titles[0].utf8))
            try await store.transaction { transaction in
                for title in titles { transaction.create("/model/\(title)") }
                seen += 1
            }
            let session = try await store.openSession()
            try await session.transaction { $0.create("/model/\(titles[0])/mine", mode: .ephemeral) }
            try await session.close()
            seen += try store.children(of: "/model").children.count
            let events = try await store.watch("/model", .node)
            try await store.set("/model", Array(titles[1].utf8))
            for try await event in events {
                seen += event.path.count
                break
            }
            _ = try await store.status()
            try await store.sync()
        }
    }

    actor Counter {
        let store: MetadataStore
        var count = 0

        init(_ store: MetadataStore) { self.store = store }

        func step() async throws {
            // Other steps change the count while this one is suspended.
            var path = ""
            let outcomes = try await store.transaction { transaction in
                path = "/counter-\(count)"
                transaction.create(path)
                count += 1
            }
            guard case .created = outcomes[0] else { return }
            try await store.set(path, [UInt8(count)])
        }
    }

    /// Uses recipes and backups from the main actor.
    @MainActor
    final class Office {
        struct Plan: Codable, Sendable { var name: String }

        let directory: String
        var notes: [String] = []

        init(_ directory: String) { self.directory = directory }

        func recipes(_ store: some CoordinationStore) async throws {
            try await ZnodeLock(store, "/lock").withLock { holding in await self.note("lock \(holding.isHeld)") }
            try await ZnodeLock(store, "/lock").withSharedLock { _ in await self.note("shared") }
            let election = LeaderElection(store, "/leader", name: "office")
            let term = Task { try await election.run { _ in try await self.lead() } }
            await #expect(throws: CancellationError.self) { try await term.value }
            let queue = ZnodeQueue(store, "/queue")
            try await queue.add(Array("job".utf8))
            try await queue.withNext { job in await self.note(String(decoding: job.data, as: UTF8.self)) }
            try await ZnodeCounter(store, "/counter").add(notes.count)
            let barrier = ZnodeBarrier(store, "/barrier")
            try await barrier.raise()
            try await barrier.lift()
            try await barrier.wait()
            try await store.put("/plan", json: Plan(name: notes[0]))
            try await store.update("/plan", json: Plan.self) { plan in
                notes.append(plan.name)
                plan.name = "later"
            }
            try await store.deleteTree("/queue")
        }

        func copies(_ store: MetadataStore) async throws {
            for try await child in store.allChildren(of: "/") { notes.append(child.name) }
            let info = try await store.snapshot(to: "\(directory)/copy.snapshot")
            try await MetadataStore.restore("\(directory)/copy.snapshot", to: "\(directory)/restored")
            let restored = try await MetadataStore.open("\(directory)/restored")
            notes.append("\(info.byteCount > 0)")
            try await MetadataStore.withTimeout(.seconds(10)) {
                notes.append(try restored.get("/counter").text ?? "")
                try await restored.close()
            }
        }

        private func note(_ text: String) { notes.append(text) }

        private func lead() throws {
            notes.append("leads")
            throw CancellationError()
        }
    }

    /// Replicas of a cluster that an actor owns.
    actor Replicas {
        private(set) var stores: [MetadataStore] = []

        func open(in directory: String) async throws {
            let network = InProcessNetwork()
            async let first = MetadataStore.open("\(directory)/1", cluster: .init(replica: 1, of: 2, in: network))
            async let second = MetadataStore.open("\(directory)/2", cluster: .init(replica: 2, of: 2, in: network))
            stores = try await [first, second]
        }

        func count() async throws -> Int {
            for store in stores { try await ZnodeCounter(store, "/count").add() }
            return try await ZnodeLock(stores[0], "/lock").withLock { [stores] _ in
                try await stores[1].get("/count", .linearizable).text.flatMap { Int($0) } ?? 0
            }
        }

        func close() async throws { for store in stores { try await store.close() } }
    }

    @Test("recipes, backups and clusters work from the main actor and from other actors")
    func recipes() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open("\(directory)/store")
            let office = await Office(directory)
            try await office.recipes(store)
            try await office.copies(store)
            try await shortCalls(store)
            try await store.close()
            let notes = await office.notes
            #expect(
                notes == [
                    "lock true", "shared", "leads", "job", "lock true", "counter", "leader", "lock", "plan",
                    "zookeeper",
                    "true", "4",
                ])
            let replicas = Replicas()
            try await replicas.open(in: directory)
            #expect(try await replicas.count() == 2)
            try await replicas.close()
        }
    }

    /// Uses the convenience overloads through the protocol.
    private func shortCalls(_ store: some CoordinationStore) async throws {
        try await store.create("/short")
        try await store.set("/short", [1])
        try await store.transaction { $0.create("/short/a") }
        #expect(try await store.childNames(of: "/short", limit: 5, .linearizable) == ["a"])
        let session = try await store.openSession()
        let stat = try await session.create("/short/mine").stat
        #expect(stat.ephemeralOwner != 0)
        try await session.close()
        try await store.delete("/short/a")
        try await store.delete("/short")
        try await MetadataStore.withTimeout(.seconds(Int64.max)) { try await store.sync() }
    }

    final class Service: Sendable {
        let store: MetadataStore
        let session: Session

        init(_ store: MetadataStore) async throws {
            self.store = store
            session = try await store.openSession()
        }

        func announce() async throws { try await session.create("/service") }
    }

    @Test("the main actor, an actor, a task group and a class share a store")
    func everywhere() async throws {
        try await withScratchDirectory { directory in
            let store = try await MetadataStore.open(directory)
            let model = Model()
            try await model.run(store)
            #expect(await model.seen == 1 + 2 + 6)
            let counter = Counter(store)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<4 { group.addTask { try await counter.step() } }
                try await group.waitForAll()
            }
            #expect(await counter.count == 4)
            let service = try await Service(store)
            try await service.announce()
            #expect(try store.exists("/service")?.ephemeralOwner == service.session.id)
            try await store.close()
        }
    }
}
