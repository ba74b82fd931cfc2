import CoreTypes
import PeerWire
import PosixIO
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree

@testable import Consensus
@testable import ReplicaEngine

@Suite("Replicas whose histories differ")
struct DivergenceTests {
    @Test("a voter that starts from an old disk image stops at its first contact, and does not start again")
    func oldDiskImage() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let reverted = try #require(cluster.replicas.first { $0 !== leader })
        let (image, base) = (reverted.disk.image.crashed { _ in .lost }, reverted.base.copy())
        func reconnect() throws {
            try reverted.start(now: cluster.now)
            leader.outbox.removeAll()
            leader.engine?.peerConnected(reverted.identity.replica)
        }
        leader.create("/later")
        cluster.pass(milliseconds: 100)
        reverted.crash()
        try reconnect()
        cluster.pass(milliseconds: 100)
        #expect(reverted.stopReason == nil, "an ordinary restart")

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
        // A restart does not forget the dispute.
        wrong.crash()
        try wrong.start(now: cluster.now)
        #expect(wrong.engine?.outage(ageMax: 1_000)?.kind == .treeDisputed)
        try absent.start(now: cluster.now)
        cluster.wait("the repair", milliseconds: 20_000) { wrong.engine?.counters.installations == 1 }
        cluster.expectAgreement()
        cluster.wait("service") { cluster.replicas.allSatisfy { $0.engine?.outage(ageMax: 1_000) == nil } }
        for replica in cluster.replicas { #expect(try replica.disk.exists("/data/store/undecided") == false) }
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

    @Test("a peer that has restarted still recognizes an old disk image", arguments: [true, false])
    func oldImageAfterRestart(isClean: Bool) throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let reverted = try #require(cluster.replicas.first { $0 !== leader })
        let (image, base) = (reverted.disk.image.crashed { _ in .lost }, reverted.base.copy())
        leader.create("/later")
        cluster.pass(milliseconds: isClean ? 100 : 10_100)
        if isClean { try leader.close() }
        for replica in cluster.replicas { replica.crash() }
        reverted.revert(to: image, base)
        for replica in [leader, reverted] { try replica.start(now: cluster.now) }
        leader.engine?.peerConnected(reverted.identity.replica)
        cluster.settle()
        #expect(reverted.stopReason?.contains("old copy") == true)
    }

    @Test("the file of the peers' positions has a fixed format, and any flipped bit is detected")
    func peersFile() {
        var file = PeersFile()
        file.positions[ReplicaID(rawValue: 2)] = SyncedPosition(
            incarnation: Incarnation(Identifier128(high: 1, low: 2)),
            promised: Ballot(round: 3, replica: ReplicaID(rawValue: 4)), slot: Slot(rawValue: 5))
        file.removed[ReplicaID(rawValue: 6)] = .init(incarnation: nil, firstWithheldSlot: Slot(rawValue: 7))
        file.removed[ReplicaID(rawValue: 8)] = .init(
            incarnation: Incarnation(Identifier128(high: 0, low: 9)), firstWithheldSlot: Slot(rawValue: 10))
        let golden = """
            aviary-peers 1
            peer 2 00000000000000010000000000000002 3 4 5
            removed 6 unknown 7
            removed 8 00000000000000000000000000000009 10
            crc32c 93948ee3

            """
        #expect(file.text == golden && PeersFile(golden) == file)
        for offset in 0..<golden.utf8.count {
            var bytes = Array(golden.utf8)
            bytes[offset] ^= 1
            #expect(PeersFile(String(decoding: bytes, as: UTF8.self)) == nil)
        }
    }

    @Test("a corrupt file of the peers' positions does not prevent a start")
    func corruptPeersFile() throws {
        let cluster = try TestCluster.serving()
        try cluster[1].close()
        let bytes = Array("aviary-peers".utf8)
        try cluster[1].disk.replaceFile("/data/peers", with: bytes.span.bytes)
        try cluster[1].start(now: cluster.now)
        #expect(
            cluster[1].engine?.takeNotices().contains { $0.description.hasSuffix("again path=/data/peers") } == true)
    }

    @Test("a replica that applied another value is repaired, even if the trees are equal again")
    func overwrittenFork() throws {
        let cluster = try TestCluster.changeable()
        let leader = try #require(cluster.leader)
        let wrong = try #require(cluster.replicas.first { $0 !== leader })
        leader.create("/a")
        while let slot = leader.engine?.appliedSlot, slot.rawValue % 8 != 0 || !leader.has("/a") {
            leader.set("/a", to: "early")
            cluster.settle()
        }
        cluster.alters = { receiver, body in
            guard receiver == wrong.identity.replica, let (message, offset) = try? PeerWire.decode(body.span.bytes),
                case .consensus(.accept(var accept)) = message,
                let place = body.indices.first(where: { body[$0...].starts(with: "right".utf8) })
            else { return }
            body.replaceSubrange(place..<place + 5, with: "wrong".utf8)
            let (payload, builder) = (Array(body[offset...]), ByteBuilder())
            accept.value.checksum = UInt64(crc32c(payload.span.bytes))
            PeerWire.append(.consensus(.accept(accept)), payload: payload.span.bytes, to: builder)
            body = [UInt8](copying: builder.bytes)
        }
        for value in ["right", "later"] {
            leader.set("/a", to: value)
            cluster.settle()
        }
        #expect(wrong.digest == leader.digest && wrong.engine?.counters.storeRepairs == 0)
        cluster.wait("the repair", milliseconds: 20_000) { wrong.engine?.counters.installations == 1 }
        cluster.expectAgreement()
        #expect(cluster.replicas.map { $0.engine?.counters.storeRepairs ?? 0 }.reduce(0, +) == 1)
    }
}
