import CoreTypes
import PeerWire
import PosixIO
import SystemPackage
import Testing
import ZnodeTree

@testable import Consensus
@testable import ReplicaEngine

@Suite("Ordinary accidents")
struct OutageTests {
    /// Lets two replicas accept a write that nobody learns to be chosen, and crashes all.
    private func crashDuringWrite(_ cluster: TestCluster, _ path: String) throws -> (
        holders: [TestReplica], TestReplica
    ) {
        let leader = try #require(cluster.leader)
        let others = cluster.replicas.filter { $0 !== leader }
        cluster.loses = { sender, receiver, _ in
            sender != leader.identity.replica || receiver == others[1].identity.replica
        }
        leader.create(path)
        cluster.settle()
        for replica in cluster.replicas { replica.crash() }
        cluster.loses = { _, _, _ in false }
        return ([leader, others[0]], others[1])
    }

    @Test("a slot that is torn at a quorum is discarded only after every voter has answered")
    func tornAtQuorum() throws {
        let cluster = try TestCluster.serving()
        let (holders, absent) = try crashDuringWrite(cluster, "/torn")
        for holder in holders { #expect(holder.damageLog(at: "/torn")) }
        // The second start finds groups after the torn one.
        for _ in 0..<2 {
            for holder in holders {
                holder.crash()
                try holder.start(now: cluster.now)
            }
            cluster.pass(milliseconds: 3_000)
            #expect(cluster.leader == nil)
            #expect(holders.contains { $0.engine?.consensus.undecidedSlot?.missingVoters == [absent.identity.replica] })
        }
        try absent.start(now: cluster.now)
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        #expect(!absent.has("/torn"))
    }

    @Test("a value that was chosen survives when every later copy of it is torn")
    func tornAboveChosen() throws {
        let cluster = try TestCluster.serving()
        let (holders, absent) = try crashDuringWrite(cluster, "/chosen")
        // A new leader proposes it again, and power fails once more.
        for holder in holders { try holder.start(now: cluster.now) }
        var isProposed = false
        cluster.loses = { _, _, body in
            guard case .consensus(.accepted)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            isProposed = true
            return true
        }
        holders[0].engine?.campaign()
        cluster.settle()
        #expect(isProposed)
        cluster.loses = { _, _, _ in false }
        for holder in holders {
            holder.crash()
            #expect(holder.damageLog(at: "/chosen"))
            try holder.start(now: cluster.now)
        }
        try absent.start(now: cluster.now)
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        #expect(absent.has("/chosen"))
    }

    @Test("a torn record is not counted as chosen, although the header of its group says so")
    func tornAndChosen() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let slow = try #require(cluster.replicas.first { $0 !== leader })
        slow.writesLeft = 0
        leader.create("/torn")
        cluster.pass(milliseconds: 100)
        slow.writesLeft = nil
        slow.work()
        let slot = try #require(slow.engine?.appliedSlot)
        #expect(slow.has("/torn"))
        slow.crash()
        #expect(slow.damageLog(at: "/torn"))
        try slow.start(now: cluster.now)
        let promise = try #require(slow.engine?.consensus.makePromise(.none, firstSlot: slot))
        #expect(promise.unknown.isEmpty && promise.entries.map(\.value) == [.torn])
        cluster.expectAgreement()
    }

    @Test("a slot that is corrupt at a quorum, and not at the end of the logs, is never discarded")
    func corruptAtQuorum() throws {
        let cluster = try TestCluster.serving()
        let (holders, absent) = try crashDuringWrite(cluster, "/corrupt")
        for holder in holders {
            // A start proves that the last group was intact.
            try holder.start(now: cluster.now)
            holder.crash()
            #expect(holder.damageLog(at: "/corrupt"))
        }
        for replica in holders + [absent] { try replica.start(now: cluster.now) }
        cluster.pass(milliseconds: 5_000)
        #expect(cluster.leader == nil)
        #expect(cluster.replicas.contains { $0.engine?.outage(ageMax: 1_000)?.kind == .undecidedSlot })
    }

    @Test("a sole voter stays confirmed without its observer")
    func observerDown() throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        cluster[2].crash()
        cluster.pass(milliseconds: 3_000)
        #expect(cluster[1].engine?.unconfirmedMilliseconds ?? .max < 100)
    }

    @Test("one message with the highest ballot does not prevent later elections")
    func highestBallot() throws {
        let cluster = try TestCluster.serving()
        let body = ByteBuilder()
        let ballot = Ballot(round: 1 << 62, replica: cluster[3].identity.replica)
        PeerWire.append(.consensus(.reject(promised: ballot)), payload: RawSpan(), to: body)
        for replica in [cluster[1], cluster[2]] { try replica.engine?.receive(body.bytes, from: cluster[3].identity) }
        cluster[3].crash()
        cluster[1].engine?.campaign()
        cluster.pass(milliseconds: 100)
        cluster.wait("a leader") { cluster.leader != nil }
    }

    @Test("a leader that cannot propose keeps a bounded number of forwarded bytes")
    func waitingBytes() {
        var waiting = WaitingBatches()
        let batch = ProposalBatch()
        let megabyte = [UInt8](repeating: 0, count: 1 << 20)
        batch.append(
            CommandHeader(.noOp, session: .none, attachment: .none), identities: RawSpan(), body: megabyte.span.bytes)
        while waiting.hasRoomForForwarded { waiting.append(batch) }
        #expect(waiting.count == Limits.waitingByteCountMax >> 20)
        waiting.removeFirst()
        #expect(waiting.hasRoomForForwarded)
    }

    @Test("a replica whose tree was outvoted replaces it, even if it restarts first")
    func outvoted() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let victim = try #require(cluster.replicas.first { $0 !== leader })
        victim.crash()
        victim.forgetEverythingApplied()
        try victim.start(now: cluster.now)
        victim.isMaintenanceHeld = true
        for number in 0..<16 {
            leader.create("/n\(number)")
            cluster.pass(milliseconds: 50)
        }
        #expect(try victim.disk.exists("/data/store/outvoted"))
        victim.crash()
        try victim.start(now: cluster.now)
        #expect(victim.engine?.isInstalling == true && victim.servingChanges.last == false)
        victim.isMaintenanceHeld = false
        cluster.wait("the snapshot") { victim.engine?.isInstalling == false }
        cluster.expectAgreement()
        #expect(try victim.disk.exists("/data/store/outvoted") == false)
    }

    @Test("replicas that found no quorum for any tree do not start again")
    func disputed() throws {
        let cluster = try TestCluster.serving(count: 2)
        cluster[2].crash()
        cluster[2].forgetEverythingApplied()
        try cluster[2].start(now: cluster.now)
        for number in 0..<16 {
            cluster[1].create("/n\(number)")
            cluster.pass(milliseconds: 200)
        }
        for replica in cluster.replicas {
            #expect(replica.stopReason?.contains("no quorum agrees") == true)
            replica.crash()
            let error = #expect(throws: EngineError.self) { try replica.start(now: cluster.now) }
            #expect(error?.description.contains("delete /data/store/disputed") == true)
        }
    }
}
