import Consensus
import CoreTypes
import PeerWire
import Testing

@testable import ReplicaEngine

@Suite("A follower learns from the votes")
struct EarlyLearningTests {
    private let cluster: TestCluster
    private let leader: TestReplica
    private let followers: [TestReplica]

    init() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        for replica in cluster.replicas {
            for peer in cluster.replicas where peer !== replica { replica.engine?.peerConnected(peer.identity.replica) }
        }
        cluster.wait("shared votes") { leader.engine?.consensus.state.sharesVotes == true }
        for replica in cluster.replicas { replica.forgetReplies() }
        self.cluster = cluster
        self.leader = leader
        followers = cluster.replicas.filter { $0 !== leader }
    }

    private func loseAcknowledgements() {
        cluster.loses = { _, _, body in
            guard case (.consensus(.accepted), _)? = try? PeerWire.decode(body.span.bytes) else { return false }
            return true
        }
    }

    @Test("a write is answered before the leader has applied it, and the leader's sync waits for it")
    func beforeLeader() {
        loseAcknowledgements()
        followers[0].create("/early")
        cluster.settle()
        #expect(followers[0].replies.count == 1 && followers[1].has("/early") && !leader.has("/early"))
        let written = cluster.now
        leader.sync(1)
        cluster.pass(milliseconds: 200)
        #expect(leader.replies.isEmpty && leader.engine?.confirmedTick ?? written <= written)
        cluster.loses = { _, _, _ in false }
        cluster.wait("the sync") { leader.replies == ["sync 1"] }
        #expect(leader.has("/early"))
    }

    @Test("all replicas stay fresh and answer a sync while the followers' disks hang")
    func hungDisks() {
        for follower in followers { follower.writesLeft = 0 }
        leader.create("/waiting")
        cluster.settle()
        followers[0].sync(1)
        cluster.pass(milliseconds: 1_000)
        #expect(followers[0].replies == ["sync 1"] && !leader.has("/waiting"))
        for replica in cluster.replicas { #expect(replica.engine?.unconfirmedMilliseconds ?? .max < 300) }
    }

    @Test("the leader shares no vote while a voter is away")
    func missingVoter() {
        followers[1].crash()
        cluster.wait("the end of shared votes") { leader.engine?.consensus.state.sharesVotes == false }
        loseAcknowledgements()
        followers[0].create("/late")
        cluster.settle()
        #expect(!followers[0].has("/late"))
    }

    @Test("digests are compared every second although the followers are always ahead of the leader")
    func digests() throws {
        loseAcknowledgements()
        let engine = try #require(followers[0].engine)
        let before = engine.counters.agreedDigests
        for number in 0..<30 {
            followers[0].create("/n\(number)")
            cluster.pass(milliseconds: 40)
        }
        #expect(engine.counters.agreedDigests > before)
    }
}
