import Consensus
import CoreTypes
import PeerWire
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("Session expiry in a cluster")
struct ExpiryTests {
    /// Three replicas, of which the first leads. The session of the third has a timeout of ten seconds.
    private final class Scene {
        let cluster: TestCluster
        let session: SessionID
        let lease: SessionLease
        var host: TestReplica { cluster[3] }

        init(commandVersion: UInt16 = ReplicaEngine.commandVersionMax) throws {
            let cluster = try TestCluster(count: 3) { $0.commandVersionMax = commandVersion }
            cluster[1].engine?.campaign()
            cluster.wait("a leader") { cluster[1].isServing }
            for replica in cluster.replicas {
                for other in cluster.replicas where other !== replica {
                    replica.engine?.peerConnected(other.identity.replica)
                }
            }
            let requestedAt = cluster.now
            cluster[3].open()
            cluster.wait("a session") { cluster[3].session != .none }
            (self.cluster, session) = (cluster, cluster[3].session)
            lease = SessionLease(session, timeoutMilliseconds: 10_000, requestedAt: requestedAt)
        }

        var isOpen: Bool { host.engine?.read { $0.session(session) } != nil }
        var verdict: SessionLease.Verdict { lease.verdict(at: cluster.now) }

        /// The verdict on pending output, which may extend the session.
        func maySend() -> Bool { host.engine?.verdict(of: lease, at: cluster.now) == .send }

        func ping() { host.engine?.touch(lease, at: cluster.now) }

        func pingIdly(count: Int) {
            for _ in 0..<count {
                ping()
                cluster.pass(milliseconds: 3_330)
            }
        }

        func lose(_ isLost: @escaping (PeerMessage) -> Bool) {
            cluster.loses = { _, _, body in (try? PeerWire.decode(body.span.bytes).message).map(isLost) ?? false }
        }

        func transfer(to number: UInt8) {
            cluster.leader?.engine?.transferLeadership(to: cluster[number].identity.replica)
            cluster.wait("the transfer") { cluster.leader === cluster[number] }
        }
    }

    @Test("an idle client's pings are answered at once, and cause no proposals")
    func idle() throws {
        let scene = try Scene()
        let slot = scene.host.engine?.appliedSlot
        for _ in 0..<5 {
            scene.pingIdly(count: 1)
            #expect(scene.verdict == .send)
        }
        #expect(scene.isOpen && scene.host.engine?.appliedSlot == slot)
    }

    @Test("a lost report is repeated")
    func lostReports() throws {
        let scene = try Scene()
        for _ in 0..<5 {
            scene.lose { if case .sessions = $0 { true } else { false } }
            scene.ping()
            scene.cluster.pass(milliseconds: 1_200)
            scene.lose { _ in false }
            scene.cluster.pass(milliseconds: 2_100)
        }
        #expect(scene.isOpen && scene.verdict == .send)
    }

    @Test("without confirmations, a client hears nothing for two thirds of its timeout before its session expires")
    func unconfirmed() throws {
        let scene = try Scene()
        scene.lose { if case .sessions = $0 { true } else { false } }
        var (lastSent, isClosed) = (scene.cluster.now, false)
        scene.cluster.wait("the expiry", milliseconds: 12_000) {
            scene.ping()
            if scene.verdict == .send { lastSent = scene.cluster.now }
            isClosed = isClosed || scene.verdict == .close
            return !scene.isOpen
        }
        #expect(isClosed && scene.cluster.now > lastSent.adding(milliseconds: 6_667))
    }

    @Test("a client that was silent for most of its timeout is answered after a confirmation")
    func lateContact() throws {
        let scene = try Scene()
        scene.cluster.pass(milliseconds: 9_900)
        scene.ping()
        #expect(scene.verdict == .hold)
        scene.cluster.wait("the confirmation", milliseconds: 300) { scene.verdict == .send }
    }

    @Test("late output waits for an extension, and never leaves without one", arguments: [false, true])
    func lateOutput(isReportLost: Bool) throws {
        let scene = try Scene()
        scene.lose { if case .sessions = $0 { isReportLost } else { false } }
        scene.cluster.pass(milliseconds: 6_000)
        #expect(!scene.maySend())
        scene.cluster.pass(milliseconds: 150)
        #expect(scene.maySend() != isReportLost)
    }

