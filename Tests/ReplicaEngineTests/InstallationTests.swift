import Consensus
import CoreTypes
import DurableLog
import Synchronization
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree

@testable import PeerWire
@testable import ReplicaEngine

@Suite("A replica too far behind to catch up from the log")
struct InstallationTests {
    /// Configures logs that retain little before the newest snapshot, and snapshots that need many messages.
    static func shortLogs(_ options: inout EngineOptions) {
        options.commandsPerCheckpointMax = 40
        options.logByteCountPerSnapshot = 1
        options.logByteCountForPeers = 0
        options.cluster?.snapshotPieceByteCount = 8_000
    }

    /// A cluster with one follower that was isolated until the other replicas' logs no longer held its next slot.
    static func leftBehind(
        count: Int = 3, adjust: @escaping (inout EngineOptions) -> Void = shortLogs
    ) throws -> (TestCluster, TestReplica) {
        let cluster = try TestCluster.serving(count: count, adjust: adjust)
        let leader = try #require(cluster.leader)
        let away = try #require(cluster.replicas.first { $0 !== leader })
        cluster.pass(milliseconds: 100)
        cluster.isolated = [away.identity.replica]
        write(500, by: leader, in: cluster)
        let slot = try #require(away.engine?.appliedSlot)
        for replica in cluster.replicas where replica !== away {
            let first = try #require(replica.engine?.log.firstRetainedSlot)
            try #require(first > slot.next, "the log begins at \(first.rawValue)")
        }
        return (cluster, away)
    }

    static func write(_ count: Int, by replica: TestReplica, in cluster: TestCluster) {
        for number in 0..<count {
            var random = SplitMix64(seed: UInt64(number))
            replica.create("/n\(number)", data: (0..<300).map { _ in UInt8.random(in: 0...255, using: &random) })
            if number % 4 == 3 { cluster.pass(milliseconds: 10) }
        }
        cluster.pass(milliseconds: 200)
    }

    private func isHere(_ away: TestReplica) -> Bool { away.has("/n499") && away.engine?.isInstalling == false }

    @Test("a piece is not requested again while data arrives from its sender", arguments: [false, true])
    func slowPiece(isArriving: Bool) throws {
        let (cluster, away) = try Self.leftBehind()
        var asked: [ReplicaID] = []
        cluster.loses = { _, receiver, body in
            guard case .fetchSnapshot(_, _, 1...)? = try? PeerWire.decode(body.span.bytes).message else { return false }
            asked.append(receiver)
            return true
        }
        cluster.isolated = []
        cluster.wait("the request for the second piece") { !asked.isEmpty }
        let donor = try #require(asked.first)
        for _ in 0..<6 {
            if isArriving { away.engine?.transferProgressed(.incoming, with: donor) }
            cluster.pass(milliseconds: 500)
        }
        #expect((asked.count == 1) == isArriving)
    }

    @Test(
        "installs a peer's snapshot, serves no clients meanwhile, and then continues from the log", arguments: [3, 5])
    func installs(count: Int) throws {
        let (cluster, away) = try Self.leftBehind(count: count)
        cluster.isolated = []
        cluster.wait("the snapshot", milliseconds: 20_000) { isHere(away) }
        #expect(away.servingChanges == [false, true])
        #expect(away.engine?.counters.installations == 1)
        cluster.expectAgreement()
        away.open()
        cluster.wait("a session") { away.sessionEvents.count == 2 }
        away.create("/after", data: [1])
        cluster.wait("its write") { cluster.replicas.allSatisfy { $0.has("/after") } }
    }

    @Test("builds its store during the transfer, and removes an unfinished file when it closes")
    func overlaps() throws {
        let (cluster, away) = try Self.leftBehind()
        var count = 0
        cluster.loses = { _, _, body in
            guard body[0] == PeerMessageKind.snapshotPiece.rawValue, body.count > 1_000 else { return false }
            count += 1
            return count > 15
        }
        cluster.isolated = []
        cluster.wait("most pieces", milliseconds: 20_000) { count > 15 }
        cluster.pass(milliseconds: 100)
        let receiver = try #require(away.engine?.maintenance.receiver)
        #expect(receiver.status.step == .receiving && receiver.incoming.storedByteCount > 0)
        let unfinished = { try away.disk.list("/data/snapshots").count { $0.hasSuffix(".new") } }
        #expect(try unfinished() == 1)
        try away.close()
        #expect(try unfinished() == 0)
    }

    @Test("does not switch to a store that the queued pieces of a later transfer will replace")
    func restartedWhilePreparing() throws {
        let (cluster, away) = try Self.leftBehind {
            Self.shortLogs(&$0)
            $0.cluster?.snapshotPieceByteCount = 1_000_000
        }
        away.isMaintenanceHeld = true
        cluster.isolated = []
        let engine = try #require(away.engine)
        cluster.wait("the only piece", milliseconds: 20_000) { engine.maintenance.receiver.status.step == .storing }
        engine.storeFailed("the store is corrupt")
        cluster.wait("the repair's piece", milliseconds: 20_000) { engine.maintenance.receiver.status.step == .storing }
        #expect(engine.threads.transfers.step())
        cluster.pass(milliseconds: 200)
        #expect(engine.counters.installations == 0)
        away.isMaintenanceHeld = false
        cluster.wait("the snapshot", milliseconds: 20_000) { isHere(away) }
        #expect(engine.counters.installations == 1)
        cluster.expectAgreement()
    }

