import Consensus
import CoreTypes
import PeerWire
import Testing

@testable import ReplicaEngine

@Suite("Batches that share slots")
struct SharedSlotTests {
    private static let writeCount = 2 * Limits.windowSlotCountMax

    /// Submits one write per iteration on a follower while no log syncs, each after a `sync`.
    ///
    /// - Returns: the follower, and the number of slots that its writes took.
    private func writeDuringOneSync() throws -> (TestReplica, UInt64) {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        leader.engine?.peerConnected(follower.identity.replica)
        follower.create("/a")
        cluster.pass(milliseconds: 100)
        follower.forgetReplies()
        let first = try #require(leader.engine?.appliedSlot)
        for replica in cluster.replicas { replica.writesLeft = 0 }
        for number in 0..<Self.writeCount {
            follower.sync(UInt64(number))
            follower.set("/a", to: "\(number)")
            if number.isMultiple(of: 16) { cluster.pass(milliseconds: 10) } else { cluster.settle() }
        }
        for replica in cluster.replicas { replica.writesLeft = nil }
        cluster.wait("all replies") { follower.replies.count == 2 * Self.writeCount }
        cluster.expectAgreement()
        return (follower, try #require(leader.engine?.appliedSlot).rawValue - first.rawValue)
    }

    @Test("the writes of one long sync fit into the window, and keep their order with the reads between them")
    func shared() throws {
        let (follower, slotCount) = try writeDuringOneSync()
        #expect(slotCount < Limits.windowSlotCountMax)
        #expect(follower.replies == (0..<Self.writeCount).flatMap { ["sync \($0)", "executed 0"] })
    }
}
