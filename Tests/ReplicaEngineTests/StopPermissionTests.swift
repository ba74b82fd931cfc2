import Consensus
import CoreTypes
import TestSupport
import Testing

@testable import ReplicaEngine

struct StopPermissionTests {
    private func connected(count: Int = 3, observers: Int = 0) throws -> TestCluster {
        let cluster = try TestCluster.serving(count: count, observers: observers)
        for replica in cluster.replicas {
            for other in cluster.replicas where other !== replica {
                replica.engine?.peerConnected(other.identity.replica)
            }
        }
        cluster.pass(milliseconds: 500)
        return cluster
    }

    private func ask(_ replica: TestReplica, in cluster: TestCluster) -> StopPermissions.Answer? {
        replica.engine?.stops.ask()
        cluster.pass(milliseconds: 300)
        defer { replica.engine?.stops.stopAsking() }
        return replica.engine?.stops.answer
    }

    @Test("of all voters that ask at once, only a minority may stop", arguments: 1...5)
    func simultaneous(count: Int) throws {
        let cluster = try connected(count: count, observers: 1)
        for replica in cluster.replicas { replica.engine?.stops.ask() }
        cluster.pass(milliseconds: 300)
        let answers = cluster.replicas.compactMap { $0.engine?.stops.answer }
        #expect(answers.count == count + 1 && answers.last == .granted)
        #expect(answers.dropLast().count { $0 == .granted } == (count - 1) / 2)
    }

    @Test("a permission outlives its leader, until it is returned or expires")
    func lifetime() throws {
        let cluster = try connected()
        #expect(ask(cluster[1], in: cluster) == .granted)
        let former = cluster.leader
        former?.engine?.transferLeadership()
        cluster.pass(milliseconds: 1_500)
        #expect(cluster.leader !== former)
        #expect(ask(cluster[2], in: cluster) == .refused("server 1 has permission to stop"))
        cluster[1].engine?.stops.cancel()
        cluster.pass(milliseconds: 200)
        #expect(ask(cluster[2], in: cluster) == .granted)
        cluster.pass(milliseconds: 115_000)
        #expect(ask(cluster[3], in: cluster) == .refused("server 2 has permission to stop"))
        cluster.pass(milliseconds: 5_000)
        #expect(ask(cluster[3], in: cluster) == .granted)
    }

    @Test("a reconfiguration does not count on a server that may stop")
    func reconfiguration() throws {
        let cluster = try TestCluster.changeable()
        #expect(ask(cluster[1], in: cluster) == .granted)
        let engine = try #require(cluster[2].engine)
        #expect(throws: ServerChangeRefusal.self) { try engine.plan(ServerChange(leaving: ["3"])) }
        _ = try engine.plan(ServerChange(leaving: ["1"]))
    }

    @Test("the leader may not stop while the followers do not reach each other")
    func brokenLink() throws {
        let cluster = try connected()
        let leader = try #require(cluster.leader)
        let ids = cluster.replicas.filter { $0 !== leader }.map(\.identity.replica)
        cluster.loses = { sender, receiver, _ in [sender, receiver] == ids }
        cluster.pass(milliseconds: 2_500)
        #expect(cluster.replicas.allSatisfy { $0.engine?.stops.brokenLinks == [ids.map { ServerID($0) }] })
        #expect(
            ask(leader, in: cluster)
                == .refused("servers \(ids[0].rawValue) and \(ids[1].rawValue) do not reach each other"))
        #expect(ask(cluster[ids[0].rawValue], in: cluster) == .granted)
    }

    @Test("a voter whose disk hangs is behind, although it applies every write")
    func hungDisk() throws {
        let cluster = try connected()
        let followers = cluster.replicas.filter { $0 !== cluster.leader }
        followers[1].writesLeft = 0
        cluster.leader?.create("/a")
        cluster.pass(milliseconds: 8_000)
        #expect(ask(followers[0], in: cluster) == .granted)
        followers[0].engine?.stops.cancel()
        cluster.pass(milliseconds: 4_000)
        #expect(followers[1].has("/a"))
        let id = followers[1].identity.replica.rawValue
        #expect(ask(followers[0], in: cluster) == .refused("server \(id) is behind"))
        followers[1].writesLeft = nil
        cluster.pass(milliseconds: 2_500)
        #expect(ask(followers[0], in: cluster) == .granted)
    }

    @Test("the leader may not stop while the disks of both followers hang, although no slot is chosen")
    func hungQuorum() throws {
        let cluster = try connected()
        let leader = try #require(cluster.leader)
        leader.create("/before")
        cluster.pass(milliseconds: 500)
        for follower in cluster.replicas where follower !== leader { follower.writesLeft = 0 }
        leader.create("/a")
        cluster.pass(milliseconds: 12_000)
        #expect(cluster.replicas.allSatisfy { $0.engine?.isQuorumStalled == true })
        #expect(leader.engine?.stalledServers.count == 2)
        for replica in cluster.replicas { #expect(ask(replica, in: cluster) != .granted) }
        for replica in cluster.replicas { replica.writesLeft = nil }
        cluster.pass(milliseconds: 2_500)
        #expect(ask(leader, in: cluster) == .granted)
    }

    @Test("a missing voter is noticed")
    func missingVoter() throws {
        let cluster = try connected()
        let followers = cluster.replicas.filter { $0 !== cluster.leader }
        #expect(ask(followers[0], in: cluster) == .granted)
        cluster.isolated = [followers[1].identity.replica]
        cluster.pass(milliseconds: 2_500)
        #expect(ask(followers[0], in: cluster) == .refused("server \(followers[1].identity.replica.rawValue) is away"))
        #expect(ask(followers[1], in: cluster) == nil)
    }

    @Test(
        "elections and partitions never leave two of three voters with a permission",
        arguments: 1...6 as ClosedRange<UInt64>)
    func elections(seed: UInt64) throws {
        let cluster = try connected()
        var random = SplitMix64(seed: seed)
        var grantCount = 0
        for _ in 0..<400 {
            let replica = try #require(cluster.replicas.randomElement(using: &random))
            switch Int.random(in: 0..<16, using: &random) {
            case 0: cluster.leader?.engine?.transferLeadership()
            case 1: cluster.isolated = [replica.identity.replica]
            case 2...5: cluster.isolated = []
            case 6...9: replica.engine?.stops.cancel()
            default: replica.engine?.stops.ask()
            }
            cluster.pass(milliseconds: .random(in: 0...100, using: &random))
            let count = cluster.replicas.count { $0.engine?.stops.mayStop($0.identity.replica) == true }
            try #require(count <= 1)
            grantCount += count
        }
        #expect(grantCount > 0)
    }
}
