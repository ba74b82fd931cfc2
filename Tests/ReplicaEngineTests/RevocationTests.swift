import Consensus
import CoreTypes
import PeerWire
import PosixIO
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree

@testable import ReplicaEngine

@Suite("Revoking the sessions of an outvoted replica")
struct RevocationTests {
    /// Three replicas, each with a session whose timeout is ten seconds.
    private struct Scene {
        let cluster: TestCluster
        let victim: TestReplica
        let others: [TestReplica]
        let session: SessionID

        init(victimLeads: Bool = false) throws {
            let cluster = try TestCluster.changeable()
            let victim = try #require(cluster.replicas.first { ($0 === cluster.leader) == victimLeads })
            self.cluster = cluster
            self.victim = victim
            others = cluster.replicas.filter { $0 !== victim }
            session = victim.session
        }

        var state: Session? { others[0].engine?.read { $0.session(session) } }

        func restart(_ replica: TestReplica, withWrongTree: Bool = false) throws {
            replica.crash()
            if withWrongTree { replica.forgetEverythingApplied() }
            try replica.start(now: cluster.now)
            for other in cluster.replicas where other !== replica {
                replica.engine?.peerConnected(other.identity.replica)
            }
        }

        /// Makes the victim see a quorum for another digest, after `body` has run.
        func outvote(after body: () -> Void = {}) {
            cluster.alters = { [own = victim.identity.replica] receiver, bytes in
                guard receiver == own, case .digest? = try? PeerWire.decode(bytes.span.bytes).message else { return }
                bytes[9] ^= 1
            }
            body()
            others[1].create("/next")
            cluster.wait("the verdict") { victim.engine?.counters.storeRepairs == 1 }
            cluster.alters = { _, _ in }
        }

        func attaches(at replica: TestReplica) -> Bool {
            let count = replica.sessionEvents.count
            replica.attach(session)
            cluster.wait("the response") { replica.sessionEvents.count > count }
            return replica.sessionEvents[count...].contains(.attached)
        }
    }

    @Test("a session cannot reattach anywhere, and expires after a full timeout", arguments: [false, true])
    func revoked(victimLeads: Bool) throws {
        let scene = try Scene(victimLeads: victimLeads)
        scene.outvote()
        let earliest = scene.cluster.now.adding(milliseconds: 11_000)
        scene.cluster.wait("the repair") { scene.victim.engine?.isInstalling == false }
        for replica in scene.cluster.replicas { #expect(!scene.attaches(at: replica)) }
        for other in scene.others { #expect(other.engine?.isRevoked(other.session) == false) }
        scene.cluster.wait("the expiry", milliseconds: 15_000) { scene.state == nil }
        #expect(scene.cluster.now >= earliest)
        scene.cluster.pass(milliseconds: 1_100)
        #expect(try scene.victim.disk.exists("/data/suspects") == false)
        scene.cluster.expectAgreement()
    }

    @Test("a session that has moved is disconnected, unless the tree was confirmed since", arguments: [false, true])
    func moved(isConfirmed: Bool) throws {
        let scene = try Scene()
        scene.victim.isMaintenanceHeld = true
        if isConfirmed {
            #expect(scene.attaches(at: scene.others[0]))
            scene.cluster.pass(milliseconds: 2_100)
        }
        scene.outvote { if !isConfirmed { #expect(scene.attaches(at: scene.others[0])) } }
        scene.cluster.pass(milliseconds: 200)
        #expect(scene.others[0].sessionEvents.last == (isConfirmed ? .attached : .moved))
    }

    @Test(
        "a revocation survives a restart before its announcement, and then the loss of the outvoted replica and the leader"
    )
    func restarts() throws {
        let scene = try Scene()
        let cluster = scene.cluster
        scene.victim.isMaintenanceHeld = true
        cluster.loses = { _, _, body in
            if case .sessions? = try? PeerWire.decode(body.span.bytes).message { true } else { false }
        }
        scene.outvote()
        #expect(scene.attaches(at: scene.others[0]))
        try scene.restart(scene.victim)
        cluster.loses = { _, _, _ in false }
        cluster.wait("the disconnection") { scene.others[0].sessionEvents.last == .moved }
        scene.victim.crash()
        for other in scene.others { try scene.restart(other) }
        cluster.wait("a leader") { cluster.leader != nil }
        for other in scene.others { #expect(!scene.attaches(at: other)) }
        #expect(scene.state != nil)
        cluster.wait("the expiry", milliseconds: 13_000) { scene.state == nil }
    }

    @Test("a replica with a diverged store revokes its sessions itself if its peers ignore the announcement")
    func olderPeers() throws {
        let scene = try Scene()
        var announcement: [UInt8] = []
        scene.cluster.loses = { _, _, body in
            guard case .sessions(.confirmation)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            announcement = body
            return true
        }
        try scene.restart(scene.victim, withWrongTree: true)
        scene.others[0].create("/next")
        scene.cluster.wait("the revocation", milliseconds: 8_000) { scene.state?.attachment.isRevocation == true }
        let id = (0..<8).map { UInt8(truncatingIfNeeded: scene.session.rawValue >> (8 * $0)) }
        #expect(announcement == [75, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0] + id)
    }

    @Test("a checksum failure revokes no session")
    func checksumFailure() throws {
        let scene = try Scene()
        scene.victim.engine?.corruptionFound("a page has a wrong checksum")
        scene.cluster.wait("the repair") { scene.victim.engine?.counters.installations == 1 }
        scene.cluster.pass(milliseconds: 1_100)
        #expect(scene.attaches(at: scene.victim))
    }

    @Test("the file of suspects and the attachment of a revocation have fixed formats")
    func formats() {
        let file = SuspectsFile(sessions: [SessionID(rawValue: 2 << 56 | 10), SessionID(rawValue: 1 << 56 | 3)])
        let golden = "aviary-suspects 1\n100000000000003\n20000000000000a\ncrc32c 7ecadcd6\n"
        #expect(file.text == golden && SuspectsFile.parse(golden) == file)
        for offset in 0..<golden.utf8.count {
            var bytes = Array(golden.utf8)
            bytes[offset] ^= 1
            #expect(SuspectsFile.parse(String(decoding: bytes, as: UTF8.self)) == nil)
        }
        #expect(AttachmentID(rawValue: 1 << 56 | 4).revocation.rawValue >> 48 == 0x00FF)
    }
}
