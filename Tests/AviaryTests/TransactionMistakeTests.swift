import Aviary
import AviaryClient
import Dispatch
import Testing

@Suite("Mistakes inside a transaction", .serialized, .timeLimit(.minutes(5)))
struct TransactionMistakeTests {
    private static let both = [Deployment.standalone, .remote]

    private static func withSmallRequests(_ body: (ZooKeeperClient, MetadataStore) async throws -> Void) async throws {
        try await Deployment.withStore(changing: { $0.clientPort = 0 }) { store in
            var options = ZooKeeperClient.Options()
            options.requestByteCountMax = 400
            try await body(ZooKeeperClient.connect("127.0.0.1:\(store.clientPort ?? 0)", options: options), store)
        }
    }

    @Test("increments that read directly lose no update", arguments: Deployment.allCases)
    func directReads(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await store.put("/n", "0")
            try await inParallel(100) { number in
                try await store.write { transaction in
                    let znode =
                        number < 50 ? try await store.get("/n") : try await store.read { try await $0.get("/n") }
                    try await transaction.set("/n", "\(znode.decoded(Int.self) + 1)")
                }
            }
            #expect(try await store.get("/n").text == "100")
        }
    }

    @Test("every kind of direct read is validated, and does not see the transaction's writes", arguments: both)
    func directReadKinds(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            typealias Call = @Sendable () async throws -> Void
            let cases: [(read: Call, change: Call)] = [
                ({ _ = try await store.exists("/a") }, { try await other.create("/a") }),
                ({ _ = try await store.childNames(of: "/a", limit: 9) }, { try await other.create("/a/b") }),
                (
                    { _ = try await store.read { try await $0.children(of: "/a") } },
                    { try await other.set("/a/b", "1") }
                ),
                ({ _ = try await store.acl(of: "/a") }, { try await other.setACL("/a", [.open], version: nil) }),
                ({ _ = try await store.get("/a/b") }, { try await other.delete("/a/b") }),
            ]
            for (read, change) in cases {
                try await store.write(TransactionOptions(retryLimit: 0)) { _ in try await read() }
                await expectError(.conflict, saying: "/a") {
                    try await store.write(TransactionOptions(retryLimit: 0)) { _ in
                        try await read()
                        try await elsewhere(change)
                    }
                }
            }
            try await store.write { transaction in
                try await transaction.set("/a", "new")
                #expect(try await store.get("/a").text == "")
            }
        }
    }

    @Test("a closure can read more znodes directly than a multi has operations")
    func manyDirectReads() async throws {
        try await Deployment.withStore { store in
            try await store.write(.concurrent) { transaction in
                try await transaction.create("/done")
                for number in 0...65_536 { _ = try store.exists("/\(number)") }
            }
            #expect(try store.exists("/done") != nil)
        }
    }

    @Test("direct reads beyond the size of a commit are validated, and ignore unrelated writes")
    func largeDirectReads() async throws {
        try await Self.withSmallRequests { store, other in
            try await store.put("/n", "0")
            let attempts = Count()
            try await store.write(TransactionOptions(retryLimit: 1)) { transaction in
                attempts.add()
                for number in 0..<30 { _ = try await store.exists("/\(number)") }
                try await transaction.put("/copy", store.get("/n").data)
                try await elsewhere { try await other.put(attempts.value == 1 ? "/n" : "/unrelated", "1") }
            }
            #expect(try await store.get("/copy").text == "1")
        }
    }

    @Test("direct reads beyond the size of a commit do not conflict forever")
    func busyDirectReads() async throws {
        try await Self.withSmallRequests { client, store in
            try await store.create("/0")
            await expectError(.conflict, saying: "direct reads") {
                try await client.write { _ in
                    for number in 0..<30 { _ = try await client.exists("/\(number)") }
                    // Priority does not pause this write.
                    try await store.setACL("/0", [.open])
                }
            }
        }
    }

    @Test("a closure can restore a znode from an older view", arguments: both)
    func olderView(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await store.put("/n", "old")
            let view = try await store.openView()
            try await store.set("/n", "new")
            try await store.write(TransactionOptions(retryLimit: 0)) { try await $0.set("/n", view.get("/n").data) }
            #expect(try await store.get("/n").text == "old")
        }
    }

    @Test("a direct write throws only if it invalidates the transaction's reads", arguments: Deployment.allCases)
    func directWrites(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            for path in ["/n", "/m", "/q/b"] { try await store.put(path, "0") }
            try await store.write(TransactionOptions(retryLimit: 0)) { transaction in
                _ = try await (transaction.get("/n"), store.get("/m"), transaction.childNames(of: "/q", limit: 1))
                for path in ["/n", "/m", "/q/a"] {
                    await expectError(.badArguments, saying: path) { try await store.put(path, "1") }
                }
                await expectError(.badArguments) { try await store.transaction { $0.delete("/q/b") } }
                try await store.set("/n", "0")
                try await store.createIfMissing("/q/b")
                try await store.put("/q/c/d", "1")
                try await store.deleteTree("/q/c")
                try await ZnodeLock(store, "/lock").withLock { _ in _ = try await ZnodeCounter(store, "/counter").add()
                }
            }
            await expectError(.badArguments, saying: "/counter") {
                try await store.write { transaction in
                    try await ZnodeCounter(store, "/counter").add()
                    try await transaction.set("/n", transaction.get("/counter").data)
                }
            }
            #expect(try await [store.get("/n").text, store.get("/counter").text] == ["0", "3"])
        }
    }

    @Test("a direct write that fails is not blamed for the conflicts of other writers", arguments: both)
    func failedDirectWrite(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.put("/q/0", "")
            try await store.write { transaction in
                try await store.createIfMissing("/q/0")
                await expectError(.badVersion) { try await store.delete("/q/0", version: 7) }
                await expectError(.invalidAccess) { try await store.create("/q/x", [], mode: .persistent, access: []) }
                await expectError(.noNode) {
                    try await store.transaction {
                        $0.create("/q/y")
                        $0.check("/missing")
                    }
                }
                let count = try await transaction.childNames(of: "/q").count
                await expectError(.badVersion) { try await store.delete("/q/0", version: 7) }
                if count < 3 { try await elsewhere { try await other.create("/q/\(count)") } }
                try await transaction.create("/count", "\(count)")
            }
            #expect(try await store.get("/count").text == "3")
        }
    }

    @Test("a direct write does not repeat forever before a read of an older view", arguments: both, [false, true])
    func writeBeforeRead(deployment: Deployment, usesView: Bool) async throws {
        try await deployment.run { store, _ in
            for path in ["/config", "/n"] { try await store.put(path, "0") }
            await expectError(.badArguments, saying: "/n") {
                try await store.write(TransactionOptions(retryLimit: 5)) { transaction in
                    let view = try await store.openView()
                    _ = try await (store.get("/config"), ZnodeCounter(store, "/n").add())
                    _ = try await usesView ? view.stat("/n") : transaction.stat("/n")
                }
            }
        }
    }

    @Test("a closure that is too slow for priority commits beside its store's other transactions", arguments: both)
    func verySlowClosure(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await store.put("/n", "0")
            let (stops, writes, attempts) = (Count(), Count(), Count())
            async let writer: Void = inParallel(1) { _ in
                while stops.value == 0 {
                    try await store.write { try await $0.set("/n", "\(writes.value + 1)") }
                    writes.add()
                }
            }
            defer { stops.add() }
            try await store.write(TransactionOptions(retryLimit: 2)) { transaction in
                attempts.add()
                try await transaction.put("/copy", transaction.get("/n").data)
                let (count, end) = (writes.value + 3, ContinuousClock.now + .milliseconds(3_100))
                while attempts.value == 1 ? writes.value < count : .now < end {
                    try await elsewhere { try await store.write { try await $0.put("/unrelated", "") } }
                }
            }
            stops.add()
            try await writer
            #expect(attempts.value > 1)
        }
    }

    @Test("a client with only the admin permission reads an ACL inside a closure")
    func adminOnly() async throws {
        try await Deployment.remote.run { store, _ in
            let rules = [AccessRule(.admin, scheme: "world", identity: "anyone")]
            try await store.create("/a", [], mode: .persistent, access: rules)
            let found = try await store.write { _ in try await store.acl(of: "/a") }
            #expect(found == rules)
        }
    }

    @Test("another task's nested transaction commits, unless it invalidates the outer one", arguments: both)
    func nesting(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            await expectError(.badArguments, saying: "/inner") {
                try await store.write { transaction in
                    _ = try await transaction.exists("/inner")
                    _ = try await Task { try await store.write { try await $0.create("/unrelated") } }.value
                    async let inner = store.write { try await $0.create("/inner") }
                    return try await inner
                }
            }
            #expect(try await store.exists("/unrelated") != nil)
            let later = try await store.write { _ in
                try await Deployment.withStore { second in
                    try await second.write { _ in await expectError(.badArguments) { try await store.write { _ in } } }
                }
                return Task { try await store.write { try await $0.create("/inner") } }
            }
            #expect(try await later.value == "/inner")
        }
    }

    @Test(
        "a closure loses its turn, at the latest with its view",
        arguments: [
            (Deployment.standalone, TransactionOptions()), (.remote, TransactionOptions()), (.standalone, .patient),
        ])
    func waitingClosure(deployment: Deployment, options: TransactionOptions) async throws {
        var limits = StoreOptions()
        if options == .patient { limits.viewLifetimeMilliseconds = 300 }
        try await deployment.run(options: limits) { store, _ in
            try await store.write(options) { transaction in
                try await transaction.create("/slow")
                try await elsewhere { try await store.write { try await $0.put("/unrelated", "") } }
            }
            #expect(try await store.get("/unrelated").stat.createdZxid < store.get("/slow").stat.createdZxid)
        }
    }

    @Test("a blocked main actor does not stop background transactions", arguments: both)
    func blockedActor(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            try await store.put("/n", "0")
            try await Task { @MainActor in
                let waiters = (0..<20).map { _ in
                    Task { try await store.write { try await $0.set("/n", "\($0.get("/n").decoded(Int.self) + 1)") } }
                }
                await Task.yield()
                let done = DispatchSemaphore(value: 0)
                Task.detached {
                    for _ in 0..<5 { try await store.write { try await $0.put("/background", "") } }
                    done.signal()
                }
                func block() -> Bool { done.wait(timeout: .now() + 50) == .success }
                #expect(block())
                for waiter in waiters { try await waiter.value }
            }.value
            #expect(try await store.get("/n").text == "20")
        }
    }

    @Test(
        "a slow closure commits beside a plain writer, and unrelated writers continue", arguments: Deployment.allCases)
    func slowClosure(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.put("/a", "0")
            let (stops, writes, attempts) = (Count(), Count(), Count())
            async let writers: Void = inParallel(2) { number in
                while stops.value == 0 {
                    try await [store, other][number].set("/a", "\(number) \(writes.value)")
                    writes.add()
                }
            }
            defer { stops.add() }
            try await store.write(TransactionOptions(retryLimit: 12)) { transaction in
                attempts.add()
                try await transaction.put("/sum", transaction.get("/a").data)
                let (count, end) = (writes.value + 4, ContinuousClock.now + .milliseconds(1_200))
                // If these writes waited for the end of the priority, no attempt would commit.
                while attempts.value <= 3 ? writes.value < count : .now < end {
                    try await elsewhere { try await store.put("/unrelated", "") }
                }
            }
            stops.add()
            try await writers
            #expect(attempts.value > 3)
        }
    }

    @Test("a decoding error names its znode", arguments: both)
    func decoding(deployment: Deployment) async throws {
        try await deployment.run { store, _ in
            for path in ["/odd", "/same"] { try await store.put(path, "{}") }
            let reads: [() async throws -> Int?] = [
                { try await store.get("/odd", json: Int.self) },
                { try await store.update("/odd", json: Int.self) { _ in } },
                { try await store.read { try await $0.find("/odd")?.decoded(Int.self) } },
                { try await store.write { try await $0.get("/odd").decoded(Int.self) } },
            ]
            for read in reads {
                let error = await #expect(throws: DecodingError.self) { try await read() }
                #expect(String(describing: error).contains("/odd"))
            }
            let isEqual = try await store.write { try await $0.get("/odd") == $0.get("/same") }
            #expect(isEqual)
        }
    }
}
