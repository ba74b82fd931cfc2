import AviaryClient
import TestSupport
import Testing

@testable import Aviary

@Suite("Read-write transactions", .serialized, .timeLimit(.minutes(5)))
struct WriteTransactionTests {
    private struct Abort: Error {}

    @Test("a transaction sees its own writes, and an error discards them", arguments: Deployment.allCases)
    func ownWrites(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await store.put("/q/old", "0")
            let path = try await store.write { transaction in
                try await transaction.put("/q/deep/er", json: [7])
                let path = try await transaction.create("/q/n-", "1", mode: .ephemeralSequential)
                try await transaction.delete("/q/old")
                #expect(try await transaction.get("/q/deep/er").decoded([Int].self) == [7])
                #expect(try await transaction.childNames(of: "/q", descending: true) == ["n-0000000002", "deep"])
                await expectError(.noChildrenForEphemerals) { try await transaction.create(path + "/x") }
                await expectError(.notEmpty) { try await transaction.delete("/q") }
                await expectError(.nodeExists) { try await transaction.create("/q/deep") }
                await expectError(.noNode) { try await transaction.set("/q/old", "1") }
                await expectError(.badArguments) { try await transaction.create("q") }
                await expectError(.badArguments) { try await store.write { _ in } }
                try await transaction.create("/q/ttl", mode: .ttl(milliseconds: 600_000))
                return path
            }
            await #expect(throws: Abort.self) {
                try await store.write { transaction in
                    try await transaction.delete(path)
                    throw Abort()
                }
            }
            await expectError(.invalidAccess) { try await store.write { try await $0.create("/q/x", access: []) } }
            await expectError(.tooLarge) {
                try await store.write { try? await $0.create("/q/x", [UInt8](repeating: 0, count: 2 << 20)) }
            }
            #expect(try await store.childNames(of: "/q", limit: 9) == ["deep", "n-0000000002", "ttl"])
            #expect(try await store.get(path).stat.ephemeralOwner != 0)
        }
    }

    @Test("every kind of read conflicts with a change before the commit", arguments: Deployment.allCases)
    func conflicts(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            func attempts(
                reading read: @Sendable (WriteTransaction) async throws -> any Sendable,
                _ change: @escaping @Sendable (inout Transaction) -> Void
            ) async throws -> Int {
                var count = 0
                try await store.write { transaction in
                    _ = try await read(transaction)
                    count += 1
                    if count == 1 { try await elsewhere { try await other.transaction(change) } }
                    try await transaction.put("/result", [])
                }
                return count
            }
            #expect(try await attempts(reading: { try await $0.exists("/a") }, { $0.create("/a") }) == 2)
            #expect(try await attempts(reading: { try await $0.childNames(of: "/a") }, { $0.create("/a/b") }) == 2)
            #expect(try await attempts(reading: { try await $0.get("/a") }, { $0.create("/a/c") }) == 1)
            // A recreated znode has the same version. The second round reads a large value.
            for byte: UInt8 in 1...2 {
                let count = try await attempts(reading: { try await $0.get("/a/b") }) { transaction in
                    transaction.delete("/a/b")
                    transaction.create("/a/b", Array(repeating: byte, count: 500))
                }
                #expect(count == 2)
            }
        }
    }

    @Test(
        "a size error that follows from an outdated read does not escape", arguments: [Deployment.replicated, .remote])
    func outdatedSize(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.put("/size", "3000000")
            try await store.write { transaction in
                let count = try await transaction.get("/size").decoded(Int.self)
                if count > 1 { try await other.put("/size", "1") }
                try await transaction.create("/data", [UInt8](repeating: 0, count: count))
            }
            #expect(try await store.get("/data").data == [0])
        }
    }

    /// Increments `/n`, and returns the value that was read.
    private static func increment(_ transaction: WriteTransaction) async throws -> Int {
        let value = try await transaction.get("/n").decoded(Int.self)
        try await transaction.set("/n", "\(value + 1)")
        return value
    }

    @Test("concurrent increments are serial, even after predecessors that fail", arguments: Deployment.allCases)
    func increments(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.put("/n", "0")
            let seen = try await withThrowingTaskGroup(of: [Int].self) { group in
                for task in 0..<8 {
                    let writer = task.isMultiple(of: 2) ? store : other
                    group.addTask {
                        var seen: [Int] = []
                        for _ in 0..<15 {
                            seen.append(try await writer.write { try await Self.increment($0) })
                            guard task == 0 else { continue }
                            await expectError(.invalidAccess) {
                                try await writer.write { transaction in
                                    // Successors that read this value throw a decoding error, which must not escape.
                                    try await transaction.set("/n", "never committed")
                                    try await transaction.create("/invalid", access: [])
                                }
                            }
                        }
                        return seen
                    }
                }
                return try await group.reduce([], +)
            }
            #expect(seen.sorted() == Array(0..<120))
        }
    }

    @Test("contended transactions of one store never retry, and are durable")
    func pipelining() async throws {
        try await withScratchDirectory { directory in
            let (store, attempts) = (try await MetadataStore.open(directory), Count())
            try await store.put("/n", "0")
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<32 {
                    group.addTask {
                        for _ in 0..<20 {
                            try await store.write(.patient) { transaction in
                                attempts.add()
                                return try await Self.increment(transaction)
                            }
                        }
                    }
                }
            }
            #expect(attempts.value == 640)
            try await store.close()
            let reopened = try await MetadataStore.open(directory)
            #expect(try reopened.get("/n").text == "640")
            try await reopened.close()
        }
    }

    @Test(
        "busy writers cannot starve a transaction",
        arguments: [
            (Deployment.standalone, false), (.standalone, true), (.replicated, false), (.replicated, true),
            (.remote, false), (.remote, true), (.mixed, false), (.mixed, true),
        ])
    func starvation(deployment: Deployment, areTransactions: Bool) async throws {
        try await deployment.run { store, other in
            try await store.put("/n", "0")
            let (stops, writes) = (Count(), Count())
            try await withThrowingDiscardingTaskGroup { group in
                defer { stops.add() }
                for _ in 0..<8 {
                    group.addTask {
                        while stops.value == 0 {
                            writes.add()
                            if areTransactions {
                                try await other.write { try await Self.increment($0) }
                            } else {
                                try await other.set("/n", "\(writes.value)")
                            }
                        }
                    }
                }
                for _ in 0..<3 {
                    var attemptCount = 0
                    try await store.write { transaction in
                        attemptCount += 1
                        _ = try await Self.increment(transaction)
                        // Each sync lets the other writers commit.
                        for _ in 0..<10 { try await store.sync() }
                    }
                    #expect(attemptCount <= 12)
                }
            }
            // The chroot of the remote deployment hides the tickets.
            while deployment != .remote, try await store.childNames(of: "/zookeeper", limit: 9) != ["config", "quota"] {
                try await store.sync()
            }
        }
    }

    @Test("a client's stream of creates cannot starve an embedded transaction that lists their parent")
    func starvationByClient() async throws {
        try await Deployment.mixed.run { client, store in
            try await store.create("/queue")
            let stops = Count()
            let port = try #require((store as? MetadataStore)?.clientPort)
            let other = try await ZooKeeperClient.connect("127.0.0.1:\(port)")
            try await withThrowingDiscardingTaskGroup { group in
                defer { stops.add() }
                group.addTask {
                    while stops.value == 0 { try await client.create("/queue/job-", mode: .persistentSequential) }
                }
                var attemptCount = 0
                try await store.write { transaction in
                    attemptCount += 1
                    let last = try await transaction.childNames(of: "/queue", limit: 1, descending: true)
                    try await transaction.put("/last", last.joined())
                    // Each round trip lets the client commit.
                    for _ in 0..<10 { try await other.sync() }
                }
                #expect(attemptCount <= 12)
            }
        }
    }

    @Test("a client's ticket delays no write and no transaction on other znodes", arguments: [false, true])
    func unrelatedTicket(isRemote: Bool) async throws {
        try await Deployment.mixed.run { client, store in
            let address = "127.0.0.1:\(try #require((store as? MetadataStore)?.clientPort))"
            let held = try await ZooKeeperClient.connect(address)
            let writer: Deployment.Store = isRemote ? try await ZooKeeperClient.connect(address) : store
            for path in ["/claimed", "/n"] { try await store.put(path, "0") }
            // The write to the claimed znode shows whether the ticket still holds. On a slow machine it may not.
            for _ in 0..<10 {
                try await client.create("/zookeeper/priority-1", Array("/claimed\n".utf8), mode: .ephemeral)
                async let claimed = held.set("/claimed", "1")
                try await writer.set("/n", "0")
                try await writer.write { try await Self.increment($0) }
                let wasHeld = try await client.get("/claimed").data == Array("0".utf8)
                try await client.delete("/zookeeper/priority-1")
                _ = try await claimed
                if wasHeld { return }
                try await client.set("/claimed", "0")
            }
            Issue.record("the unrelated writes always waited for the end of the ticket")
        }
    }

    @Test("a priority ticket that is never released stops delaying writers")
    func abandonedTicket() async throws {
        try await Deployment.replicated.run { store, other in
            try await other.create("/zookeeper/priority-1", mode: .ephemeral)
            for _ in 0..<2 { try await store.sync() }
            #expect(try await store.create("/after").path == "/after")
        }
    }

    @Test("a transaction that times out while it waits for its turn writes nothing")
    @MainActor
    func timeout() async throws {
        let store = try await MetadataStore.inMemory()
        try await store.write(.patient) { transaction in
            MainActor.assertIsolated()
            await Task.detached {
                await expectError(.timedOut) {
                    try await MetadataStore.withTimeout(.milliseconds(10)) {
                        try await store.write { try await $0.create("/late") }
                    }
                }
            }.value
            try await transaction.create("/first")
        }
        #expect(try await store.write { try await $0.childNames(of: "/") } == ["first", "zookeeper"])
        try await store.close()
    }

    @Test("transactions that fit one at a time also commit when they overlap")
    func largeOverlappingCommits() async throws {
        try await Deployment.withStore { store in
            let paths = (0..<10).map { "/\($0)" }
            for path in paths { try await store.create(path, [UInt8](repeating: 0, count: 1_000_000)) }
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<4 {
                    group.addTask {
                        try await store.write { transaction in
                            for path in paths {
                                var data = try await transaction.get(path).data
                                data?[0] += 1
                                try await transaction.set(path, data)
                            }
                        }
                    }
                }
            }
            #expect(try paths.allSatisfy { try store.get($0).data?[0] == 4 })
        }
    }

    @Test("a commit that is too large only because of an outdated read is retried")
    func outdatedSize() async throws {
        try await Deployment.remote.run { store, other in
            try await store.create("/size", "600000")
            try await store.write { transaction in
                let byteCount = Int(try await transaction.get("/size").text ?? "") ?? 0
                if byteCount > 1 { try await other.set("/size", "1") }
                for path in ["/a", "/b"] { try await transaction.create(path, [UInt8](repeating: 0, count: byteCount)) }
            }
            #expect(try await store.get("/b").data == [0])
            await expectError(.tooLarge) {
                try await store.write { transaction in
                    for path in ["/a", "/b"] { try await transaction.set(path, [UInt8](repeating: 0, count: 600_000)) }
                }
            }
        }
    }

    @Test("a sync waits for a write that was queued before it")
    func syncAfterQueuedWrite() async throws {
        try await Deployment.withStore { store in
            let (hasBegun, isReleased) = (Count(), Count())
            _ = store.driver.perform { _, _ in
                hasBegun.add()
                while isReleased.value == 0 {}
            }
            while hasBegun.value == 0 { await Task.yield() }
            async let write: Void = store.write { _ = try await $0.create("/queued") }
            // A later transaction sees the write once it is queued.
            while await !Self.isPredicted("/queued", in: store) { await Task.yield() }
            let isApplied = await withCheckedContinuation { done in
                _ = store.driver.perform { engine, gateway in
                    gateway.barrier(on: engine, mayUseLease: false) { _ in
                        done.resume(returning: (try? store.get("/queued")) != nil)
                    }
                }
                isReleased.add()
            }
            #expect(isApplied)
            try await write
        }
    }

    /// Returns without waiting for the transaction that reads the path.
    private static func isPredicted(_ path: String, in store: MetadataStore) async -> Bool {
        let (results, sink) = AsyncStream.makeStream(of: Bool.self)
        Task { try await store.write { _ = sink.yield(try await $0.exists(path)) } }
        return await results.first { _ in true } ?? false
    }

    @Test("a transaction creates a missing chroot")
    func missingChroot() async throws {
        try await Deployment.withStore(changing: { $0.clientPort = 0 }) { store in
            let client = try await ZooKeeperClient.connect("127.0.0.1:\(try #require(store.clientPort))/app")
            try await client.write { try await $0.put("/a", "x") }
            #expect(try store.get("/app/a").text == "x")
        }
    }
}
