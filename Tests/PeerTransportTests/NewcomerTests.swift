import Clustering
import CoreTypes
import ReplicaEngine
import Testing

@testable import PeerTransport

@Suite("Newcomers")
struct NewcomerTests {
    /// Nothing listens on this port.
    private static let nowhere = 1

    /// Starts a process. All processes of one replica have the same incarnation.
    private func start(
        _ replica: UInt8, run: UInt64, generation: UInt32 = 0, peers: [UInt8: Int]
    ) async throws -> RunningEndpoint {
        try await RunningEndpoint(replica, peers: peers) {
            $0.facts.runID = run
            $0.facts.announcedRank = AddressRank(generation: generation)
        }
    }

    private func tell(_ endpoint: RunningEndpoint, of replica: UInt8, at port: Int) async throws {
        try await endpoint.run {
            $0.transport?.peer(number(replica))?.move(to: PeerAddress(host: "127.0.0.1", port: port))
        }
    }

    private func waitForRefusals(of endpoint: RunningEndpoint) async throws {
        let count = try await endpoint.run { $0.counters.refused }
        try await endpoint.wait("two refusals") { $0.counters.refused >= count + 2 }
    }

    @Test("a copy neither disturbs its original's connection, nor gets in while that restarts")
    func copy() async throws {
        let peer = try await start(1, run: 10, peers: [2: Self.nowhere])
        let original = try await start(2, run: 20, peers: [1: peer.port])
        try await peer.wait("the original") { $0.isConnected(to: 2) }
        // With an earlier address, both could dial at once, and then reconnect.
        try await tell(peer, of: 2, at: original.port)
        let copy = try await start(2, run: 21, peers: [1: peer.port])
        try await peer.wait("the verdict") { $0.transport?.peer(number(2))?.copyRuns == [21] }
        #expect(try await peer.run { $0.events } == [.connected(2)])
        try await original.stop()
        try await peer.wait("the end") { !$0.isConnected(to: 2) }
        try await waitForRefusals(of: copy)
        let restarted = try await start(2, run: 22, peers: [1: peer.port])
        try await peer.wait("the restart") { $0.isConnected(to: 2) }
        #expect(try await peer.run { $0.seen.map(\.runID) } == [20, 22])
        #expect(copy.log.count(of: "may be a copy") > 0)
        for endpoint in [peer, copy, restarted] { try await endpoint.stop() }
    }

    @Test("a peer that starts connects to the original, although only the copy dials it")
    func startingPeer() async throws {
        let original = try await start(2, run: 20, peers: [1: Self.nowhere])
        let copy = try await start(2, run: 21, peers: [1: Self.nowhere])
        let peer = try await start(1, run: 10, peers: [2: original.port])
        try await tell(copy, of: 1, at: peer.port)
        try await peer.wait("the verdict") { $0.transport?.peer(number(2))?.copyRuns == [21] }
        #expect(try await peer.run { $0.seen.map(\.runID) } == [20])
        for endpoint in [peer, original, copy] { try await endpoint.stop() }
    }

    @Test(
        "a restarted server replaces a connection that still looks open, also one of release 0.6", arguments: [0, 20])
    func staleConnection(formerRun: UInt64) async throws {
        let peer = try await start(1, run: 10, peers: [2: Self.nowhere])
        // It stands for the open connection, and never dials again.
        let former = try await start(2, run: formerRun, peers: [1: peer.port])
        try await former.wait("the former process") { $0.isConnected(to: 1) }
        try await tell(former, of: 1, at: Self.nowhere)
        let restarted = try await start(2, run: 21, peers: [1: peer.port])
        try await tell(peer, of: 2, at: restarted.port)
        try await peer.wait("the new process") { $0.seen.last?.runID == 21 }
        for endpoint in [peer, former, restarted] { try await endpoint.stop() }
    }

    @Test("two generations connect only if each reaches the other", arguments: [1, 9] as [UInt32])
    func generations(generation: UInt32) async throws {
        let peer = try await start(1, run: 10, generation: 5, peers: [2: Self.nowhere])
        let other = try await start(2, run: 20, generation: generation, peers: [1: peer.port])
        try await waitForRefusals(of: other)
        #expect(try await peer.run { $0.seen.isEmpty })
        try await tell(peer, of: 2, at: other.port)
        try await peer.wait("the moved server") { $0.isConnected(to: 2) }
        for endpoint in [peer, other] { try await endpoint.stop() }
    }
}
