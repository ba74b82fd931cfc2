import Aviary
import TestSupport
import Testing

/// Tests an embedded cluster over TCP.
@Suite("Embedded cluster over the network", .serialized, .timeLimit(.minutes(5)))
struct ClusterNetworkTests {
    private func configurations(_ ports: [Int], _ secret: ClusterConfiguration.Secret?) -> [ClusterConfiguration] {
        let members = ports.enumerated().map { index, port in
            ClusterConfiguration.Member(number: index + 1, host: "127.0.0.1", peerPort: port)
        }
        return members.map { ClusterConfiguration(replica: $0.number, members: members, secret: secret) }
    }

    @Test("stores that share a secret form a cluster, survive the loss of the leader, and let it rejoin")
    func overSockets() async throws {
        let secret = ClusterConfiguration.Secret([UInt8](repeating: 7, count: 16))
        try await withScratchDirectory { directory in
            let (stores, cluster) = try await FreePorts.run(3) { ports in
                let cluster = configurations(ports, secret)
                let places = cluster.map { ("\(directory)/\($0.replica)-\(ports[0])", $0) }
                return (try await StoreCluster.openAll(places), places)
            }
            for (index, store) in stores.enumerated() { try await store.create("/\(index)") }
            for store in stores {
                try await store.sync()
                #expect(try store.children(of: "/").names.count { ["0", "1", "2"].contains($0) } == 3)
            }
            let leader = try await StoreCluster.leader(asked: stores[0])
            let others = stores.enumerated().filter { $0.offset != leader - 1 }.map(\.element)
            let deleted = try await others[1].watch("/mine", .node)
            try await stores[leader - 1].create("/mine", mode: .ephemeral)
            try await stores[leader - 1].close()
            for number in 0..<20 { try await others[number % 2].create("/after-\(number)") }
            for try await event in deleted where event.kind == .deleted { break }
            let place = cluster[leader - 1]
            let again = try await MetadataStore.open(place.0, cluster: place.1)
            #expect(try again.exists("/after-19") != nil)
            #expect(try again.exists("/mine") == nil)
            await StoreCluster.closeAll([again] + others)
        }
    }

    @Test("a replica that serves clients closes")
    func closesWithServer() async throws {
        var options = StoreOptions()
        options.clientPort = 0
        try await withScratchDirectory { directory in
            let stores = try await FreePorts.run(2) { ports in
                let places = configurations(ports, nil).map { ("\(directory)/\($0.replica)-\(ports[0])", $0) }
                return try await StoreCluster.openAll(places, options: options)
            }
            for store in stores { try await store.close() }
            #expect(throws: AviaryError.self) { try stores[0].get("/") }
        }
    }

    @Test("an abandoned open stops waiting for its own host name")
    func cancelledWaitForName() async throws {
        try await withScratchDirectory { directory in
            // The resolver refuses an empty label without asking a name server.
            let members = (1...3).map {
                ClusterConfiguration.Member(number: $0, host: "pod-\($0)..invalid", peerPort: 2_888)
            }
            var cluster = ClusterConfiguration(
                replica: 1, members: members, secret: .init([UInt8](repeating: 7, count: 16)))
            cluster.openTimeoutMilliseconds = 600_000
            let first = await #expect(throws: AviaryError.self) {
                try await MetadataStore.withTimeout(.seconds(1)) {
                    try await MetadataStore.open(directory, cluster: cluster)
                }
            }
            #expect(first?.code == .timedOut)
            // This open waits for the first one. It is refused if that has made the directory a cluster member's.
            do {
                try await MetadataStore.withTimeout(.seconds(300)) { try await MetadataStore.open(directory) }.close()
            } catch let error as AviaryError {
                #expect(error.code != .timedOut)
            }
        }
    }
}
