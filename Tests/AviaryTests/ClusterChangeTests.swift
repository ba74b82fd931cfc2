import Aviary
import TestSupport
import Testing

@Suite("Reconfiguring an embedded cluster", .serialized, .timeLimit(.minutes(10)))
struct ClusterChangeTests {
    /// Retries, because on a busy machine a replica can lag for longer than a change waits.
    private func apply(_ change: Cluster.Change, at store: MetadataStore) async throws {
        for _ in 0..<20 {
            guard let code = await code({ try await store.cluster.apply(change) }) else { return }
            try #require(code == .notReady)
        }
        try await store.cluster.apply(change)
    }

    private func code(_ call: () async throws -> Void) async -> AviaryError.Code? {
        do {
            try await call()
            return nil
        } catch {
            return (error as? AviaryError)?.code ?? .system
        }
    }

    private func voters(_ store: MetadataStore) async throws -> [Int] {
        try await store.cluster.replicas().filter(\.isVoting).map(\.number)
    }

    @Test("members can have the ID 0 and IDs above 254")
    func extendedServerIDs() async throws {
        try await withScratchDirectory { scratch in
            let network = InProcessNetwork()
            let members = [0, 1_001, 70_000].map { ClusterConfiguration.Member(number: $0, host: "", peerPort: 0) }
            @Sendable func open(_ number: Int, count: Int) async throws -> MetadataStore {
                var cluster = ClusterConfiguration(replica: number, members: Array(members.prefix(count)))
                cluster.transport = .inProcess(network)
                return try await MetadataStore.open("\(scratch)/\(number)", cluster: cluster)
            }
            async let opening = open(1_001, count: 2)
            let first = try await open(0, count: 2)
            let (second, third) = (try await opening, try await open(70_000, count: 3))
            try await apply(.init(joining: [members[2]]), at: first)
            #expect(try await voters(first) == [0, 1_001, 70_000])
            #expect(await code { try await first.cluster.remove(240) } == .badArguments)
            for store in [first, second, third] { try await store.close() }
        }
    }

    @Test("a standalone store grows to three replicas with its watches and ephemerals, then shrinks to a different one")
    func thereAndBack() async throws {
        try await withScratchDirectory { scratch in
            try await FreePorts.run(3) { ports in
                let members = ports.enumerated().map {
                    ClusterConfiguration.Member(number: $0 + 1, host: "127.0.0.1", peerPort: $1)
                }
                let directory = "\(scratch)/\(ports[0])"
                func open(_ number: Int, among numbers: [Int]) async throws -> MetadataStore {
                    try await MetadataStore.open(
                        "\(directory)-\(number)",
                        cluster: .init(replica: number, members: numbers.map { members[$0 - 1] }))
                }
                let alone = try await MetadataStore.open("\(directory)-1")
                try await alone.create("/old", [1])
                #expect(await code { try await alone.cluster.add(members[1]) } == .badArguments)
                try await alone.close()

                let first = try await open(1, among: [1])
                try await first.create("/mine", mode: .ephemeral)
                let changes = try await first.watch("/old", .node)
                let (second, third) = (try await open(2, among: [1, 2]), try await open(3, among: [1, 3]))
                #expect(await code { try await third.create("/early") } == .notReady)
                try await apply(.init(joining: [members[1], members[2]]), at: first)
                #expect(try await voters(first) == [1, 2, 3])
                #expect(try await third.exists("/mine", .linearizable) != nil)
                try await third.set("/old", [2])
                for try await _ in changes { break }
                #expect(try first.get("/old").data == [2])

                try await apply(.init(leaving: [1, 2]), at: first)
                #expect(await code { try await first.create("/late") } == .notReady)
                await StoreCluster.closeAll([first, second, third])
                let last = try await open(3, among: [3])
                #expect(try await last.set("/old", [3]).version == 2)
                try await last.close()
            }
        }
    }

    @Test("a change without a healthy quorum is rejected; a change that waits for a new voter can be reverted")
    func refusals() async throws {
        try await StoreCluster.run { _, stores in
            let cluster = stores[0].cluster
            let absent = (4...6).map { ClusterConfiguration.Member(number: $0, host: "", peerPort: 0) }
            #expect(await code { try await cluster.apply(.init(joining: absent)) } == .notReady)
            #expect(await code { try await cluster.remove(1, 2, 3) } == .badArguments)
            #expect(await code { try await cluster.replace(9, with: absent[0]) } == .badArguments)
            var change = Cluster.Change(joining: absent)
            change.risksOutage = true
            #expect(try await cluster.steps(of: change).last?.hasSuffix("too few of them are healthy") == true)
            let waiting = Task { [change] in await code { try await cluster.apply(change) } }
            while try await cluster.replicas().count < 6 { await Task.yield() }
            waiting.cancel()
            #expect(await waiting.value == .outcomeUnknown)
            try await apply(.init(leaving: [4, 5, 6]), at: stores[0])
            #expect(try await voters(stores[0]) == [1, 2, 3])
        }
    }

    @Test("with leases, a linearizable read sees another replica's latest write; the preferred replica becomes leader")
    func policy() async throws {
        try await StoreCluster.run { _, stores in
            let other = try await StoreCluster.leader(asked: stores[0]) % 3 + 1
            var change = Cluster.Change()
            (change.leaseMilliseconds, change.preferredLeaders, change.neverLeading) = (200, [[other]], [other % 3 + 1])
            try await apply(change, at: stores[0])
            try await stores[0].create("/n")
            var round = 0
            while try await stores[0].status().cluster?.leader != other || round < 50 {
                round += 1
                let stat = try await stores[round % 3].set("/n", [1])
                #expect(try await stores[(round + 1) % 3].get("/n", .linearizable).stat.version == stat.version)
            }
        }
    }
}
