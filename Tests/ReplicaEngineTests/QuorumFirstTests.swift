import Consensus
import CoreTypes
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("An unbatched command goes to a quorum first")
struct QuorumFirstTests {
    /// A cluster in which only the leader has a client.
    private func withoutOtherClients() throws -> (TestCluster, leader: TestReplica) {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        for replica in cluster.replicas where replica !== leader { replica.submit(.closeSession) { _ in } }
        cluster.wait("no sessions") { leader.engine?.read { $0.sessionCount } == 1 }
        leader.create("/first")
        cluster.settle()
        return (cluster, leader)
    }

    @Test("a single command goes to a quorum at once and to the others later; several commands go to all at once")
    func quorumFirst() throws {
        let (cluster, leader) = try withoutOtherClients()
        leader.later.removeAll()
        leader.create("/alone")
        cluster.settle()
        let spared = try #require(leader.later.first)
        // Two messages were delayed: the value, and the notice that it is chosen.
        #expect(leader.later == [spared, spared])
        #expect(cluster[spared.rawValue].has("/alone"))

        cluster.loses = { sender, receiver, _ in sender == leader.identity.replica && receiver == spared }
        leader.create("/without")
        cluster.settle()
        #expect(leader.has("/without") && !cluster[spared.rawValue].has("/without"))
        cluster.loses = { _, _, _ in false }

        leader.later.removeAll()
        for number in 0..<5 { leader.create("/several-\(number)") }
        cluster.settle()
        // The notice that they are chosen may still be delayed.
        #expect(leader.later.count <= 1)
        cluster.wait("the one that missed something") { cluster[spared.rawValue].has("/without") }
    }

    @Test("messages to a replica are no longer delayed once it has a client")
    func quorumFirstWithClients() throws {
        let (cluster, leader) = try withoutOtherClients()
        leader.create("/alone")
        cluster.settle()
        let spared = try #require(leader.later.last)
        leader.later.removeAll()
        cluster[spared.rawValue].open()
        cluster.settle()
        leader.create("/third")
        cluster.settle()
        #expect(leader.later.isEmpty)
        cluster[spared.rawValue].submit(.closeSession) { _ in }
        cluster.settle()
        leader.create("/fourth")
        cluster.settle()
        #expect(!leader.later.isEmpty)
    }

    @Test("no messages are delayed after one of the fastest peers disconnects")
    func quorumFirstAfterLoss() throws {
        let (cluster, leader) = try withoutOtherClients()
        leader.create("/alone")
        cluster.settle()
        let spared = try #require(leader.later.last)
        let quick = try #require(cluster.replicas.first { $0 !== leader && $0.identity.replica != spared })
        leader.later.removeAll()
        leader.engine?.peerDisconnected(quick.identity.replica)
        leader.create("/third")
        leader.work()
        #expect(leader.later.isEmpty && !leader.outbox.isEmpty)
        cluster.settle()
        #expect(leader.has("/third"))
    }

    @Test("an observer that acknowledges first does not count as one of the fastest peers")
    func quorumFirstWithObserver() throws {
        let cluster = try TestCluster(count: 3, observers: 1)
        cluster.wait("a leader") { cluster.leader != nil }
        let leader = try #require(cluster.leader)
        leader.open()
        cluster.wait("a session") { leader.session != .none }
        let observer = cluster[4].identity.replica
        cluster.loses = { _, receiver, _ in receiver != observer && receiver != leader.identity.replica }
        leader.create("/first")
        cluster.settle()
        cluster.loses = { _, _, _ in false }
        cluster.wait("a quorum") { leader.has("/first") }
        #expect(leader.engine?.replication.sender.quickest.members.contains(observer) == false)
        leader.later.removeAll()
        leader.create("/alone")
        cluster.settle()
        #expect(leader.later.contains(observer))
    }
}
