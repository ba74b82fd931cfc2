import Aviary
import Glibc
import Testing

@Suite("Lost locks and sessions", .serialized, .timeLimit(.minutes(5)))
struct LostLockTests {
    @Test("a holding writes only until its lock has passed on", arguments: Deployment.allCases)
    func fencedWrites(deployment: Deployment) async throws {
        try await deployment.run { store, other in
            try await store.create("/report", "none")
            let first = try await ZnodeLock(store, "/lock").acquire()
            try await first.set("/report", "first")
            #expect(try await first.transaction { $0.check("/report", version: 1) } == [.checked])
            await expectError(.noNode) { try await first.set("/missing", "") }
            // The holder does not notice this.
            try await store.delete("/lock/" + store.childNames(of: "/lock", limit: 1)[0])
            try await LeaderElection(other, "/lock", name: "second").lead { term in
                try await term.write { try await $0.set("/report", "second") }
                #expect(first.isHeld && term.isHeld)
                await expectError(.sessionExpired, saying: "no longer held") { try await first.set("/report", "late") }
                await expectError(.sessionExpired) { try await first.write { try await $0.set("/report", "late") } }
            }
            #expect(try await store.get("/report", .linearizable).text == "second")
        }
    }

    @Test("a write that waited in a partition does not replace that of the next holder")
    func partition() async throws {
        try await StoreCluster.run { cluster, stores in
            try await stores[0].create("/report", "none")
            let first = try await ZnodeLock(stores[0], "/lock", sessionTimeoutMilliseconds: 2_000).acquire()
            cluster.network.isolate(1)
            let late = Task { try await first.set("/report", "late") }
            try await ZnodeLock(stores[1], "/lock").withLock { try await $0.set("/report", "second") }
            cluster.network.rejoin(1)
            await #expect(throws: AviaryError.self) { try await late.value }
            #expect(try await stores[0].get("/report", .linearizable).text == "second")
        }
    }

    @Test("a holder that computes on every task thread is cancelled")
    func busyHolder() async throws {
        try await StoreCluster.run { cluster, stores in
            await expectError(.sessionExpired) {
                try await ZnodeLock(stores[0], "/lock", sessionTimeoutMilliseconds: 2_000).withLock { _ in
                    cluster.network.isolate(1)
                    let end = ContinuousClock.now + .seconds(30)
                    try await inParallel(4 * sysconf(Int32(_SC_NPROCESSORS_ONLN))) { _ in
                        // Unlike a sleep, this keeps the task pool from adding a thread.
                        while !Task.isCancelled, .now < end {}
                    }
                    #expect(.now < end)
                }
            }
            cluster.network.rejoin(1)
        }
    }

    @Test("a program learns that its session has ended, and its registration returns")
    func registration() async throws {
        try await StoreCluster.run(sessionTimeoutMilliseconds: 2_000) { cluster, stores in
            let owner = try await stores[0].create("/plain", mode: .ephemeral).stat.ephemeralOwner
            let hasEnded = Count()
            let waiter = Task {
                await stores[0].waitForEnd(ofSession: owner)
                hasEnded.add()
            }
            try await stores[0].withRegistration("/program", sessionTimeoutMilliseconds: 2_000) {
                try await stores[1].sync()
                #expect(try stores[1].exists("/program") != nil && hasEnded.value == 0)
                cluster.network.isolate(1)
                _ = try await stores[1].observe { try await $0.childNames(of: "/") }.first { $0 == ["zookeeper"] }
                cluster.network.rejoin(1)
                _ = try await stores[1].observe { try await $0.childNames(of: "/") }.first { $0.contains("program") }
            }
            await waiter.value
            #expect(try await stores[0].exists("/program", .linearizable) == nil)
            await expectError(.nodeExists) { try await stores[0].withRegistration("/zookeeper") {} }
        }
    }
}
