import CoreTypes
import DurableLog
import Testing

@testable import ReplicaEngine

@Suite("A replica whose disk is slower than the others'")
struct SlowDiskTests {
    private static let backlogByteCountMax = 50_000
    /// The approximate size of a slot, which holds four commands.
    private static let slotByteCount = 4_000

    private static func small(_ options: inout EngineOptions) {
        options.commandsPerCheckpointMax = 40
        options.log.groupByteCountMax = 4_096
        options.undurableByteCountMax = backlogByteCountMax
    }

    /// Writes a slot every 10 ms, and calls `look` after each.
    private static func write(
        _ count: Int, by writer: TestReplica, in cluster: TestCluster, then look: (_ number: Int) throws -> Void
    ) rethrows {
        for number in 0..<count {
            for part in 0..<4 { writer.create("/n\(number)-\(part)", data: Array(repeating: 7, count: 500)) }
            cluster.pass(milliseconds: 10)
            try look(number)
        }
    }

    private func waitingByteCount(_ replica: TestReplica) -> Int { replica.engine?.log.waitingByteCount ?? 0 }

    @Test("takes checkpoints under steady load, even though its disk always lags behind the applied slot")
    func checkpoints() throws {
        let cluster = try TestCluster.serving(adjust: Self.small)
        let leader = try #require(cluster.leader)
        let slow = try #require(cluster.replicas.first { $0 !== leader })
        let engine = try #require(slow.engine)
        var deltaByteCount = 0
        // Each write is durable five slots after it was applied.
        slow.writesLeft = 0
        try Self.write(400, by: leader, in: cluster) { number in
            try #require(engine.slots.appliedSequence > engine.log.durableSequence)
            slow.writesLeft = number < 5 ? 0 : 1
            deltaByteCount = max(deltaByteCount, engine.status.deltaByteCount)
        }
        #expect(engine.counters.checkpoints >= 20)
        #expect(deltaByteCount < 100_000, "of 800,000 bytes that were written")
        slow.crash()
        slow.writesLeft = nil
        try slow.start(now: cluster.now)
        cluster.wait("the rest") { slow.has("/n399-3") }
        cluster.expectAgreement()
    }

    @Test("bounds its backlog while its disk hangs, and fetches the rest afterwards")
    func bound() throws {
        let cluster = try TestCluster.serving(adjust: Self.small)
        let leader = try #require(cluster.leader)
        let slow = try #require(cluster.replicas.first { $0 !== leader })
        slow.writesLeft = 0
        var most = 0
        Self.write(200, by: leader, in: cluster) { _ in most = max(most, waitingByteCount(slow)) }
        #expect(leader.replies.count == 800, "the others do not wait")
        #expect(most >= Self.backlogByteCountMax)
        #expect(most <= Self.backlogByteCountMax + Self.slotByteCount)
        #expect(slow.engine?.status.isDiskBehind == true)
        slow.writesLeft = nil
        cluster.wait("the rest") { slow.has("/n199-3") }
        #expect(slow.engine?.status.isDiskBehind == false)
        cluster.expectAgreement()
    }

    @Test("gives up leadership when its backlog reaches the limit")
    func leader() throws {
        let cluster = try TestCluster.serving(adjust: Self.small)
        let slow = try #require(cluster.leader)
        let writer = try #require(cluster.replicas.first { $0 !== slow })
        slow.writesLeft = 0
        var most = 0
        Self.write(200, by: writer, in: cluster) { _ in most = max(most, waitingByteCount(slow)) }
        #expect(most <= Self.backlogByteCountMax + Self.slotByteCount)
        #expect(!slow.isServing)
        cluster.wait("all writes") { writer.replies.count == 800 }
        slow.writesLeft = nil
        cluster.wait("the rest") { slow.has("/n199-3") }
        cluster.expectAgreement()
    }

    @Test("reports growing staleness while its disk is full, and the other replicas stay fresh")
    func age() throws {
        let cluster = try TestCluster.serving(adjust: Self.small)
        let leader = try #require(cluster.leader)
        let (full, other) = (
            try #require(cluster.replicas.first { $0 !== leader }),
            try #require(cluster.replicas.last { $0 !== leader })
        )
        // A follower learns a few times a second that its leader was confirmed.
        let new: UInt64 = 200
        func age(_ replica: TestReplica) -> UInt64 { replica.engine?.unconfirmedMilliseconds ?? .max }
        cluster.pass(milliseconds: 1_000)
        #expect(age(full) <= new)
        full.limitDisk(toByteCount: 0)
        // The preallocated segments still have space for some writes.
        cluster.wait("the first value that finds no room", milliseconds: 60_000) {
            for part in 0..<10 {
                leader.create("/\(cluster.now.rawValue)-\(part)", data: Array(repeating: 7, count: 1_000))
            }
            return age(full) > 300
        }
        let before = age(full)
        Self.write(100, by: leader, in: cluster) { _ in #expect(age(leader) <= new && age(other) <= new) }
        #expect(age(full) >= before + 1_000)
        full.limitDisk(toByteCount: .max)
        cluster.wait("a new state", milliseconds: 20_000) { age(full) <= new }
        #expect(full.has("/n99-3"))
        cluster.expectAgreement()
    }
}
