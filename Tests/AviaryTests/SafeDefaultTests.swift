import Aviary
import Foundation
import TestSupport
import Testing

@Suite("The obvious program is the safe one", .serialized, .timeLimit(.minutes(5)))
struct SafeDefaultTests {
    /// Runs a closure in a task of its own, which the closure may cancel.
    private func inTask(_ body: @escaping @Sendable () async throws -> Void) async throws {
        try await Task(operation: body).value
    }

    private func cancelTask() { withUnsafeCurrentTask { $0?.cancel() } }

    @Test("a cancelled task writes only in withCleanup", arguments: Deployment.allCases)
    func cancellation(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await inTask {
                await expectError(.cancelled) {
                    try await store.write { transaction in
                        try await transaction.create("/half")
                        cancelTask()
                    }
                }
                await expectError(.cancelled) { try await store.create("/plain") }
                await expectError(.cancelled) { try await store.transaction { $0.create("/multi") } }
                try await MetadataStore.withTimeout(.zero) {
                    _ = try await MetadataStore.withCleanup { try await store.create("/cleanup") }
                }
            }
            #expect(try await store.childNames(of: "/", limit: .max).filter { $0 != "zookeeper" } == ["cleanup"])
        }
    }

    @Test(
        "a cancelled worker keeps its job, and releases its lock and its registration", arguments: Deployment.allCases)
    func cancelledWorker(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            let queue = ZnodeQueue(store, "/jobs")
            try await queue.add([1])
            let (begun, begin) = AsyncStream.makeStream(of: Void.self)
            let worker = Task {
                try await store.withRegistration("/worker") {
                    try await ZnodeLock(store, "/lock").withLock { _ in
                        try await queue.withNext { _ in
                            begin.finish()
                            for await _ in AsyncStream(Void.self, { _ in }) {}
                        }
                    }
                }
            }
            for await _ in begun {}
            worker.cancel()
            await expectError(.cancelled) { try await worker.value }
            #expect(try await queue.withNext { $0.data } == [1])
            #expect(try await store.exists("/worker", .linearizable) == nil)
            #expect(try await ZnodeLock(store, "/lock").holders() == [])
        }
    }

    @Test("every enclosing lock fences the writes of a closure and its tasks", arguments: Deployment.allCases)
    func fences(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            let numbers = RecordCollection("/numbers") { (number: Int) in number }
            try await ZnodeLock(store, "/outer").withLock { _ in
                try await ZnodeLock(store, "/inner").withLock { _ in
                    #expect(try await store.create("/n-", "a", mode: .persistentSequential).stat.dataByteCount == 1)
                    try await store.put("/report", "first")
                    #expect(try await store.set("/report", "held").version == 1)
                    #expect(try await store.setACL("/report", [.open]).aclVersion == 1)
                    await expectError(.badVersion, saying: "/report") { try await store.delete("/report", version: 0) }
                    try await numbers.insert(1, into: store)
                    // The holder does not notice this.
                    try await elsewhere { try await other.deleteTree("/outer") }
                    await expectError(.sessionExpired, saying: "/outer") { try await store.set("/report", "late") }
                    await expectError(.sessionExpired) { try await inTask { try await store.create("/late") } }
                    await expectError(.sessionExpired) { try await store.delete("/report") }
                    await expectError(.sessionExpired) { try await store.setACL("/report", [.open]) }
                    await expectError(.sessionExpired) { try await store.transaction { $0.set("/report", []) } }
                    await expectError(.sessionExpired) { try await store.write { try await $0.set("/report", "late") } }
                    await expectError(.sessionExpired) { try await numbers.insert(2, into: store) }
                    #expect(try await ZnodeLock(store, "/third").acquire().isHeld)
                }
            }
            #expect(try await store.get("/report", .linearizable).text == "held")
        }
    }

    @Test("a task that outlives a normal release, or that uses another store, is not fenced")
    func unfenced() async throws {
        try await Deployment.withStore { store in
            let other = try await MetadataStore.inMemory()
            let (released, release) = AsyncStream.makeStream(of: Void.self)
            let later = try await ZnodeLock(store, "/lock").withLock { _ in
                try await other.create("/elsewhere")
                return Task {
                    for await _ in released {}
                    return try await store.create("/later").path
                }
            }
            release.finish()
            #expect(try await later.value == "/later")
        }
    }

    @Test("a replica that is cut off refuses reads, unless they ask for stale data")
    func staleness() async throws {
        try await StoreCluster.run(sessionTimeoutMilliseconds: 3_000) { cluster, stores in
            try await stores[0].create("/config", "old")
            var observed = stores[0].observe { try await $0.get("/config").text }.makeAsyncIterator()
            #expect(try await observed.next() == "old")
            cluster.network.isolate(1)
            try await stores[1].set("/config", "new")
            while (try? stores[0].exists("/config")) != nil { try await stores[1].sync() }
            await expectError(.notReady, saying: "ReadConsistency.stale") { try stores[0].get("/config") }
            await expectError(.notReady) { try stores[0].children(of: "/") }
            await expectError(.notReady) { try await stores[0].read { $0.zxid } }
            #expect(try await stores[0].get("/config", .stale).text == "old")
            #expect(try await stores[0].read(.stale) { try await $0.get("/config").text } == "old")
            cluster.network.rejoin(1)
            #expect(try await observed.next() == "new")
            try await stores[0].sync()
            #expect(try stores[0].get("/config").text == "new")
        }
    }

    @Test("writers wait while the write credit is spent")
    func backpressure() async throws {
        try await StoreCluster.run(sessionTimeoutMilliseconds: 120_000) { cluster, stores in
            try await stores[0].create("/value")
            cluster.network.isolate(1)
            let data = [UInt8](repeating: 1, count: 1 << 20)
            var codes: [AviaryError.Code?] = []
            for _ in 0..<70 {
                let write = Task {
                    try await MetadataStore.withTimeout(.milliseconds(20)) { try await stores[0].set("/value", data) }
                }
                if case .failure(let error) = await write.result { codes.append((error as? AviaryError)?.code) }
            }
            let submittedCount = codes.count { $0 == .outcomeUnknown }
            #expect(submittedCount <= 4 && codes.count { $0 == .timedOut } == 70 - submittedCount)
            let waiting = Task {
                try await inParallel(20) { _ in try await stores[0].write { try await $0.put("/small", "") } }
            }
            cluster.network.rejoin(1)
            try await waiting.value
            #expect(try await stores[0].get("/value", .linearizable).stat.version == submittedCount)
        }
    }

    @Test("a mistyped path creates no store")
    func paths() async throws {
        try await withScratchDirectory { directory in
            await expectError(.directoryNotUsable, saying: "parent") {
                try await MetadataStore.open(directory + "/tpyo/data")
            }
            var options = StoreOptions()
            options.requiresExistingStore = true
            await expectError(.directoryNotUsable, saying: "holds no store") {
                try await MetadataStore.open(directory + "/data/", options: options)
            }
            #expect(try FileManager.default.contentsOfDirectory(atPath: directory) == [])
            try await MetadataStore.open(directory + "/data/").close()
            try await MetadataStore.open(directory + "/data", options: options).close()
        }
    }

    @Test("an open that is cancelled, or has a negative window, creates no store")
    func refusedOpens() async throws {
        try await withScratchDirectory { directory in
            var options = StoreOptions()
            options.recoveryWindowSeconds = -1
            await expectError(.badArguments, saying: "negative") {
                try await MetadataStore.open(directory + "/data", options: options)
            }
            let cancelled = Task {
                unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
                await expectError(.cancelled, saying: "not performed") {
                    try await MetadataStore.open(directory + "/data")
                }
            }
            await cancelled.value
            let names = try FileManager.default.contentsOfDirectory(atPath: directory)
            #expect(names == [])
        }
    }

    @Test("put stores a member that the type encodes but does not decode")
    func encodeOnlyMembers() async throws {
        struct Part: Codable {
            enum Keys: CodingKey { case id, format, parts }

            var id: Int
            var parts: [Part] = []

            init(from decoder: any Decoder) throws {
                let members = try decoder.container(keyedBy: Keys.self)
                id = try members.decode(Int.self, forKey: .id)
                parts = try members.decode([Part].self, forKey: .parts)
            }

            func encode(to encoder: any Encoder) throws {
                var members = encoder.container(keyedBy: Keys.self)
                try members.encode(2, forKey: .format)
                try members.encode(id, forKey: .id)
                try members.encode(parts, forKey: .parts)
            }
        }
        try await Deployment.withStore { store in
            let parts = RecordCollection("/parts", key: \Part.id)
            let stored = #"{"format":1,"id":1,"new":true,"parts":[{"format":1,"id":2,"new":3,"parts":[]}]}"#
            try await store.put("/parts/records/a1", stored)
            try await store.write { try await parts.put(#require(await parts.find(1, in: $0)), in: $0) }
            #expect(try store.get("/parts/records/a1").text == stored.replacing(#""format":1"#, with: #""format":2"#))
        }
    }
}
