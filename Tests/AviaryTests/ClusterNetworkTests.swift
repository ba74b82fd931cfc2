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

    @Test("a cancelled open stops waiting for its own host name, and closes its endpoint")
    func cancelledWaitForName() async throws {
        try await withScratchDirectory { directory in
            // The resolver refuses an empty label without asking a name server.
            let members = (1...3).map {
                ClusterConfiguration.Member(number: $0, host: "pod-\($0)..invalid", peerPort: 2_888)
            }
            var cluster = ClusterConfiguration(
                replica: 1, members: members, secret: .init([UInt8](repeating: 7, count: 16)))
            cluster.openTimeoutMilliseconds = 600_000
            let opening = Task { [cluster] in try await MetadataStore.open(directory, cluster: cluster) }
            try await Task.sleep(for: .milliseconds(500))
            opening.cancel()
            let first = await #expect(throws: AviaryError.self) { try await opening.value }
            #expect(first?.code == .cancelled)
            // This open waits for the first one, and then finds the directory of a cluster member.
            let error = await #expect(throws: AviaryError.self) {
                try await MetadataStore.withTimeout(.seconds(40)) { try await MetadataStore.open(directory) }
            }
            #expect(error?.code != .timedOut)
        }
    }

    @Test("stores with certificates need no secret, and the error names an unreadable key store")
    func overTLS() async throws {
        let file =
            "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/") + "/TLSTests/Golden/keys.p12"
        try await withScratchDirectory { directory in
            let stores = try await FreePorts.run(2) { ports in
                var cluster = configurations(ports, nil)
                cluster[0].tls = TLSFiles(keyStore: file, trustStore: file)
                let wrong = cluster[0]
                let error = await #expect(throws: AviaryError.self) {
                    try await MetadataStore.open("\(directory)/0", cluster: wrong)
                }
                #expect(error?.code == .badArguments && error?.message.contains("keys.p12: the password") == true)
                for index in cluster.indices {
                    cluster[index].tls = TLSFiles(keyStore: file, trustStore: file, password: "changeit")
                }
                // Without TLS, the differing secrets would make the two reject each other.
                cluster[0].secret = .init([UInt8](repeating: 1, count: 16))
                return try await StoreCluster.openAll(cluster.map { ("\(directory)/\($0.replica)-\(ports[0])", $0) })
            }
            try await stores[0].create("/a", [UInt8](repeating: 7, count: 900_000))
            #expect(try await stores[1].get("/a", .linearizable).data?.count == 900_000)
            await StoreCluster.closeAll(stores)
        }
    }

    @Test("a replica with a different secret cannot join, and the error names a port that is in use")
    func refused() async throws {
        try await withScratchDirectory { directory in
            try await FreePorts.run(2) { ports in
                var first = configurations(ports, .init([UInt8](repeating: 1, count: 16)))[0]
                var second = configurations(ports, .init([UInt8](repeating: 2, count: 16)))[1]
                first.openTimeoutMilliseconds = 300
                second.openTimeoutMilliseconds = 300
                let places = [("\(directory)/1", first), ("\(directory)/2", second)]
                do {
                    await StoreCluster.closeAll(try await StoreCluster.openAll(places))
                    Issue.record("a cluster was formed of replicas that share no secret")
                } catch let error as AviaryError where !error.message.contains("cannot listen") {
                    #expect(error.code == .notReady, "\(error)")
                }
            }
            // Open a second store on a peer port that a running replica already uses.
            let (network, opened) = try await FreePorts.run(2) { ports in
                let cluster = configurations(ports, nil)
                let places = [("\(directory)/3", cluster[0]), ("\(directory)/4", cluster[1])]
                return (cluster[0], try await StoreCluster.openAll(places))
            }
            do throws(AviaryError) {
                _ = try await MetadataStore.open("\(directory)/5", cluster: network)
                Issue.record("a port was listened on twice")
            } catch {
                #expect(error.code == .system && error.message.contains("\(network.members[0].peerPort)"), "\(error)")
            }
            await StoreCluster.closeAll(opened)
        }
    }
}
