import Consensus
import CoreTypes
import DurableLog
import PeerWire
import PosixIO
import SystemPackage
import TestDoubles
import Testing
import ZnodeTree

@testable import ReplicaEngine

/// Upgrades the servers of a cluster one by one, from the previous command version to the newest.
@Suite("Upgrades, one server at a time")
struct UpgradeTests {
    private let released = CommandVersion.proposedMin
    private let next = CommandVersion.newest

    /// A cluster in which each server supports commands up to its own version.
    private final class Programs {
        let cluster: TestCluster
        private(set) var versions: [UInt16]
        /// The replicas that hold upgrades from their next start on.
        var holders: [UInt8] = []

        init(_ versions: [UInt16], adjust: @escaping (inout EngineOptions) -> Void = { _ in }) throws {
            self.versions = versions
            cluster = try TestCluster.serving { options in
                adjust(&options)
                options.commandVersionMax = versions[Int(options.replica.rawValue) - 1]
            }
            for replica in cluster.replicas { connect(replica) }
        }

        /// Restarts a replica with another maximum command version. The others serve meanwhile.
        func exchange(_ number: UInt8, for version: UInt16, beforeStart: () -> Void = {}) throws {
            let replica = cluster[number]
            for other in cluster.replicas where other !== replica {
                other.engine?.peerDisconnected(replica.identity.replica)
            }
            try replica.close()
            cluster.wait("a leader of the others") { cluster.leader != nil }
            write("without-\(number)-\(version)")
            beforeStart()
            let holds = holders.contains(number)
            replica.adjust = { ($0.commandVersionMax, $0.holdsUpgrades) = (version, holds) }
            try replica.start(now: cluster.now)
            versions[Int(number) - 1] = version
            connect(replica)
            cluster.wait("a leader") { cluster.leader != nil }
            cluster.wait("the replica to catch up") {
                replica.engine?.appliedSlot == cluster.leader?.engine?.appliedSlot
            }
            write("with-\(number)-\(version)")
        }

        /// Reconnects a replica to its peers, in both directions.
        func connect(_ replica: TestReplica) {
            for other in cluster.replicas where other !== replica {
                for (one, peer) in [(replica, other), (other, replica)] {
                    let refusal = one.engine?.peerConnected(
                        peer.identity.replica, commandVersion: versions[Int(peer.identity.replica.rawValue) - 1])
                    #expect(refusal == nil)
                }
            }
        }

        /// A client of the leader creates a znode, and is answered.
        func write(_ name: String) {
            guard let leader = cluster.leader else { return }
            leader.forgetSession()
            leader.open()
            cluster.wait("a session") { leader.session != .none }
            leader.forgetReplies()
            let name = "\(names.count)-\(name)"
            leader.create("/\(name)")
            cluster.wait("the answer to \(name)") { leader.replies == ["executed 0"] }
            names.append("/\(name)")
        }

        private var names: [String] = []

        /// Expects that every replica runs, has `version` active, and holds all acknowledged writes.
        func check(inForce version: UInt16) {
            cluster.expectAgreement()
            for replica in cluster.replicas {
                #expect(replica.stopReason == nil && replica.engine?.commandVersion == version)
                #expect(names.allSatisfy { replica.has($0) })
            }
        }
    }

    /// The contents of the identity file, which a binary reads first.
    private func identity(of replica: TestReplica) throws -> String {
        String(decoding: try replica.disk.readFile("/data/identity", byteCountMax: 4_096), as: UTF8.self)
    }

    @Test("a server whose disk is full when a version becomes active keeps running, and records it once there is space")
    func fullDisk() throws {
        let programs = try Programs([released, released, released])
        for number in [1, 2] as [UInt8] { try programs.exchange(number, for: next) }
        let full = try #require(programs.cluster.replicas.prefix(2).first { $0 !== programs.cluster.leader })
        try programs.exchange(3, for: next) {
            full.disk.inject(FaultInjection(.write, errno: .noSpace, isPersistent: true, pathPart: "/data/identity"))
        }
        #expect(full.stopReason == nil)
        #expect(try identity(of: full).contains("commands 6\n"))
        full.disk.inject()
        programs.cluster.pass(milliseconds: 2_000)
        programs.write("freed")
        programs.check(inForce: next)
        #expect(try identity(of: full).contains("commands 7\n"))
    }

    @Test("history is packed only once no server can return to release 0.6")
    func packing() throws {
        let programs = try Programs([next, next, released]) { $0.logByteCountForPeers = 0 }
        let (cluster, replica) = (programs.cluster, programs.cluster[1])
        var isPacked: Bool { replica.disk.image.paths.contains { $0.extension == "packed" } }
        for _ in 0..<30 { programs.write("padded") }
        replica.engine?.requestSnapshot { _ in }
        cluster.pass(milliseconds: 1_000)
        #expect(replica.engine?.log.extent.segments.first?.isHistory == true && !isPacked)
        try programs.exchange(3, for: next)
        cluster.wait("a packed segment") { isPacked }
        try programs.exchange(1, for: next)
        programs.check(inForce: next)
    }

