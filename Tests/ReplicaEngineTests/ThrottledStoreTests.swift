import CoreTypes
import DurableLog
import Testing

@testable import ReplicaEngine

@Suite("Stores that throttle a cluster's writes")
struct ThrottledStoreTests {
    /// Makes the replica wait for a checkpoint until its throttle is opened.
    private func throttle(_ replica: TestReplica, now: Tick) {
        replica.engine?.scheduler.began(.checkpoint, now: now)
        replica.engine?.scheduler.throttle = WriteThrottle(frozenByteCount: 1, share: 0)
    }

    @Test("followers with a backlog slow the leader only if its quorum needs them, and never stop it")
    func throttledFollowers() throws {
        let cluster = try TestCluster.serving { $0.log.segmentByteCount = 16 << 20 }
        let leader = try #require(cluster.leader)
        let followers = cluster.replicas.filter { $0 !== leader }
        for follower in followers { throttle(follower, now: cluster.now) }
        for number in 0..<5 {
            leader.create("/\(number)", data: [UInt8](repeating: 1, count: 900_000))
            cluster.pass(milliseconds: 10)
        }
        #expect(leader.has("/3"))
        leader.create("/delayed")
        cluster.pass(milliseconds: 500)
        #expect(!leader.has("/delayed"))
        cluster.wait("the delayed write", milliseconds: 2_000) { leader.has("/delayed") }
        followers[0].engine?.scheduler.throttle = .open
        leader.create("/prompt")
        cluster.wait("a write with one able follower", milliseconds: 200) { leader.has("/prompt") }
    }

    @Test("a leader steps down for a checkpoint that stalls, but not for one that admits writes")
    func throttledLeader() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        for number in 0..<8 {
            leader.engine?.scheduler.throttle = .open
            cluster.settle()
            throttle(leader, now: cluster.now)
            leader.create("/\(number)")
            cluster.settle()
            cluster.pass(milliseconds: 1_000)
            #expect(leader.isServing && !leader.has("/\(number)"))
        }
        cluster.wait("another leader", milliseconds: 10_000) { !leader.isServing }
    }
}
