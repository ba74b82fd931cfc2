import Consensus
import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("An idle cluster member rests")
struct RestTests {
    private let cluster: TestCluster
    private let leader: TestReplica
    private let follower: TestReplica

    init() throws {
        let cluster = try TestCluster.serving()
        cluster.pass(milliseconds: 1_000)
        let leader = try #require(cluster.leader)
        self.cluster = cluster
        self.leader = leader
        follower = try #require(cluster.replicas.first { $0 !== leader })
    }

    /// The milliseconds until a replica's next tick.
    private func pause(of replica: TestReplica, mayRest: Bool = true) throws -> UInt64 {
        try #require(replica.engine).planTick(mayRest: mayRest).rawValue - cluster.now.rawValue
    }

    @Test("a follower sleeps for 100 ms, and a leader until its next heartbeat")
    func idle() throws {
        var pauses = Set<UInt64>()
        for _ in 0..<4 {
            #expect(try pause(of: follower) == 100 && pause(of: follower, mayRest: false) == 10)
            pauses.insert(try pause(of: leader))
            cluster.pass(milliseconds: 10)
        }
        #expect(pauses == [10, 20, 30, 40])
    }

    @Test("a write in flight or a lost leader ends the rest")
    func busy() throws {
        for replica in cluster.replicas { replica.writesLeft = 0 }
        follower.create("/waiting")
        cluster.settle()
        #expect(try pause(of: follower) == 10 && pause(of: leader) == 10)
        for replica in cluster.replicas { replica.writesLeft = nil }
        cluster.pass(milliseconds: 200)
        #expect(try pause(of: follower) == 100)
        follower.engine?.peerDisconnected(leader.identity.replica)
        #expect(try pause(of: follower) < 100)
    }

    @Test("input advances the clock within a rest, but not across a pause of the process")
    func clock() throws {
        let engine = try #require(follower.engine)
        #expect(try pause(of: follower) == 100)
        engine.noteInput(at: cluster.now.adding(milliseconds: 35))
        #expect(engine.time.now == cluster.now.adding(milliseconds: 35))
        engine.noteInput(at: cluster.now.adding(milliseconds: 5_000))
        #expect(engine.time.now == cluster.now.adding(milliseconds: 100))
        engine.tick(now: cluster.now.adding(milliseconds: 5_000))
        #expect(engine.leader == leader.identity.replica && !engine.isResting)
    }
}
