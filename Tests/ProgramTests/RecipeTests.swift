import Aviary
import TestSupport
import Testing

/// A critical section that records how many tasks were inside it at once.
actor CriticalSection {
    private(set) var workerCount = 0
    private(set) var mostWorkers = 0
    private(set) var numbers: [Int64] = []
    private(set) var shown: ZnodeLock.Holding?

    func show(_ holding: ZnodeLock.Holding) { shown = holding }

    func enter(_ number: Int64) {
        workerCount += 1
        mostWorkers = max(mostWorkers, workerCount)
        numbers.append(number)
    }

    func leave() { workerCount -= 1 }
}

/// Waits for real time to pass, without reacting to cancellation.
func pass(_ time: Duration) async {
    let end = ContinuousClock.now + time
    while ContinuousClock.now < end { await Task.yield() }
}

/// Tests the recipes on a standalone store and on a cluster.
@Suite("Recipes")
struct RecipeTests {
    /// Runs `body` with a standalone store, or with a cluster if `count` is more than 1.
    static func run(count: Int, _ body: (InProcessNetwork, [MetadataStore]) async throws -> Void) async throws {
        try await withScratchDirectory { scratch in
            let network = InProcessNetwork()
            let stores = try await withThrowingTaskGroup(of: (Int, MetadataStore).self) { group in
                for number in 1...count {
                    group.addTask {
                        let cluster = ClusterConfiguration(replica: number, of: count, in: network)
                        let store = try await MetadataStore.open(
                            "\(scratch)/\(number)", cluster: count > 1 ? cluster : nil)
                        return (number, store)
                    }
                }
                return try await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }.map(\.1)
            }
            try await body(network, stores)
            for store in stores { try? await store.close() }
        }
    }

    @Test("a lock is exclusive, and its fencing tokens increase", arguments: [1, 3])
    func lock(count: Int) async throws {
        try await Self.run(count: count) { _, stores in
            let section = CriticalSection()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<24 {
                    group.addTask {
                        let lock = ZnodeLock(stores[worker % count], "/deep/in/the/tree")
                        try await lock.withLock { holding in
                            await section.enter(holding.fencingToken)
                            await Task.yield()
                            await section.leave()
                        }
                    }
                }
                try await group.waitForAll()
            }
            let numbers = await section.numbers
            #expect(await section.mostWorkers == 1)
            #expect(numbers.count == 24 && numbers == numbers.sorted() && Set(numbers).count == 24)
            try await stores[0].sync()
            #expect(try await ZnodeLock(stores[0], "/deep/in/the/tree").holders().isEmpty)
        }
    }

    @Test("readers share a lock, and a writer holds it exclusively")
    func readers() async throws {
        try await Self.run(count: 1) { _, stores in
            let lock = ZnodeLock(stores[0], "/lock")
            let first = try await lock.acquire(shared: true, text: "first")
            let second = try await lock.acquire(shared: true, text: "second")
            #expect(try await lock.holders() == ["first", "second"])
            await #expect(throws: AviaryError.self) { try await lock.acquire(timeout: .milliseconds(50)) }
            while try await lock.holders().count > 2 { await Task.yield() }
            let writer = Task { try await lock.withLock { _ in try await lock.holders() } }
            while try await lock.holders().count < 3 { await Task.yield() }
            // A reader that arrives after a writer waits for it.
            let late = Task { try await lock.withSharedLock { _ in true } }
            while try await lock.holders().count < 4 { await Task.yield() }
            try await first.release()
            #expect(!first.isHeld && second.isHeld)
            try await second.release()
            #expect(try await writer.value == ["", ""])
            #expect(try await late.value)
        }
    }

    @Test("a partitioned holder sees that it lost the lock before another acquires it")
    func cutOff() async throws {
        try await Self.run(count: 3) { network, stores in
            let section = CriticalSection()
            let follower = try #require(await Self.follower(of: stores))
            let lock = ZnodeLock(stores[follower], "/lock", sessionTimeoutMilliseconds: 3_000)
            let work = Task {
                try await lock.withLock { holding in
                    await section.show(holding)
                    await untilCancelled()
                }
            }
            while await section.shown == nil { await Task.yield() }
            let lost = try #require(await section.shown)
            network.isolate(follower + 1)
            // The old holder's task may run late, but `isHeld` must already be false.
            try await ZnodeLock(stores[(follower + 1) % 3], "/lock").withLock { holding in
                #expect(!lost.isHeld && holding.fencingToken > lost.fencingToken)
            }
            do {
                try await work.value
                Issue.record("a lost lock was not noticed")
            } catch AviaryError.Code.sessionExpired {}
            network.rejoin(follower + 1)
        }
    }

    static func follower(of stores: [MetadataStore]) async throws -> Int? {
        for (index, store) in stores.enumerated() where try await store.status().cluster?.role == .follower {
            return index
        }
        return nil
    }

    @Test("an election has one leader at a time, with increasing terms", arguments: [1, 3])
    func election(count: Int) async throws {
        try await Self.run(count: count) { _, stores in
            let section = CriticalSection()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for candidate in 0..<5 {
                    group.addTask {
                        let election = LeaderElection(stores[candidate % count], "/leader", name: "\(candidate)")
                        try await election.run { term in
                            await section.enter(term)
                            let leader = try await election.leader()
                            #expect(leader == "\(candidate)")
                            await section.leave()
                        }
                    }
                }
                try await group.waitForAll()
            }
            let terms = await section.numbers
            #expect(await section.mostWorkers == 1 && terms.count == 5 && terms == terms.sorted())
        }
    }

    @Test("each contended update is applied once, with few retries", arguments: [1, 3])
    func counter(count: Int) async throws {
        try await Self.run(count: count) { _, stores in
            let calls = CriticalSection()
            try await stores[0].put("/visits", "0")
            for store in stores { try await store.sync() }
            try await withThrowingTaskGroup(of: Void.self) { group in
                for writer in 0..<20 {
                    group.addTask {
                        let counter = ZnodeCounter(stores[writer % count], "/counter/visits")
                        for _ in 0..<20 { try await counter.add() }
                        for _ in 0..<20 {
                            var tryCount: Int64 = 0
                            try await stores[writer % count].update("/visits") { data in
                                tryCount += 1
                                data = Array("\((Int(String(decoding: data, as: UTF8.self)) ?? 0) + 1)".utf8)
                            }
                            await calls.enter(tryCount)
                        }
                    }
                }
                try await group.waitForAll()
            }
            try await stores[0].sync()
            #expect(try await ZnodeCounter(stores[0], "/counter/visits").value() == 400)
            #expect(try stores[0].get("/visits").text == "400")
            let tries = await calls.numbers.reduce(0, +)
            #expect(count == 1 ? tries == 400 : tries < 1_600, "\(tries) tries")
        }
    }

    struct Oops: Error {}

    @Test("each job is completed once despite failures, in order of priority and age", arguments: [1, 3])
    func queue(count: Int) async throws {
        try await Self.run(count: count) { _, stores in
            let queue = ZnodeQueue(stores[0], "/jobs")
            try await queue.add([9], priority: 500)
            for number in 0..<40 { try await queue.add([UInt8(number)]) }
            try await queue.add([8], priority: 5)
            #expect(try await queue.withNext { $0.data } == [8])
            #expect(try await queue.withNext { $0.data } == [0])
            await #expect(throws: Oops.self) { try await queue.withNext { _ in throw Oops() } }
            let done = CriticalSection()
            let workers = (0..<6).map { worker in
                Task {
                    let jobs = ZnodeQueue(stores[worker % count], "/jobs")
                    while true {
                        do {
                            try await jobs.withNext { job in
                                if job.fencingToken % 5 == 0 { throw Oops() }
                                await done.enter(Int64(job.data[0]))
                            }
                        } catch is Oops {}
                    }
                }
            }
            while try await queue.count() > 0 { await Task.yield() }
            for worker in workers {
                worker.cancel()
                let end = await worker.result
                #expect(throws: AviaryError.self) { try end.get() }
            }
            try await stores[0].sync()
            let finished = await done.numbers.sorted()
            #expect(finished == (Array(1..<40) + [9]).sorted())
            #expect(try await queue.count() == 0)
        }
    }

    @Test(
        "a job that outlasts its deadline is still released if it throws, and completed if it returns")
    func lateJob() async throws {
        try await Self.run(count: 1) { _, stores in
            let queue = ZnodeQueue(stores[0], "/jobs")
            try await queue.add([1])
            await #expect(throws: Oops.self) {
                try await Self.onceThereIsTime {
                    try await queue.withNext { _ in
                        await pass(.milliseconds(1_100))
                        throw Oops()
                    }
                }
            }
            try await Self.onceThereIsTime { try await queue.withNext { _ in await pass(.milliseconds(1_100)) } }
            #expect(try await queue.count() == 0)
        }
    }

    /// Runs `body` with a one-second deadline, and retries if a busy machine uses it all up before the job starts.
    private static func onceThereIsTime(_ body: @Sendable () async throws -> Void) async throws {
        while true {
            do {
                return try await MetadataStore.withTimeout(.seconds(1)) { try await body() }
            } catch {
                guard AviaryError.Code.timedOut ~= error else { throw error }
            }
        }
    }

    @Test(
        """
        releasing a lock inside its closure is not a loss, and a deadline does not limit tasks that outlive its \
        closure
        """)
    func ownEnds() async throws {
        try await Self.run(count: 1) { _, stores in
            let left = await MetadataStore.withTimeout(.milliseconds(20)) {
                Task {
                    await pass(.milliseconds(40))
                    try await stores[0].create("/left")
                }
            }
            _ = try await left.value
            let value = try await ZnodeLock(stores[0], "/lock").withLock { holding in
                try await holding.release()
                await Task.yield()
                return Task.isCancelled ? 0 : 7
            }
            #expect(value == 7)
        }
    }

    @Test("a partitioned waiter queues for the lock again when it reconnects")
    func waitingCutOff() async throws {
        try await Self.run(count: 3) { network, stores in
            let follower = try #require(await Self.follower(of: stores))
            let other = stores[(follower + 1) % 3]
            let held = try await ZnodeLock(other, "/lock").acquire()
            let lock = ZnodeLock(stores[follower], "/lock", sessionTimeoutMilliseconds: 3_000)
            let waiting = Task { try await lock.withLock { _ in true } }
            while try await ZnodeLock(other, "/lock").holders().count < 2 { await Task.yield() }
            network.isolate(follower + 1)
            while try await ZnodeLock(other, "/lock").holders().count > 1 { await Task.yield() }
            network.rejoin(follower + 1)
            while try await ZnodeLock(other, "/lock").holders().count < 2 { await Task.yield() }
            try await held.release()
            #expect(try await waiting.value)
        }
    }

    @Test("a barrier blocks all waiters until it is lifted")
    func barrier() async throws {
        try await Self.run(count: 1) { _, stores in
            let barrier = ZnodeBarrier(stores[0], "/barriers/start")
            try await barrier.wait()
            try await barrier.raise()
            try await barrier.raise()
            let waiting = (0..<5).map { _ in Task { try await barrier.wait() } }
            await #expect(throws: AviaryError.self) {
                try await MetadataStore.withTimeout(.milliseconds(50)) { try await barrier.wait() }
            }
            try await barrier.lift()
            for task in waiting { try await task.value }
            try await barrier.lift()
        }
    }

    struct Settings: Codable, Equatable {
        var limit = 5
        var names = ["a"]
    }

    @Test("the convenience calls for text, JSON, subtrees and paging work")
    func conveniences() async throws {
        try await Self.run(count: 1) { _, stores in
            let store = stores[0]
            try await store.create("/a/b/c", "text", withParents: true)
            #expect(try store.get("/a/b/c").text == "text" && store.get("/a").data == [])
            #expect(try await !store.createIfMissing("/a/b"))
            try await store.put("/a/b/c", "other")
            try await store.put("/settings/web", json: Settings())
            let changed = try await store.update("/settings/web", json: Settings.self) { $0.limit += 1 }
            #expect(changed.limit == 6)
            #expect(try await store.get("/settings/web", json: Settings.self) == changed)
            await #expect(throws: Oops.self) { try await store.update("/a") { _ in throw Oops() } }
            for part in 0..<3 {
                try await store.transaction { transaction in
                    for number in 0..<900 { transaction.create("/a/b/\(part)-\(number)") }
                }
            }
            var names: [String] = []
            for try await child in store.allChildren(of: "/a/b") { names.append(child.name) }
            #expect(names.count == 2_701 && names == names.sorted())
            #expect(try await store.get("/a", .linearizable).stat.childCount == 1)
            #expect(try await store.deleteTree("/a") == 2_703)
            #expect(try await store.exists("/a", .linearizable) == nil)
            #expect(try await store.deleteTree("/a") == 0)
            do {
                _ = try store.get("/a")
            } catch AviaryError.Code.noNode {}
        }
    }
}
