import Consensus
import CoreTypes
import PeerWire
import Testing
import ZnodeTree

@testable import ReplicaEngine

@Suite("Clock skew")
struct PeerClocksTests {
    private static let year: Int64 = 365 * 24 * 3_600_000
    private static let start: Int64 = 1_700_000_000_000

    /// A cluster whose clocks are all correct.
    private func cluster() throws -> (TestCluster, leader: TestReplica) {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        set(cluster) { _ in 0 }
        cluster.pass(milliseconds: 1_100)
        return (cluster, leader)
    }

    private func set(_ cluster: TestCluster, aheadBy error: (TestReplica) -> Int64) {
        for replica in cluster.replicas {
            replica.wallClock.time = WallClockTime(rawValue: Self.start + error(replica))
        }
    }

    /// Performs a write, and returns the difference between replicated time and the correct time.
    private func error(_ name: String, by writer: TestReplica, _ cluster: TestCluster) throws -> Int64 {
        writer.create(name)
        cluster.wait(name) { writer.has(name) }
        let time = try #require(writer.engine?.read { $0.lastTime })
        return time.rawValue - Self.start
    }

    @Test(
        "a leader whose clock is a year ahead or behind does not affect replicated time"
    )
    func wrongLeader() throws {
        let (cluster, leader) = try cluster()
        #expect(try error("/right", by: leader, cluster) == 0)
        for (name, wrong) in [("/ahead", Self.year), ("/behind", -Self.year)] {
            set(cluster) { $0 === leader ? wrong : 0 }
            // Check immediately, and again after the replicas have compared their clocks.
            for part in ["", "-later"] {
                #expect(abs(try error(name + part, by: leader, cluster)) <= 5_000, "\(name + part)")
                cluster.pass(milliseconds: 2_100)
            }
        }
    }

    @Test("a clock that is wrong from startup does not affect replicated time")
    func wrongStart() throws {
        let cluster = try TestCluster(count: 3)
        set(cluster) { $0 === cluster[1] ? Self.year : 0 }
        cluster.pass(milliseconds: 2_100)
        for replica in cluster.replicas {
            replica.engine?.campaign()
            cluster.wait("the lead") { replica.isServing }
            replica.open()
            cluster.wait("a session") { replica.session != .none }
            #expect(abs(try error("/\(replica.identity.replica.rawValue)", by: replica, cluster)) <= 5_000)
        }
    }

    @Test("a wrong clock has no effect even if its replica leads before it has received the other clocks")
    func leadsBeforeItHears() throws {
        let (cluster, leader) = try cluster()
        #expect(try error("/right", by: leader, cluster) == 0)
        let other = try #require(cluster.replicas.first { $0 !== leader })
        cluster.loses = { _, receiver, body in
            guard receiver == other.identity.replica, case .clock? = try? PeerWire.decode(body.span.bytes).message
            else { return false }
            return true
        }
        other.crash()
        set(cluster) { $0 === other ? Self.year : 0 }
        try other.start(now: cluster.now)
        other.engine?.campaign()
        cluster.wait("the lead") { other.isServing }
        cluster.loses = { _, _, _ in false }
        #expect(abs(try error("/ahead", by: leader, cluster)) <= 5_000)
        cluster.pass(milliseconds: 2_100)
        #expect(abs(try error("/later", by: leader, cluster)) <= 5_000)
    }

    @Test("replicated time follows when all clocks are corrected together")
    func allJump() throws {
        let (cluster, leader) = try cluster()
        set(cluster) { _ in Self.year }
        cluster.pass(milliseconds: 2_100)
        #expect(try error("/later", by: leader, cluster) == Self.year)
    }

    @Test("a replica uses its own clock if it knows no other, or if the difference is only seconds")
    func own() {
        var clocks = PeerClocks()
        let (own, now) = (WallClockTime(rawValue: 50_000), Tick(rawValue: 1_000))
        #expect(clocks.time(own: own, now: now) == own)
        clocks.heard(WallClockTime(rawValue: 45_000), of: ReplicaID(rawValue: 2), own: own, now: now)
        #expect(clocks.time(own: own, now: now) == own)
        clocks.heard(WallClockTime(rawValue: 10_000), of: ReplicaID(rawValue: 2), own: own, now: now)
        #expect(clocks.time(own: own, now: now.adding(milliseconds: 500)) == WallClockTime(rawValue: 10_500))
        clocks.compare(own: own, now: now.adding(milliseconds: 60_000))
        #expect(clocks.time(own: own, now: now.adding(milliseconds: 60_000)) == own)
    }
}