    @Test("refuses a compaction and a snapshot while no peer supplies its own")
    func refusesRequests() throws {
        let (cluster, away) = try Self.leftBehind()
        away.engine?.storeFailed("the store is corrupt")
        cluster.pass(milliseconds: 100)
        #expect(away.engine?.isInstalling == true)
        let message = Mutex("")
        away.engine?.requestCompaction { result in
            if case .failure(let failure) = result { message.withLock { $0 = failure.message } }
        }
        #expect(message.withLock { exchange(&$0, with: "") }.contains("the store is being replaced"))
        away.engine?.requestSnapshot { result in
            if case .failure(let failure) = result { message.withLock { $0 = failure.message } }
        }
        #expect(message.withLock { $0 }.contains("the store is being replaced"))
    }

    @Test("keeps the installed snapshot across a restart, and can lead")
    func restart() throws {
        let (cluster, away) = try Self.leftBehind()
        cluster.isolated = []
        cluster.wait("the snapshot", milliseconds: 20_000) { isHere(away) }
        away.crash()
        try away.start(now: cluster.now)
        #expect(away.has("/n499") || away.engine?.replay.checkpointSlot ?? .none > .none)
        cluster.expectAgreement()
        cluster.leader?.engine?.transferLeadership(to: away.identity.replica)
        cluster.wait("its lead") { cluster.leader === away }
        away.open()
        cluster.wait("a session") { away.session != .none && away.sessionEvents.last == .opened }
        away.create("/led", data: [1])
        cluster.wait("its write") { cluster.replicas.allSatisfy { $0.has("/led") } }
    }

    @Test("after losing its store, does not apply a value that it accepted before the snapshot")
    func supersededValue() throws {
        let cluster = try TestCluster.serving(adjust: Self.shortLogs)
        let away = try #require(cluster.leader)
        let other = try #require(cluster.replicas.first { $0 !== away })
        cluster.pass(milliseconds: 100)
        cluster.isolated = [away.identity.replica]
        away.create("/never-chosen")
        cluster.wait("a new leader") { cluster.leader != nil }
        other.open()
        cluster.pass(milliseconds: 200)
        Self.write(500, by: other, in: cluster)
        cluster.isolated = []
        cluster.wait("the snapshot", milliseconds: 20_000) { isHere(away) }
        other.create("/after")
        cluster.pass(milliseconds: 2_000)
        try #require(away.has("/after") && away.engine?.counters.installations == 1)

        away.revert(to: away.disk.image, ModelZnodeBase())
        try away.start(now: cluster.now)
        #expect(!away.has("/never-chosen"))
        cluster.wait("another snapshot", milliseconds: 20_000) { isHere(away) }
        cluster.expectAgreement()
    }

    @Test("installs a snapshot even if every third message of the transfer is lost")
    func losses() throws {
        let (cluster, away) = try Self.leftBehind()
        var count = 0
        cluster.loses = { _, _, body in
            guard body[0] == PeerMessageKind.snapshotPiece.rawValue || body[0] == PeerMessageKind.fetchSnapshot.rawValue
            else { return false }
            count += 1
            return count % 3 == 0
        }
        cluster.isolated = []
        cluster.wait("the snapshot", milliseconds: 300_000) { isHere(away) }
        #expect(count > 20)
        cluster.expectAgreement()
    }

    @Test("switches to another donor if the first crashes during the transfer")
    func donorDies() throws {
        let (cluster, away) = try Self.leftBehind(count: 5)
        var pieces: [ReplicaID] = []
        // The first donor's pieces are lost from the fourth on.
        cluster.loses = { sender, _, body in
            guard body[0] == PeerMessageKind.snapshotPiece.rawValue else { return false }
            pieces.append(sender)
            return sender == pieces[0] && pieces.count > 3
        }
        cluster.isolated = []
        cluster.wait("the first pieces", milliseconds: 20_000) { pieces.count > 3 }
        let donor = try #require(pieces.first)
        cluster[donor.rawValue].crash()
        for replica in cluster.replicas where replica.engine != nil { replica.engine?.peerDisconnected(donor) }
        cluster.wait("the snapshot", milliseconds: 60_000) { isHere(away) }
        #expect(pieces.contains { $0 != donor })
    }

    @Test("recovers from a crash at any step of the installation")
    func receiverDiesCampaign() throws {
        var bases: Set<String> = []
        for step in stride(from: 1, to: 1_000, by: 11) {
            let (cluster, away) = try Self.leftBehind()
            away.stepsLeft = step
            cluster.isolated = []
            cluster.wait("step \(step)", milliseconds: 20_000) { away.isStill || isHere(away) }
            if isHere(away) { break }
            let wasInstalling = away.engine?.isInstalling == true
            away.crash()
            try away.start(now: cluster.now)
            let slot = away.engine?.replay.checkpointSlot ?? .none
            bases.insert("\(wasInstalling) \(slot > Slot(rawValue: 100))")
            cluster.wait("the rest after step \(step)", milliseconds: 60_000) { isHere(away) }
            cluster.expectAgreement()
        }
        #expect(bases.count >= 2, "\(bases)")
    }

    @Test("is not sent a snapshot that is corrupt on the donor's disk")
    func damaged() throws {
        let (cluster, away) = try Self.leftBehind()
        for replica in cluster.replicas where replica !== away { #expect(replica.damageSnapshots()) }
        var refusals = 0
        cluster.loses = { _, _, body in
            if body[0] == PeerMessageKind.snapshotPiece.rawValue, body.count == 33 { refusals += 1 }
            return false
        }
        cluster.isolated = []
        // A donor that finds its snapshot corrupt writes a new one.
        cluster.wait("the snapshot", milliseconds: 60_000) { isHere(away) }
        #expect(refusals > 0)
        cluster.expectAgreement()
    }
}
