import Aviary
import TestSupport
import Testing

/// Calls end at their deadline or on cancellation, and report an accurate outcome.
@Suite("Timeouts and cancellation")
struct TimeTests {
    private func code(_ body: () async throws -> Void) async -> AviaryError.Code? {
        do {
            try await body()
            return nil
        } catch {
            return (error as? AviaryError)?.code
        }
    }

    @Test("without a quorum, calls end at their deadline or on cancellation")
    func withoutQuorum() async throws {
        try await RecipeTests.run(count: 3) { network, stores in
            try await stores[0].create("/a")
            let session = try await stores[0].openSession()
            for replica in 1...3 { network.isolate(replica) }
            let calls: [(AviaryError.Code, @Sendable () async throws -> Void)] = [
                (.outcomeUnknown, { try await stores[0].set("/a", [1]) }),
                (.outcomeUnknown, { try await stores[0].transaction { $0.set("/a", [2]) } }),
                (.outcomeUnknown, { try await session.create("/mine") }),
                (.timedOut, { try await stores[0].sync() }),
                (.timedOut, { _ = try await stores[0].openSession() }),
                (.timedOut, { _ = try await ZnodeLock(stores[0], "/lock").acquire() }),
                (.timedOut, { _ = try await stores[0].get("/a", .linearizable) }),
            ]
            for (expected, call) in calls {
                #expect(await code { try await MetadataStore.withTimeout(.milliseconds(200), call) } == expected)
                let task = Task { try await call() }
                await Task.yield()
                task.cancel()
                // The cancellation may come before or after a write is submitted.
                let outcome = await code { try await task.value }
                #expect(outcome == .cancelled || outcome == .outcomeUnknown && expected == .outcomeUnknown)
            }
            // A call that starts after its deadline is never applied.
            let late = await code {
                try await MetadataStore.withTimeout(.zero) { _ = try await stores[0].create("/never") }
            }
            #expect(late == .timedOut)
            for replica in 1...3 { network.rejoin(replica) }
            try await stores[0].create("/again")
            #expect(try stores[0].exists("/never") == nil)
        }
    }

    @Test("a cancelled task can still clean up", arguments: [1, 3])
    func cleanUp(count: Int) async throws {
        try await RecipeTests.run(count: count) { _, stores in
            try await stores[0].create("/mine")
            let task = Task {
                await untilCancelled()
                try await MetadataStore.withCleanup { try await stores[0].delete("/mine") }
            }
            task.cancel()
            try await task.value
            try await stores[0].sync()
            #expect(try stores[0].exists("/mine") == nil)
        }
    }

    @Test("open times out and releases the directory")
    func opening() async throws {
        try await withScratchDirectory { directory in
            let cluster = ClusterConfiguration(replica: 1, of: 3, in: InProcessNetwork())
            let late = await code {
                try await MetadataStore.withTimeout(.milliseconds(50)) {
                    _ = try await MetadataStore.open("\(directory)/1", cluster: cluster)
                }
            }
            #expect(late == .timedOut)
            // The second open waits for the first to finish, instead of reporting that the directory is in use.
            let again = await code {
                try await MetadataStore.withTimeout(.seconds(1)) {
                    _ = try await MetadataStore.open("\(directory)/1", cluster: cluster)
                }
            }
            #expect(again == .timedOut)
            _ = await code {
                try await MetadataStore.withTimeout(.zero) { _ = try await MetadataStore.open("\(directory)/2") }
            }
            let store = try await MetadataStore.open("\(directory)/2")
            try await store.create("/a")
            try await store.close()
        }
    }
}
