import CoreTypes
import ReplicaEngine
import SystemPackage
import Testing
import ZooKeeperWire

@testable import DirectoryTools
@testable import ZooKeeperMigration

/// The exchanges that a real leader cannot be made to produce on demand.
@Suite("Observing ZooKeeper's leader")
struct ZooKeeperObserverTests {
    /// Sends packets of the given types and zxid counters, and then closes the connection.
    private final class Script: LeaderConnection {
        let name = "leader"
        var packets: [(type: Int32, counter: Int64)]
        var received: [UInt8] = []

        init(_ packets: [(type: Int32, counter: Int64)]) { self.packets = packets }

        func send(_ bytes: [UInt8]) { received += bytes }
        func expectPings() {}

        func receive() throws(EngineError) -> [UInt8] {
            if packets.isEmpty { throw EngineError(.stopped, "closed") }
            let (packet, bytes) = (packets.removeFirst(), ByteBuilder())
            let zxid: Int64 = 1 << 32 + packet.counter
            bytes.append(bigEndian: packet.type)
            bytes.append(bigEndian: zxid)
            bytes.append(juteVectorCount: 32)
            bytes.append(zeros: 12)
            bytes.append(bigEndian: zxid)
            bytes.append(zeros: 12)
            bytes.appendJuteNull()
            return [UInt8](copying: bytes.bytes)
        }
    }

    /// LEADERINFO, DIFF, PROPOSAL, COMMIT, NEWLEADER and UPTODATE.
    private let sync: [(type: Int32, counter: Int64)] = [(17, 0), (13, 2), (2, 2), (4, 2), (10, 0), (12, 0)]

    private func follow(_ script: Script, byteCountMax: Int = 4_096, step: Int64 = 0) -> (count: Int, reason: String) {
        let feed = FollowFeed(byteCountMax: byteCountMax)
        var time: Int64 = 0
        let observer = ZooKeeperObserver(feed, after: Zxid(epoch: 1).next, folder: "unused") {
            time += step
            return WallClockTime(rawValue: time)
        }
        do { try observer.follow(script) } catch { return (feed.status.pendingCount, "\(error)") }
    }

    @Test("the observer reports no epoch, and acknowledges no proposal")
    func exchange() throws {
        let script = Script(sync + [(8, 2), (8, 3), (5, 3)])
        #expect(follow(script).count == 2)
        #expect(try script.received == goldenBytes("observer.txt"))
    }

    @Test("nothing is taken from a leader without a quorum, or after a gap")
    func uncommitted() {
        #expect(follow(Script(sync.dropLast())).count == 0)
        let gap = follow(Script(sync + [(8, 4)]))
        #expect(gap.count == 1 && gap.reason.contains("requesting a snapshot"))
    }

    @Test("a snapshot that was not requested does not replace the copy")
    func unwantedSnapshot() { #expect(follow(Script([(17, 0), (15, 9)])).reason.contains("no longer offers")) }

    @Test("a lagging observer disconnects")
    func lag() {
        let packets = sync + [(8, 3), (8, 4), (8, 5), (8, 6)]
        for result in [follow(Script(packets), byteCountMax: 300), follow(Script(packets), step: 6_000)] {
            #expect(result.count == 3 && result.reason.contains("lagging"))
        }
    }
}
