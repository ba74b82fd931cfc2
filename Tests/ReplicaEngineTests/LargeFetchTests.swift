import Consensus
import CoreTypes
import DurableLog
import Testing

@testable import ReplicaEngine

@Suite("Fetching a large value")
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
}
