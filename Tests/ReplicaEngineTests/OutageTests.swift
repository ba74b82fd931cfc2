import CoreTypes
import PeerWire
import PosixIO
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree

@testable import Consensus
@testable import ReplicaEngine

@Suite("Ordinary accidents")
struct OutageTests {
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

    @Test("a sole voter recovers its corrupt last group from an observer, or discards it", arguments: [true, false])
    func soleVoterKeepsLastGroup(isObserverUp: Bool) throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        cluster[1].create("/last")
        cluster.settle()
        #expect(cluster[2].has("/last"))
        cluster[1].crash()
        if !isObserverUp { cluster[2].wipe() }
        #expect(cluster[1].damageLog(at: "/last"))
        try cluster[1].start(now: cluster.now)
        #expect(cluster[1].engine?.status.recoveryNotices.contains { $0.contains("is torn") } == true)
        cluster.wait("a leader") { cluster.leader != nil }
        #expect(cluster[1].has("/last") == isObserverUp)
    }

    @Test("a voter that starts from an old disk image stops at its first contact, and does not start again")
    func oldDiskImage() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let reverted = try #require(cluster.replicas.first { $0 !== leader })
        let (image, base) = (reverted.disk.image.crashed { _ in .lost }, reverted.base.copy())
        func reconnect(messageVersion: UInt16 = PeerWire.version) throws {
            try reverted.start(now: cluster.now)
            leader.outbox.removeAll()
            leader.engine?.peerConnected(reverted.identity.replica, messageVersion: messageVersion)
        }
        leader.create("/later")
        cluster.pass(milliseconds: 100)
        reverted.crash()
        try reconnect()
        cluster.pass(milliseconds: 100)
        #expect(reverted.stopReason == nil, "an ordinary restart")

        reverted.revert(to: image, base)
        try reconnect(messageVersion: 2)
        let messages = try leader.outbox.map { try PeerWire.decode($0.body.span.bytes).message }
        #expect(!messages.contains { if case .synced = $0 { true } else { false } }, "0.2 cannot decode it")

        reverted.revert(to: image, base)
        try reconnect()
        cluster.settle()
        #expect(reverted.stopReason?.contains("old copy") == true)
        reverted.crash()
        #expect(throws: EngineError.self) { try reverted.start(now: cluster.now) }
    }

    @Test("two idle voters with different trees stop serving until the third one decides")
    func disputeWithoutThirdVoter() throws {
        let cluster = try TestCluster.serving(digestPeriodSlotCount: 1 << 30)
        let leader = try #require(cluster.leader)
        let others = cluster.replicas.filter { $0 !== leader }
        let (wrong, absent) = (others[0], others[1])
        leader.create("/a")
        cluster.pass(milliseconds: 100)
        absent.crash()
        wrong.crash()
        wrong.forgetEverythingApplied()
        try wrong.start(now: cluster.now)
        cluster.pass(milliseconds: 4_000)
        for replica in [leader, wrong] { #expect(replica.engine?.outage(ageMax: 1_000)?.kind == .treeDisputed) }
        try absent.start(now: cluster.now)
        cluster.wait("the repair", milliseconds: 20_000) { wrong.engine?.counters.installations == 1 }
        cluster.expectAgreement()
        cluster.wait("service") { cluster.replicas.allSatisfy { $0.engine?.outage(ageMax: 1_000) == nil } }
    }

    @Test("repeated stalls of the network raise the election timeout, and it falls again")
    func stallsRaiseTheTimeout() throws {
        let cluster = try TestCluster.serving()
        func stall(_ milliseconds: UInt64, count: Int) {
            for _ in 0..<count {
                cluster.loses = { _, _, _ in true }
                cluster.pass(milliseconds: milliseconds)
                cluster.loses = { _, _, _ in false }
                cluster.pass(milliseconds: 100)
            }
        }
        var timeouts: [UInt64?] { cluster.replicas.map { $0.engine?.consensus.electionTimeoutMilliseconds } }
        let ballot = cluster.leader?.engine?.consensus.promised
        stall(300, count: 1)
        #expect(timeouts == [400, 400, 400])
        stall(300, count: 2)
        stall(500, count: 3)
        stall(900, count: 3)
        #expect(timeouts == [1_600, 1_600, 1_600])
        #expect(cluster.leader?.engine?.consensus.promised == ballot)
        cluster.pass(milliseconds: 30_000)
        #expect(timeouts == [400, 400, 400])
    }

    @Test("a leadership transfer to a replica that lags far behind does not pause writes")
    func transferToLaggard() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let laggard = try #require(cluster.replicas.first { $0 !== leader }).identity.replica
        cluster[laggard.rawValue].engine?.peerConnected(leader.identity.replica)
        cluster.loses = { _, receiver, body in
            guard case .consensus(let message)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            return receiver == laggard && message.carriesValue
        }
        for number in 0...(leader.engine?.consensus.configuration.membershipDelaySlotCount ?? 0) {
            leader.create("/n\(number)")
            cluster.settle()
        }
        cluster.pass(milliseconds: 2_500)
        leader.engine?.transferLeadership(to: laggard)
        leader.create("/later")
        cluster.settle()
        #expect(leader.has("/later"))
    }

    @Test("repeated requests for a leadership transfer that fails do not pause writes for good")
    func repeatedTransfer() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let target = try #require(cluster.replicas.first { $0 !== leader }).identity.replica
        cluster.isolated = [target]
        leader.engine?.transferLeadership(to: target)
        leader.create("/later")
        for _ in 0..<4 {
            cluster.pass(milliseconds: 300)
            leader.engine?.transferLeadership(to: target)
        }
        #expect(leader.has("/later"))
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
    func waitingBytes() throws {
        let cluster = try TestCluster.serving()
        let (engine, batch) = (try #require(cluster.leader?.engine), ProposalBatch())
        let sender = try #require(cluster.replicas.first { $0 !== cluster.leader }).identity.replica
        let megabyte = [UInt8](repeating: 0, count: 1 << 20)
        batch.append(
            CommandHeader(.noOp, session: .none, attachment: .none), identities: RawSpan(), body: megabyte.span.bytes)
        let (bytes, countMax) = (batch.bytes, Limits.waitingByteCountMax >> 20)
        for _ in 0..<countMax + 3 {
            let commands = bytes.bytes.extracting(ProposalHeader.encodedByteCount...)
            engine.forwarder.receive(commands, count: 1, from: sender, engine)
        }
        #expect(engine.proposals.waiting.count == countMax)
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
