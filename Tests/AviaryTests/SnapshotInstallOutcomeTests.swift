import CoreTypes
import ReplicaEngine
import Testing
import ZooKeeperWire

@testable import Aviary

/// The outcomes of pending calls when their replica loses track of its requests.
@Suite("Writes without a result", .serialized, .timeLimit(.minutes(5)))
struct SnapshotInstallOutcomeTests {
    /// Submits a write in the store's built-in session, then runs `next` in the same iteration of the driver.
    private func write(
        _ path: String, in store: MetadataStore, then next: @escaping @Sendable (ReplicaEngine) -> Void = { _ in }
    ) async -> WriteOutcome {
        let session = store.own
        return await withUnsafeContinuation { completion in
            let isTaken = store.driver.perform { engine, gateway in
                let body = ByteBuilder()
                body.append(setDataRequest: path, data: [7], version: -1)
                gateway.submit(
                    WriteRequest(
                        kind: OpCode.setData.rawValue, session: session, bytes: 0..<0, completion: .writer(completion)),
                    body: body.bytes, to: engine)
                next(engine)
            }
            if !isTaken { completion.resume(returning: .sessionOver) }
        }
    }

    private func code(of outcome: WriteOutcome) -> AviaryError.Code? {
        do throws(AviaryError) {
            _ = try outcome.body(of: "/n")
            return nil
        } catch {
            return error.code
        }
    }

    private func version(of path: String, in store: MetadataStore) async throws -> Int32 {
        try await store.sync()
        return try store.get(path).stat.version
    }

    /// A replica that starts to install a snapshot has often forwarded its pending writes already, so the cluster
    /// applies them.
    @Test("a write pending at a snapshot install is applied, and is reported as outcomeUnknown")
    func takeover() async throws {
        try await StoreCluster.run { _, stores in
            let leader = try await StoreCluster.leader(asked: stores[0])
            let (store, other) = (stores[leader % 3], stores[leader - 1])
            try await store.create("/n")
            let outcome = await write("/n", in: store) { $0.storeFailed("a test takes it to be damaged") }
            #expect(code(of: outcome) == .outcomeUnknown)
            while try await version(of: "/n", in: other) == 0 { await Task.yield() }
            // The replica resumes after the install, and the earlier write was applied exactly once.
            #expect(try await store.set("/n", [8]).version == 2)
        }
    }

    @Test("writes, sessions and syncs that arrive during a snapshot install wait and then succeed")
    func meanwhile() async throws {
        try await StoreCluster.run { _, stores in
            let leader = try await StoreCluster.leader(asked: stores[0])
            let store = stores[leader % 3]
            try await store.create("/n")
            _ = try await store.onEngine { engine, _ in engine.storeFailed("a test takes it to be damaged") }
            async let stat = store.set("/n", [1])
            async let session = store.openSession()
            async let synced: Void = store.sync()
            #expect(try await stat.version == 1)
            try await session.create("/of-session")
            try await synced
            #expect(try await store.status().cluster?.role != nil)
        }
    }

    @Test("a write pending when its store closes without a quorum is reported as outcomeUnknown")
    func closedAlone() async throws {
        try await StoreCluster.run { cluster, stores in
            try await stores[0].create("/n")
            cluster.network.isolate(1)
            async let outcome = write("/n", in: stores[0])
            // This runs after the write, because the driver runs jobs in order.
            while try await !stores[0].onEngine({ _, gateway in gateway.isAwaited }) { await Task.yield() }
            try await stores[0].close()
            #expect(code(of: await outcome) == .outcomeUnknown)
            await #expect(throws: AviaryError.self) { try await stores[0].set("/n", [9]) }
            #expect(code(of: .stopped(EmbeddedGateway.closedReason)) == .closed)
        }
    }
}
