import Consensus
import CoreTypes
import DurableLog
import PeerWire
import Testing

@testable import ReplicaEngine

@Suite("Large fetches")
struct LargeFetchTests {
    @Test("repeated fetches queue no copies of a value in transit, and a lost one is sent again")
    func isNotRepeatedAtOnce() throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1) { options in
            options.log.segmentByteCount = 16 << 20
            options.clock = { [start = options.clock()] in start }
        }
        cluster.isolated = [cluster[2].identity.replica]
        cluster[1].create("/large", data: [UInt8](repeating: 1, count: 10 << 20))
        cluster.pass(milliseconds: 500)
        var copyCount = 0
        cluster.isolated = []
        cluster.loses = { _, _, body in
            if body.count > 1 << 20 { copyCount += 1 }
            return body.count > 1 << 20 && copyCount == 1
        }
        cluster.wait("the first response") { copyCount == 1 }
        cluster.pass(milliseconds: 300)
        #expect(copyCount == 1)
        cluster.wait("the second response") { cluster[2].has("/large") }
    }

    @Test("a donor keeps committing while its log is being read, and one response carries more than a window of slots")
    func readsInBackground() throws {
        let cluster = try TestCluster.serving { $0.log.segmentByteCount = 16 << 20 }
        let leader = try #require(cluster.leader)
        let absent = try #require(cluster.replicas.first { $0 !== leader })
        cluster.isolated = [absent.identity.replica]
        for number in 0..<4 * Limits.windowSlotCountMax {
            leader.create("/\(number)")
            cluster.settle()
        }
        for replica in cluster.replicas { replica.areReadsHeld = true }
        cluster.isolated = []
        cluster.pass(milliseconds: 300)
        leader.create("/meanwhile")
        cluster.pass(milliseconds: 10)
        #expect(leader.has("/meanwhile") && !absent.has("/900"))
        cluster.loses = { _, _, body in
            if case .consensus(.fetch)? = try? PeerWire.decode(body.span.bytes).message { true } else { false }
        }
        for replica in cluster.replicas { replica.areReadsHeld = false }
        cluster.settle()
        #expect(absent.has("/1023"))
    }

    @Test("a replica needs no second fetch for the slots that were proposed during the first")
    func earlyAccepts() throws {
        let cluster = try TestCluster.serving { $0.log.segmentByteCount = 16 << 20 }
        let leader = try #require(cluster.leader)
        let lagging = try #require(cluster.replicas.first { $0 !== leader })
        cluster.isolated = [lagging.identity.replica]
        leader.create("/missed")
        cluster.pass(milliseconds: 20)
        for replica in cluster.replicas { replica.areReadsHeld = true }
        cluster.isolated = []
        for number in 0..<4 * Limits.windowSlotCountMax {
            leader.create("/\(number)")
            cluster.settle()
        }
        #expect(!lagging.has("/missed"))
        cluster.loses = { _, _, body in
            if case .consensus(.fetch)? = try? PeerWire.decode(body.span.bytes).message { true } else { false }
        }
        for replica in cluster.replicas { replica.areReadsHeld = false }
        cluster.pass(milliseconds: 10)
        #expect(lagging.has("/1023"))
    }
}
