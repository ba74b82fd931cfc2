import Consensus
import CoreTypes
import PeerWire
import Testing

@testable import ReplicaEngine

@Suite("Large values on limited links")
struct BulkTrafficTests {
    private let large = [UInt8](repeating: 7, count: BulkTraffic.byteCountMin)

    @Test("a stall of a second causes an election only without large values", arguments: [false, true])
    func stall(isLarge: Bool) throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        leader.create("/a", data: isLarge ? large : [])
        cluster.wait("the write") { !leader.replies.isEmpty }
        cluster.pass(milliseconds: 100)
        cluster.isolated = [leader.identity.replica]
        cluster.pass(milliseconds: 1_000)
        #expect(leader.isServing == isLarge && (cluster.leader == nil) == isLarge)
    }

    @Test("a follower whose values only trickle from the leader fetches them from another follower")
    func detour() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        leader.create("/a", data: large)
        cluster.wait("the write") { follower.has("/a") }
        cluster.loses = { sender, receiver, body in
            sender == leader.identity.replica && receiver == follower.identity.replica
                && !PeerWire.isUrgent(body.span.bytes)
        }
        for number in 0..<30 {
            follower.engine?.transferProgressed(.incoming, with: leader.identity.replica)
            leader.create("/n\(number)")
            cluster.pass(milliseconds: 50)
        }
        #expect(follower.has("/n0"))
    }

    @Test("an inherited value is sent again only after its link has been idle")
    func held() {
        var bulk = BulkTraffic()
        let ballot = Ballot(round: 2, replica: ReplicaID(rawValue: 1))
        let sent = stride(from: UInt64(0), through: 4_000, by: 100).filter { time in
            let now = Tick(rawValue: time)
            if time <= 3_000 { bulk.noteProgress(to: ballot.replica, now: now) }
            return bulk.admitHeld(Slot(rawValue: 5), byteCount: large.count, for: ballot, now: now)
        }
        #expect(sent == [0, 4_000])
    }
}