    @Test("a server whose identity file hangs in a sync counts as stalled")
    func hungIdentityFile() throws {
        let cluster = try Programs([next, next, next]).cluster
        let leader = try #require(cluster.leader)
        let hung = try #require(cluster.replicas.first { $0 !== leader })
        cluster.settle()
        hung.engine?.cluster.identity.commandVersion = released
        hung.areFilesHeld = true
        leader.create("/first")
        let reports = try #require(leader.engine).replication.reports
        cluster.wait("the report", milliseconds: 15_000) { reports.isLogStalled(of: hung.identity.replica) }
        hung.areFilesHeld = false
        cluster.wait("the recovery", milliseconds: 5_000) {
            reports.syncedHealth(of: hung.identity.replica) == .current
        }
    }

    @Test("a server that cannot record a snapshot's version for lack of space keeps running, and records it later")
    func fullDiskAfterInstallation() throws {
        let programs = try Programs([next, next, next], adjust: InstallationTests.shortLogs)
        let cluster = programs.cluster
        let leader = try #require(cluster.leader)
        let away = try #require(cluster.replicas.first { $0 !== leader })
        cluster.settle()
        cluster.isolated = [away.identity.replica]
        InstallationTests.write(500, by: leader, in: cluster)
        // This replica has missed the activation.
        let engine = try #require(away.engine)
        engine.cluster.identity.commandVersion = released
        away.disk.inject(FaultInjection(.write, errno: .noSpace, isPersistent: true, pathPart: "/data/identity"))
        cluster.isolated = []
        cluster.wait("the snapshot", milliseconds: 20_000) { engine.counters.installations == 1 }
        #expect(away.stopReason == nil && engine.identity.commandVersion == released)
        #expect(engine.writeRefusal.message.contains("cannot write the identity file"))
        away.disk.inject()
        programs.write("freed")
        programs.check(inForce: next)
        #expect(engine.identity.commandVersion == next)
    }

    @Test("a leader that cannot record a version for lack of space transfers its leadership soon")
    func fullDiskAtLeader() throws {
        let cluster = try Programs([next, next, next]).cluster
        let leader = try #require(cluster.leader)
        cluster.settle()
        leader.engine?.cluster.identity.commandVersion = released
        leader.disk.inject(FaultInjection(.write, errno: .noSpace, isPersistent: true, pathPart: "/data/identity"))
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        follower.create("/first")
        cluster.pass(milliseconds: 100)
        follower.create("/second")
        cluster.wait("the write", milliseconds: 2_500) { follower.has("/second") }
        #expect(cluster.leader !== leader)
    }

    @Test("a new version becomes active only when the last server supports it, and rollback works until then")
    func rolling() throws {
        let programs = try Programs([released, released, released])
        try programs.exchange(1, for: next)
        try programs.exchange(2, for: next)
        programs.check(inForce: released)
        for number in [2, 1] as [UInt8] { try programs.exchange(number, for: released) }
        programs.check(inForce: released)
        for replica in programs.cluster.replicas {
            #expect(try identity(of: replica).contains("commands 6\n"), "a released program opens it")
        }
        for number in [3, 1, 2] as [UInt8] {
            programs.check(inForce: released)
            try programs.exchange(number, for: next)
        }
        programs.check(inForce: next)
        for replica in programs.cluster.replicas {
            #expect(try identity(of: replica).contains("commands 7\n"), "a released program refuses it")
        }
        // Restarts still work once the new version is active.
        try programs.exchange(1, for: next)
        programs.check(inForce: next)
    }

    @Test("any one member holds an upgrade, and finalizing covers one release", arguments: [1, 2, 3] as [UInt8])
    func hold(holder: UInt8) throws {
        let programs = try Programs([released, released, released])
        let cluster = programs.cluster
        programs.write("before")
        programs.holders = [holder]
        for version in [next, next + 1] {
            for binary in [version, version - 1, version] {
                for number in [1, 2, 3] as [UInt8] { try programs.exchange(number, for: binary) }
                programs.check(inForce: version - 1)
            }
            cluster.pass(milliseconds: 1_500)
            let engines = cluster.replicas.compactMap(\.engine)
            #expect(engines.allSatisfy { $0.isUpgradeHeld && $0.isRollbackPossible == true })
            engines.first { $0.mode == .follower }?.requestFinalize()
            cluster.wait("the activation") { engines.allSatisfy { $0.commandVersion == version } }
            #expect(!engines.contains { $0.isUpgradeHeld || $0.isRollbackPossible != false })
        }
    }

