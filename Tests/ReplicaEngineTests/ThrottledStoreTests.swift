import Consensus
import CoreTypes
import DurableLog
import Testing

@testable import ReplicaEngine

@Suite("Stores that throttle a cluster's writes")
struct ThrottledStoreTests {
    private static let deltaByteCountMax = 4 << 20

    /// A cluster whose deltas are at the size at which a throttle stops writers. No checkpoint ends.
    private func cluster() throws -> TestCluster {
        let cluster = try TestCluster.serving { options in
            options.log.segmentByteCount = 16 << 20
            options.deltaByteCountMax = Self.deltaByteCountMax
            options.replayMillisecondsCheckpoint = 1 << 40
        }
        for replica in cluster.replicas {
            replica.isMaintenanceHeld = true
            for other in cluster.replicas where other !== replica {
                replica.engine?.peerConnected(other.identity.replica)
            }
        }
        cluster.leader?.create("/large", data: [UInt8](repeating: 1, count: Self.deltaByteCountMax / 4))
        cluster.pass(milliseconds: 500)
        return cluster
    }

    /// Makes the replica wait for a checkpoint until its throttle is opened.
    private func throttle(_ replica: TestReplica, now: Tick) {
        let scheduler = replica.engine?.maintenance.scheduler
        scheduler?.apply(0, delta: 1)
        scheduler?.checkpointBegan(now: now, isNew: true)
        scheduler?.apply(0, delta: Self.deltaByteCountMax / 4)
    }

    private func openThrottle(of replica: TestReplica) {
        replica.engine?.maintenance.scheduler.checkpointWriteBegan()
        replica.engine?.maintenance.scheduler.noteCheckpointProgress(fraction: 1)
    }

    @Test("throttled followers keep applying, slow the leader only if its quorum needs them, and never stop it")
    func throttledFollowers() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        let followers = cluster.replicas.filter { $0 !== leader }
        for follower in followers { throttle(follower, now: cluster.now) }
        cluster.pass(milliseconds: 10)
        leader.create("/delayed")
        cluster.pass(milliseconds: 500)
        #expect(!leader.has("/delayed"))
        cluster.wait("the delayed write", milliseconds: 2_000) { followers.allSatisfy { $0.has("/delayed") } }
        leader.create("/light")
        cluster.wait("a write after little growth", milliseconds: 200) { leader.has("/light") }
        leader.create("/growth", data: [UInt8](repeating: 1, count: 300_000))
        cluster.pass(milliseconds: 100)
        openThrottle(of: followers[0])
        leader.create("/prompt")
        cluster.wait("a write with one able follower", milliseconds: 200) { leader.has("/prompt") }
    }

    @Test("a leader steps down for a checkpoint that stalls, but not for one that admits writes")
    func throttledLeader() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        for number in 0..<8 {
            openThrottle(of: leader)
            cluster.settle()
            throttle(leader, now: cluster.now)
            leader.create("/\(number)")
            cluster.settle()
            cluster.pass(milliseconds: 1_000)
            #expect(leader.isServing && !leader.has("/\(number)"))
        }
        cluster.wait("another leader", milliseconds: 10_000) { !leader.isServing }
    }

    @Test("a leader keeps its role if the other stores are as slow")
    func equallySlow() throws {
        let cluster = try cluster()
        let leader = try #require(cluster.leader)
        for replica in cluster.replicas { throttle(replica, now: cluster.now) }
        leader.create("/waiting")
        let ballot = leader.engine?.consensus.state.promised
        cluster.pass(milliseconds: 20_000)
        #expect(leader.isServing && leader.engine?.consensus.state.promised == ballot && !leader.has("/waiting"))
    }
}
