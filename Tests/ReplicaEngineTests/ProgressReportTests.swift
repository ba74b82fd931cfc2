import Consensus
import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Progress reports")
struct ProgressReportTests {
    @Test("a leader learns that its voters became stale while its links were down")
    func lostReports() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader)
        let engine = try #require(leader.engine)
        let voters = cluster.replicas.filter { $0 !== leader }.map(\.identity.replica)
        // A large value raises the election timeout above the outage.
        leader.create("/a", data: [UInt8](repeating: 7, count: BulkTraffic.byteCountMin))
        cluster.wait("the write") { !leader.replies.isEmpty }
        cluster.pass(milliseconds: 100)
        cluster.isolated = [leader.identity.replica]
        cluster.pass(milliseconds: 1_200)
        cluster.isolated = []
        cluster.wait("the reports", milliseconds: 200) { voters.allSatisfy { engine.health(of: $0) == .behind } }
        cluster.wait("the recovery") { voters.allSatisfy { engine.health(of: $0) == .current } }
    }

    @Test("a leader whose links flap is replaced", arguments: [900, 1_100, 1_300] as [UInt64], [80, 150] as [UInt64])
    func flappingLinks(downMilliseconds: UInt64, upMilliseconds: UInt64) throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader)
        leader.create("/a", data: [UInt8](repeating: 7, count: BulkTraffic.byteCountMin))
        cluster.wait("the write") { !leader.replies.isEmpty }
        cluster.pass(milliseconds: 100)
        for _ in 0..<4 where cluster.leader === leader {
            cluster.isolated = [leader.identity.replica]
            cluster.pass(milliseconds: downMilliseconds)
            cluster.isolated = []
            cluster.pass(milliseconds: upMilliseconds)
        }
        #expect(cluster.leader != nil && cluster.leader !== leader)
    }
}