    @Test("a leader waits until each member has said whether it holds, and forgets a premature request to finalize")
    func unknownHold() throws {
        let programs = try Programs([released, released, released])
        let cluster = programs.cluster
        programs.write("before")
        for number in [1, 2] as [UInt8] { try programs.exchange(number, for: next) }
        cluster.pass(milliseconds: 100)
        #expect(cluster[1].engine?.finalizeRefusal?.contains("server 3 runs another release") == true)
        programs.holders = [3]
        cluster.loses = { sender, _, body in sender.rawValue == 3 && body.first == 86 }
        try programs.exchange(3, for: next) { cluster.leader?.engine?.requestFinalize() }
        programs.check(inForce: released)
    }

    @Test("a standalone server activates the newest version at its start, unless it holds", arguments: [true, false])
    func standalone(holds: Bool) throws {
        let disk = MemoryFileSystem()
        let base = ModelZnodeBase()
        var options = EngineDriver.options()
        options.commandVersionMax = CommandVersion.quotas
        let first = try EngineDriver(fileSystem: disk, base: base, options: options)
        first.open()
        try first.engine.close()
        options.commandVersionMax = next
        options.holdsUpgrades = holds
        let second = try EngineDriver(fileSystem: disk, base: base, options: options)
        second.engine.tick(now: options.clock().adding(milliseconds: 100))
        second.settle()
        #expect(second.engine.commandVersion == (holds ? released : next))
        #expect(second.engine.isRollbackPossible == holds)
        try second.engine.close()
    }

    @Test("a disconnected member delays the activation of a new version")
    func missingMember() throws {
        let programs = try Programs([next, next, next])
        let cluster = programs.cluster
        let away = try #require(cluster.replicas.first { !$0.isServing })
        for replica in cluster.replicas { replica.engine?.peerDisconnected(away.identity.replica) }
        programs.write("without")
        programs.check(inForce: released)
        programs.connect(away)
        programs.write("with")
        programs.check(inForce: next)
        for replica in cluster.replicas {
            #expect(
                replica.engine?.takeNotices().filter { $0.message.hasPrefix("command version activated") }.count == 1)
        }
    }

    @Test("after the activation, an older binary is refused by its directory, its log and its peers")
    func noWayBack() throws {
        let programs = try Programs([next, next, next])
        programs.write("switch")
        programs.check(inForce: next)
        let replica = programs.cluster[3]
        let refusal = programs.cluster[1].engine?.peerConnected(replica.identity.replica, commandVersion: released)
        #expect(refusal?.contains("up to version 6") == true && refusal?.contains("version 7 is active") == true)
        replica.crash()
        replica.adjust = { $0.commandVersionMax = CommandVersion.proposedMin }
        let error = #expect(throws: EngineError.self) { try replica.start(now: programs.cluster.now) }
        #expect(error?.kind == .newerVersion)
        #expect(error.map { "\($0)".contains("the directory holds commands of version 7") } == true)
        #expect(error.map { "\($0)".contains("up to version 6") } == true)
        // As if the identity had been put back from an old backup.
        let text = try identity(of: replica)
        var lines = text.split(separator: "\n").dropFirst().dropLast(2).map(String.init)
        lines.insert("aviary-directory 2", at: 0)
        let body = lines.map { $0 + "\n" }.joined()
        let bytes = Array((body + "crc32c \(DirectoryState.checksum(body))\n").utf8)
        try replica.disk.replaceFile("/data/identity", with: bytes.span.bytes)
        // The replica may learn only from its peers that the last slot is chosen, and stops when it applies that slot.
        try replica.start(now: programs.cluster.now)
        programs.cluster.wait("the end") { replica.stopReason != nil }
        #expect(replica.stopReason?.contains("commands of version 7") == true)
    }

    @Test("a replica that receives commands of an unknown version stops, and applies none of them")
    func unknownCommands() throws {
        let cluster = try TestCluster.serving()
        let leader = try #require(cluster.leader)
        let follower = try #require(cluster.replicas.first { $0 !== leader })
        let batch = ProposalBatch()
        batch.stamp(.zero, commandVersion: ReplicaEngine.commandVersionMax + 1)
        let engine = try #require(follower.engine)
        let accept = Accept(
            ballot: engine.consensus.state.promised, slot: engine.appliedSlot.next, value: batch.descriptor,
            chosenThrough: engine.appliedSlot)
        let (message, bytes, before) = (ByteBuilder(), batch.bytes, engine.appliedSlot)
        PeerWire.append(.consensus(.accept(accept)), payload: bytes.bytes, to: message)
        try engine.receive(message.bytes, from: leader.identity)
        #expect(follower.stopReason?.contains("commands of version \(ReplicaEngine.commandVersionMax + 1)") == true)
        #expect(follower.stopReason?.contains("up to version \(ReplicaEngine.commandVersionMax)") == true)
        #expect(engine.appliedSlot == before)
    }
}