    @Test("a silent client gets output for one timeout, and expires two thirds of a timeout after that")
    func boundedExtension() throws {
        let scene = try Scene()
        let start = scene.cluster.now.rawValue
        var lastSent = start
        scene.cluster.wait("the expiry", milliseconds: 18_800) {
            if scene.maySend() { lastSent = scene.cluster.now.rawValue }
            return !scene.isOpen
        }
        #expect((10_000...10_600).contains(lastSent - start))
        #expect(scene.cluster.now.rawValue > lastSent + 6_667)
    }

    @Test("a leader that is elected again keeps its deadlines")
    func reelection() throws {
        let scene = try Scene()
        for second in 1...12 {
            scene.cluster[1].engine?.campaign()
            scene.cluster.pass(milliseconds: 1_000)
            #expect(scene.isOpen == (second < 12))
        }
    }

    @Test("an outage restarts a session's timeout, but its lapsed lease is not renewed")
    func lapsed() throws {
        let scene = try Scene()
        scene.cluster.isolated = Set(scene.cluster.replicas.map(\.identity.replica))
        scene.cluster.pass(milliseconds: 11_000)
        scene.cluster.isolated = []
        scene.cluster[2].engine?.campaign()
        scene.cluster.wait("a leader") { scene.cluster[2].isServing }
        scene.pingIdly(count: 1)
        #expect(scene.isOpen && scene.verdict == .close)
    }

    @Test(
        "a leader that resumes from a pause expires no session",
        arguments: [CommandVersion.aclSettings, CommandVersion.terms])
    func pausedLeader(commandVersion: UInt16) throws {
        let scene = try Scene(commandVersion: commandVersion)
        let (cluster, paused) = (scene.cluster, scene.cluster[1])
        paused.stepsLeft = 0
        scene.pingIdly(count: 4)
        let proposals = paused.engine?.counters.proposals
        paused.stepsLeft = nil
        cluster.isolated = [paused.identity.replica]
        cluster.pass(milliseconds: 200)
        #expect(paused.engine?.counters.proposals == proposals)
        cluster.isolated = []
        scene.pingIdly(count: 1)
        scene.transfer(to: 1)
        scene.pingIdly(count: 1)
        #expect(scene.isOpen && scene.verdict == .send)
    }

    @Test("leadership transfers do not delay an expiry")
    func transfers() throws {
        let scene = try Scene()
        let start = scene.cluster.now
        var number: UInt8 = 1
        while scene.isOpen, scene.cluster.now < start.adding(milliseconds: 20_000) {
            number = number % 3 + 1
            scene.transfer(to: number)
            scene.cluster.pass(milliseconds: 700)
        }
        #expect((10_000...12_700).contains(scene.cluster.now.rawValue - start.rawValue))
    }

    @Test("the deadlines of a leader that has missed another leader's term are ignored")
    func outdatedDeadlines() throws {
        let scene = try Scene()
        let cluster = scene.cluster
        cluster.pass(milliseconds: 9_000)
        cluster.isolated = [cluster[1].identity.replica]
        cluster[2].engine?.campaign()
        cluster.wait("the second leader") { cluster[2].isServing }
        scene.ping()
        cluster.wait("the confirmation", milliseconds: 300) { scene.verdict == .send }
        cluster[2].crash()
        var deadlineCount = 0
        scene.lose { message in
            if case .sessions(.deadlines) = message { deadlineCount += 1 }
            return false
        }
        scene.host.engine?.campaign()
        cluster.isolated = []
        cluster.wait("the third leader") { scene.host.isServing }
        cluster.pass(milliseconds: 3_000)
        #expect(deadlineCount == 1 && scene.isOpen)
    }

    @Test("two servers that prefer each other stop swapping the leadership")
    func mutualPreference() throws {
        let cluster = try TestCluster.serving { options in
            let preferred = options.replica.rawValue == 1 ? 2 : 1
            options.cluster?.servers = try? ServerList([]).changed(
                by: ServerChange(joining: ["1=h:1", "2=h:2", "3=h:3", "aviary.leaders=\(preferred)"]))
        }
        for replica in cluster.replicas {
            for other in cluster.replicas where other !== replica {
                replica.engine?.peerConnected(other.identity.replica)
            }
        }
        cluster.pass(milliseconds: 30_000)
        let changes = try #require(cluster[3].engine?.counters.leaderChanges)
        cluster.pass(milliseconds: 25_000)
        #expect(changes > 2 && cluster[3].engine?.counters.leaderChanges == changes)
        #expect(
            cluster.leader?.engine?.takeNotices().contains { $0.message.hasPrefix("leader preference suspended") }
                == true)
    }
}
