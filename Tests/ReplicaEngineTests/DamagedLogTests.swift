import Consensus
import CoreTypes
import DurableLog
import PeerWire
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("Replicas with corrupt logs")
struct DamagedLogTests {
    @Test("a replica that cannot read a value needed by a new leader stops, and reports the loss after a restart")
    func unreadableForLeader() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let others = cluster.replicas.filter { $0 !== leader }
        let (holder, other) = (others[0], others[1])
        cluster.isolated = [other.identity.replica]
        // The holder accepts the value, but does not learn that it is chosen.
        cluster.loses = { sender, _, body in
            guard sender == leader.identity.replica,
                case .consensus(.accept)? = try? PeerWire.decode(body.span.bytes).message
            else { return sender == leader.identity.replica }
            return false
        }
        leader.create("/only-here")
        cluster.settle()
        #expect(leader.has("/only-here") && !holder.has("/only-here"))
        for replica in cluster.replicas { replica.crash() }
        for replica in others { try replica.start(now: cluster.now) }
        cluster.isolated = []
        cluster.loses = { _, _, _ in false }
        holder.failLogReads(true)
        // The values read during startup are no longer cached.
        #expect(holder.engine?.slots.readChosen(Slot(rawValue: 1)) == nil)
        other.engine?.campaign()
        cluster.pass(milliseconds: 1_000)
        #expect(holder.engine?.stopReason?.contains("cannot be read from the log") == true)
        #expect(!other.has("/only-here"))
        holder.crash()
        #expect(holder.damageLog(at: "/only-here"))
        for replica in [holder, leader] { try replica.start(now: cluster.now) }
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        for replica in cluster.replicas { #expect(replica.has("/only-here")) }
    }

    @Test(
        "a superseded value is never sent in place of the chosen one, even if that becomes corrupt at run time"
    )
    func supersededValue() throws {
        let cluster = try TestCluster.serving()
        let former = try #require(cluster.leader)
        let slot = try #require(former.engine?.appliedSlot.next)
        cluster.isolated = [former.identity.replica]
        former.create("/superseded")
        cluster.settle()
        cluster.wait("another leader") { cluster.leader != nil }
        let leader = try #require(cluster.leader)
        leader.create("/chosen")
        cluster.isolated = []
        cluster.wait("the chosen value") { former.has("/chosen") }
        // The log drops its index of a full segment once checkpoints have covered it for a while.
        for number in 0..<60 {
            leader.submit(.create) { $0.append(createRequest: "/n\(number)", data: Array(repeating: 7, count: 8_000)) }
            cluster.settle()
        }
        cluster.wait("the last one") { former.has("/n59") }
        for number in 0..<10 {
            leader.create("/checkpoint\(number)")
            cluster.wait("the znode") { former.has("/checkpoint\(number)") }
            former.engine?.requestCheckpoint()
            cluster.settle()
        }
        #expect(former.damageGroup(of: "/chosen"))
        former.outbox.removeAll()
        let fetch = ByteBuilder()
        PeerWire.append(.consensus(.fetch(first: slot, last: slot)), payload: RawSpan(), to: fetch)
        try former.engine?.receive(fetch.bytes, from: leader.identity)
        former.work()
        let answers = former.outbox.compactMap { try? PeerWire.decode($0.body.span.bytes).message }
        #expect(answers.contains(.consensus(.unavailable(firstSlot: slot.next))), "\(answers)")
    }

    @Test("values that no peer can read from its log arrive in a snapshot")
    func unreadableForEverybody() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let away = try #require(cluster.replicas.first { $0 !== leader })
        cluster.isolated = [away.identity.replica]
        for number in 0..<30 {
            leader.create("/n\(number)")
            cluster.settle()
        }
        for replica in cluster.replicas where replica !== away { replica.failLogReads(true) }
        cluster.isolated = []
        cluster.wait("the last znode", milliseconds: 20_000) { away.has("/n29") }
        #expect(away.engine?.status.counters.installations == 1)
        for replica in cluster.replicas { replica.failLogReads(false) }
        cluster.expectAgreement()
    }

    @Test("a leader that cannot fetch a corrupt value steps down before the outage reaches three seconds")
    func corruptLeader() throws {
        let cluster = try TestCluster.serving()
        let damaged = try #require(cluster.replicas.first { $0 !== cluster.leader })
        // It accepts the value, and learns that it is chosen only after a restart.
        cluster.loses = { _, receiver, body in
            if case .consensus(.accept)? = try? PeerWire.decode(body.span.bytes).message { return false }
            return receiver == damaged.identity.replica
        }
        cluster.leader?.create("/value")
        cluster.settle()
        damaged.crash()
        try damaged.start(now: cluster.now)
        damaged.failLogReads(true)
        cluster.loses = { _, _, body in
            switch try? PeerWire.decode(body.span.bytes).message {
            case .consensus(.learn)?, .consensus(.held)?, .snapshotPiece?: true
            default: false
            }
        }
        cluster.pass(milliseconds: 200)
        damaged.engine?.campaign()
        cluster.pass(milliseconds: 2_500)
        let notices = try #require(damaged.engine).takeNotices().map(\.description)
        #expect(notices.contains { $0.contains("reason=a committed write is corrupt") }, "\(notices)")
        #expect(cluster.leader != nil && cluster.leader !== damaged)
    }

    @Test("a corrupt value is fetched from a peer, whichever replica leads", arguments: [0, 1, 2], ["/n3", "/n29"])
    func damage(place: Int, path: String) throws {
        let cluster = try TestCluster.serving()
        let writer = cluster.replicas[2]
        for number in 0..<30 {
            writer.create("/n\(number)")
            cluster.settle()
        }
        cluster.pass(milliseconds: 500)
        for replica in cluster.replicas { replica.crash() }
        let isDamaged = cluster.replicas[place].damageLog(at: path)
        #expect(isDamaged)
        for replica in cluster.replicas { try replica.start(now: cluster.now) }
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        for replica in cluster.replicas { #expect((0..<30).allSatisfy { replica.has("/n\($0)") }) }
        // Restart again to check that the fetched value was also written to the local log.
        for replica in cluster.replicas { replica.crash() }
        for replica in cluster.replicas { try replica.start(now: cluster.now) }
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
    }
}
