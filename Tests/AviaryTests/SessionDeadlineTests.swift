import TestSupport
import Testing

@testable import Aviary
@testable import AviaryCommon

@Suite("Session deadlines in an embedded cluster", .serialized)
struct SessionDeadlineTests {
    /// Runs `body` with a follower, its replica number, and the leader.
    private func withCluster(
        _ body: (InProcessNetwork, _ follower: MetadataStore, _ number: Int, _ leader: MetadataStore) async throws ->
            Void
    ) async throws {
        try await StoreCluster.run(sessionTimeoutMilliseconds: 60_000) { cluster, stores in
            let leader = try await StoreCluster.leader(asked: stores[0])
            try await MetadataStore.withTimeout(.seconds(60)) {
                try await body(cluster.network, stores[leader % 3], leader % 3 + 1, stores[leader - 1])
            }
        }
    }

    /// Blocks the store's thread while `body` runs, as a hung disk read or log handler would.
    private func blocking(_ store: MetadataStore, _ body: () async throws -> Void) async throws {
        let resumed = OneShotValue<Bool>()
        defer { resumed.set(true) }
        #expect(store.driver.perform { _, _ in _ = resumed.wait(milliseconds: 30_000) })
        try await body()
    }

    /// Starts a task that holds the lock until it is lost.
    private func hold(on store: MetadataStore) async throws -> (ZnodeLock.Holding, Task<Void, any Error>) {
        let (holdings, continuation) = AsyncStream<ZnodeLock.Holding>.makeStream()
        let work = Task {
            defer { continuation.finish() }
            try await ZnodeLock(store, "/lock", sessionTimeoutMilliseconds: 3_000).withLock { holding in
                continuation.yield(holding)
                await untilCancelled()
            }
        }
        return (try #require(await holdings.first { _ in true }), work)
    }

    /// Lets real time pass, which leases follow.
    private func wait(milliseconds: Int, at barrier: ZnodeBarrier) async {
        try? await MetadataStore.withTimeout(.milliseconds(milliseconds)) { try await barrier.wait() }
    }

    @Test("a holder whose store is blocked has lost the lock when another acquires it")
    func blockedHolder() async throws {
        try await withCluster { _, follower, _, leader in
            let first = try await ZnodeLock(follower, "/lock", sessionTimeoutMilliseconds: 3_000).acquire()
            try await blocking(follower) {
                let second = try await ZnodeLock(leader, "/lock").acquire()
                #expect(!first.isHeld && second.isHeld)
            }
        }
    }

    @Test("a lock's closure is cancelled while its store is blocked")
    func blockedClosure() async throws {
        try await withCluster { _, follower, _, _ in
            let (_, work) = try await hold(on: follower)
            try await blocking(follower) {
                let nextJob = OneShotValue<Bool>()
                #expect(follower.driver.perform { _, _ in nextJob.set(true) })
                await expectError(.sessionExpired) { try await work.value }
                #expect(nextJob.wait(milliseconds: 0) == nil, "the store's thread has resumed")
            }
        }
    }

    @Test("withLock releases a lost lock whose session survives, although the program keeps the handle")
    func survivingSession() async throws {
        try await withCluster { network, follower, number, leader in
            let (first, work) = try await hold(on: follower)
            network.isolate(number)
            await #expect(throws: AviaryError.self) { try await work.value }
            network.rejoin(number)
            let second = try await ZnodeLock(leader, "/lock").acquire(timeout: .seconds(30))
            #expect(!first.isHeld && second.isHeld)
        }
    }

    @Test("a lock is not held while the outcome of its release is unknown")
    func pendingRelease() async throws {
        try await withCluster { _, follower, _, _ in
            let holding = try await ZnodeLock(follower, "/lock", sessionTimeoutMilliseconds: 600_000).acquire()
            try await blocking(follower) {
                try? await MetadataStore.withTimeout(.milliseconds(50)) { try await holding.release() }
                #expect(!holding.isHeld)
            }
        }
    }

    @Test("a closing store gives up its locks before another replica can apply that")
    func closingStore() async throws {
        try await withCluster { _, follower, _, _ in
            let holding = try await ZnodeLock(follower, "/lock").acquire()
            let isHeld = await withCheckedContinuation { done in
                _ = follower.driver.perform { engine, gateway in
                    gateway.closeSessions(on: engine)
                    done.resume(returning: holding.isHeld)
                }
            }
            #expect(!isHeld)
        }
    }

    @Test("a session is not open while a partition hides the outcome of its close")
    func pendingClose() async throws {
        try await withCluster { network, follower, number, _ in
            let session = try await follower.openSession(timeoutMilliseconds: 600_000)
            network.isolate(number)
            session.closeSoon()
            let isOpen = await withCheckedContinuation { done in
                _ = follower.driver.perform { _, _ in done.resume(returning: session.isOpen) }
            }
            #expect(!isOpen)
            network.rejoin(number)
        }
    }

    @Test("a closing store applies a write that waited for its next session")
    func heldWriteAtClose() async throws {
        try await withCluster { _, follower, _, leader in
            let created = try await leader.watch("/value", .subtree)
            try await blocking(follower) {
                _ = follower.driver.perform { _, _ in
                    follower.own.isOver = true
                    follower.own.isRenewing = true
                }
                await expectError(.outcomeUnknown) {
                    try await MetadataStore.withTimeout(.seconds(1)) { try await follower.create("/value") }
                }
                _ = follower.driver.perform { engine, gateway in
                    follower.own.isOver = false
                    follower.own.isRenewing = false
                    gateway.closeSessions(on: engine)
                }
            }
            let event = try await created.first { _ in true }
            #expect(event?.kind == .created)
        }
    }

    @Test("a recipe repeats a claim whose session has ended by the time that its result arrives")
    func lateClaim() async throws {
        try await Deployment.withStore { store in
            var attemptCount = 0
            let session = try await store.inNewSession(for: "/jobs", timeoutMilliseconds: 10_000) {
                session throws(AviaryError) in
                attemptCount += 1
                if attemptCount == 1 { try await session.close() }
                return session
            }
            #expect(attemptCount == 2 && session.isOpen)
        }
    }

    @Test("a job that is cancelled by the loss of its claim reports sessionExpired")
    func lostClaim() async throws {
        try await withCluster { network, follower, number, _ in
            let queue = ZnodeQueue(follower, "/jobs", sessionTimeoutMilliseconds: 3_000)
            try await queue.add([1])
            await expectError(.sessionExpired) {
                try await queue.withNext { _ in
                    network.isolate(number)
                    await untilCancelled()
                    try Task.checkCancellation()
                }
            }
            network.rejoin(number)
        }
    }

    @Test("a write that waited for the store's next session is applied before later writes")
    func heldWrite() async throws {
        try await withCluster { _, follower, _, _ in
            try await follower.create("/value")
            try await blocking(follower) {
                for (value, isRenewing) in [("first", true), ("second", false)] {
                    _ = follower.driver.perform { _, _ in
                        follower.own.isOver = isRenewing
                        follower.own.isRenewing = isRenewing
                    }
                    await expectError(.outcomeUnknown) {
                        try await MetadataStore.withTimeout(.seconds(1)) {
                            try await follower.set("/value", Array(value.utf8))
                        }
                    }
                }
            }
            while try follower.get("/value").stat.version < 2 { try await follower.sync() }
            #expect(try follower.get("/value").text == "second")
        }
    }

    @Test(
        "a new session stays open, also with a short timeout and after a partition",
        arguments: [(1, 1), (100, 1), (500, 500), (1_000, 800), (1_000, 1_500)])
    func newSession(timeout: Int, partition: Int) async throws {
        try await withCluster { network, follower, number, leader in
            let barrier = ZnodeBarrier(leader, "/barrier")
            try await barrier.raise()
            // A stalled machine may end so short a session.
            for _ in 0..<8 {
                network.isolate(number)
                async let requested = follower.openSession(timeoutMilliseconds: timeout)
                await wait(milliseconds: partition, at: barrier)
                network.rejoin(number)
                let session = try await requested
                await wait(milliseconds: 1_000, at: barrier)
                if session.isOpen { return }
            }
            Issue.record("every session ended within a second")
        }
    }
}
