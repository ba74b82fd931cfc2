import CoreTypes
import PeerWire
import Testing

@testable import Consensus
@testable import ReplicaEngine

@Suite("Torn records at the end of a member's log")
struct TornLogTests {
    /// Lets two replicas accept a write that none learns to be chosen, and crashes all replicas.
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
        for holder in holders { #expect(holder.tearLog(at: "/torn")) }
        // The second start finds groups after the torn one.
        for _ in 0..<2 {
            for holder in holders {
                holder.crash()
                try holder.start(now: cluster.now)
            }
            cluster.pass(milliseconds: 3_000)
            #expect(cluster.leader == nil)
            #expect(
                holders.contains {
                    $0.engine?.consensus.state.undecidedSlot?.missingVoters == [absent.identity.replica]
                })
        }
        try absent.start(now: cluster.now)
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        #expect(!absent.has("/torn"))
    }

    @Test("an operator can discard a torn slot without the absent voter, but no corrupt one", arguments: [true, false])
    func discardedByOperator(isTorn: Bool) throws {
        let cluster = try TestCluster.serving()
        let (holders, other) = try crashDuringWrite(cluster, "/lost")
        let (damaged, absent) = (holders[0], holders[1])
        #expect(isTorn ? damaged.tearLog(at: "/lost") : damaged.damageLog(at: "/lost"))
        for replica in [damaged, other] { try replica.start(now: cluster.now) }
        cluster.pass(milliseconds: 3_000)
        let leader = try #require(
            cluster.replicas.compactMap(\.engine).first { $0.consensus.state.undecidedSlot != nil })
        #expect(leader.tornWrites?.missingServers == (isTorn ? [ServerID(absent.identity.replica)] : nil))
        #expect(leader.outage(ageMax: 1_000)?.description.contains("discard-torn-writes") == isTorn)
        leader.discardTornWrites()
        cluster.pass(milliseconds: 500)
        #expect((cluster.leader != nil) == isTorn)
        // The absent voter has accepted the value, and must follow the decision.
        try absent.start(now: cluster.now)
        cluster.wait("a leader") { cluster.leader != nil }
        cluster.expectAgreement()
        #expect(absent.has("/lost") == !isTorn)
    }

    @Test("a leader that is being removed still reports the slot that it cannot decide")
    func leavingLeader() throws {
        let cluster = try TestCluster.serving()
        let (holders, other) = try crashDuringWrite(cluster, "/torn")
        #expect(holders[0].tearLog(at: "/torn"))
        for replica in [holders[0], other] { try replica.start(now: cluster.now) }
        cluster.pass(milliseconds: 3_000)
        let leader = try #require(cluster.replicas.compactMap(\.engine).first { $0.tornWrites != nil })
        leader.cluster.noteReportedRemoval(asOf: leader.appliedSlot.next, at: cluster.now)
        #expect(leader.isLeftOut && leader.outage(ageMax: 1_000)?.kind == .undecidedSlot)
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
            #expect(holder.tearLog(at: "/chosen"))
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
        #expect(slow.tearLog(at: "/torn"))
        try slow.start(now: cluster.now)
        let promise = try #require(slow.engine?.consensus.state.makePromise(.none, firstSlot: slot))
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

    @Test("a sole voter recovers its torn last group from an observer, or discards it", arguments: [true, false])
    func soleVoterKeepsLastGroup(isObserverUp: Bool) throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        cluster[1].create("/last")
        cluster.settle()
        #expect(cluster[2].has("/last"))
        cluster[1].crash()
        if !isObserverUp { cluster[2].wipe() }
        #expect(cluster[1].tearLog(at: "/last"))
        try cluster[1].start(now: cluster.now)
        #expect(cluster[1].engine?.status.recoveryNotices.contains { $0.contains("is torn") } == true)
        cluster.wait("a leader") { cluster.leader != nil }
        #expect(cluster[1].has("/last") == isObserverUp)
    }

    @Test("a sole voter never discards a last group that is known to be synced", arguments: [true, false])
    func soleVoterWaitsForSyncedGroup(isObserverUp: Bool) throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        cluster[1].create("/last")
        cluster.settle()
        cluster[1].crash()
        if !isObserverUp { cluster[2].wipe() }
        #expect(cluster[1].damageLog(at: "/last"))
        try cluster[1].start(now: cluster.now)
        cluster.pass(milliseconds: 5_000)
        #expect(cluster[1].isServing == isObserverUp && cluster[1].has("/last") == isObserverUp)
    }

    private func shrink(_ cluster: TestCluster, to survivor: TestReplica) throws {
        let leader = try #require(cluster.leader?.engine)
        let leaving = cluster.replicas.filter { $0 !== survivor }.map { "\($0.identity.replica.rawValue)" }
        leader.submit(try leader.plan(ServerChange(leaving: leaving)))
        cluster.wait("a sole voter") { survivor.engine?.voters == [survivor.identity.replica] }
    }

    @Test("a new sole voter keeps a write that the former voters acknowledged, although its own copy is torn")
    func tornBeforeSoleVoter() throws {
        let cluster = try TestCluster.changeable()
        let survivor = try #require(cluster.leader)
        survivor.writesLeft = 0
        survivor.create("/acknowledged")
        cluster.settle()
        try shrink(cluster, to: survivor)
        // One group holds both the write and the membership.
        survivor.writesLeft = 1
        survivor.work()
        survivor.crash()
        #expect(survivor.tearLog(at: "/acknowledged"))
        survivor.writesLeft = nil
        try survivor.start(now: cluster.now)
        #expect(survivor.engine?.status.recoveryNotices.contains { $0.contains("is torn") } == true)
        cluster.wait("a leader") { survivor.isServing }
        #expect(survivor.has("/acknowledged"))
    }

    @Test("a new sole voter discards its first value if that is torn, even if the store predates the membership")
    func tornAsSoleVoter() throws {
        let cluster = try TestCluster.changeable()
        let survivor = try #require(cluster.replicas.first { !$0.isServing })
        survivor.isMaintenanceHeld = true
        try shrink(cluster, to: survivor)
        cluster.wait("its leadership") { survivor.isServing }
        for other in cluster.replicas where other !== survivor { other.crash() }
        survivor.create("/torn")
        cluster.settle()
        survivor.crash()
        #expect(survivor.tearLog(at: "/torn"))
        try survivor.start(now: cluster.now)
        #expect(survivor.engine?.replay.checkpointSlot == Slot.none)
        cluster.wait("a leader", milliseconds: 3_000) { survivor.isServing }
        #expect(!survivor.has("/torn"))
    }

    @Test("a first server whose membership record is corrupt still discards a torn tail")
    func tornWithoutMembership() throws {
        let cluster = try TestCluster.serving(count: 1)
        let server = cluster[1]
        let membership = MembershipCodec.encode(try #require(server.engine?.cluster.newestMembership))
        for path in ["/kept", "/torn"] {
            server.create(path)
            cluster.settle()
        }
        server.crash()
        #expect(server.damageLog(at: String(decoding: membership, as: UTF8.self)) && server.tearLog(at: "/torn"))
        try server.start(now: cluster.now)
        cluster.wait("a leader", milliseconds: 3_000) { server.isServing }
        #expect(server.has("/kept") && !server.has("/torn"))
    }
}
