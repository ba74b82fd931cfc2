import Clustering
import Consensus
import CoreTypes
import DurableLog
import Gateway
import Logging
import PosixIO
import ReplicaEngine
import SystemPackage
import TestDoubles
import ZnodeTree

/// One start of a replica's process. A member may wait for its cluster before it opens its engine, and the power may fail while
/// the engine opens.
final class ProcessStart {
    private struct PowerFailure: Error {
        var image: DiskImage
    }

    private unowned let world: World
    private unowned let replica: SimulatedReplica
    private let replayed = ReplayedSlots()

    static let logger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }

    init(_ replica: SimulatedReplica) {
        self.replica = replica
        world = replica.world
    }

    func run() {
        do {
            if replica.isStandalone { serve(try open(nil)) } else { try join() }
        } catch {
            failed(error)
        }
    }

    // MARK: Joining the cluster

    private func join() throws {
        let state = try directoryState()
        replica.identity = state.identity
        // Configure an empty data directory with the cluster's current server list, unless that list has this server as
        // its only voter. During a partition, such a server would bootstrap a second, independent cluster, as the
        // manual warns.
        if case .awaitingBootstrap = state, let listed = world.knownServers, listed.voters != [replica.id] {
            replica.configuredServers = listed
        }
        let servers = configuredServers
        guard let members = servers.members else { invariantBroken("a configuration without voters", #fileID, #line) }
        var terms = ClusterMember.Terms(servers: world.options.isChanging ? servers : nil)
        terms.mayBeAhead = world.options.isChanging
        let member = try ClusterMember(
            configured: members, terms: terms, state: state,
            clusterID: ClusterID(Identifier128(using: &world.generator)), logger: Self.logger, openEngine: open)
        let transport = SimulatedTransport(replica, member)
        replica.transport = transport
        let isToConnect = member.prepare(transport) { [self] result in
            switch result {
            case .success(let engine): serve(engine)
            case .failure(let error): failed(error)
            }
        }
        guard isToConnect else { return }
        member.begin()
        world.schedule(
            .observerWaitEnds(replica.place, runCount: replica.runCount),
            after: ClusterMember.observerWaitMilliseconds * 1_000)
        for other in world.processes where other !== replica && other.transport != nil {
            world.scheduleReconnect(replica.place, other.place)
        }
    }

    private func directoryState() throws -> DirectoryState {
        guard world.options.mutant != nil || world.origin.kind == .given && replica.runCount == 1 && !replica.isSpare
        else {
            return try DataDirectory.prepareMember(
                replica.id, at: "/data", logDirectory: nil, fileSystem: replica.disk, using: &world.generator)
        }
        let options = world.options
        let members = world.replicas.prefix(options.voterCount + options.observerCount).map { member in
            let isVoter = member.place < (options.isGrowing ? 1 : options.voterCount)
            return Member(
                identity: member.initialIdentity, isVoter: options.mutant == .splitBrain ? member === replica : isVoter)
        }
        return .founded(
            DirectoryIdentity(
                cluster: ClusterID(Identifier128(high: 7, low: 7)), incarnation: replica.identity.incarnation,
                replica: replica.id, initialMembers: Membership(members)))
    }

    /// The server list in this process's configuration. A server that is not in the cluster's list adds itself as an
    /// observer.
    private var configuredServers: ServerList {
        let options = world.options
        let initial = world.replicas.prefix(options.voterCount + options.observerCount).map {
            $0.entry(isObserver: $0.place >= options.voterCount)
        }
        let servers = replica.configuredServers?.servers ?? initial
        let isListed = servers.contains { $0.member.replica == replica.id }
        return ServerList(isListed ? servers : servers + [replica.entry(isObserver: true)])
    }

    // MARK: Opening the engine

    private func open(_ cluster: ReplicationOptions?) throws -> ReplicaEngine {
        let mayCrash =
            world.phase == .safety && replica.runCount > 1 && !replica.isSpare && world.plan.nemeses.contains(.crash)
            && world.generator.oneIn(4)
        let forecast = StartForecast(replica, commandVersionMax: commandVersionMax)
        let moment = Moment(skipping: mayCrash ? world.generator.index(40) : Int.max)
        if mayCrash { replica.disk.observe { _, image in moment.note(image) } }
        defer { replica.disk.observe(nil) }
        let (face, replica, mutant) = (replica.face, replica, world.options.mutant)
        let findsCorruption = replica.base.isCorrupt && world.generator.oneIn(2)
        // The simulated power failure takes effect at an earlier disk operation, although `open` runs to its end. If
        // the store is rebuilt after that operation, the rebuild must be undone, so remember the store as it was
        // before.
        var survivor: (base: ModelZnodeBase, isMissing: Bool)?
        let closedStore = ClosedModelStore(replica: replica) {
            if moment.image != nil { survivor = (replica.base, replica.isStoreMissing) }
        }
        replica.base.missesPages = world.options.hasSmallSteps && world.options.hasColdPages
        let engine: ReplicaEngine
        do throws(EngineError) {
            engine = try ReplicaEngine.open(
                "/data", options: engineOptions(cluster), fileSystem: replica.disk,
                openStore: { _ throws(EngineError) in
                    if findsCorruption, replica.base.isCorrupt {
                        throw EngineError(.damagedStore, "the store is corrupt")
                    }
                    return replica.world.wrapStore(SimulatedStore(replica.base, replica.disk, mutant: mutant))
                }, closedStore: closedStore, observer: replayed, wallClock: { face.wall }, wake: replica.wakeLine.wake)
        } catch {
            if let text = forecast?.check(failed: error) { world.fail(.safety, "\(replica): \(text)") }
            throw error
        }
        replica.intactDisk = nil
        if let text = forecast?.check(started: engine) { world.fail(.safety, "\(replica): \(text)") }
        guard let image = moment.image else { return engine }
        engine.abandon()
        if let survivor { (replica.base, replica.isStoreMissing) = survivor }
        throw PowerFailure(image: image)
    }

    /// Version 6 voids the decision of the mutant, which the leases must not depend on.
    private var commandVersionMax: UInt16 {
        world.options.mutant == .expiryAfterPause ? CommandVersion.aclSettings : replica.commandVersionMax
    }

    private func engineOptions(_ cluster: ReplicationOptions?) -> EngineOptions {
        let (face, plan) = (replica.face, world.plan)
        var options = EngineOptions()
        options.replica = replica.id
        options.log.segmentByteCount = plan.segmentByteCount
        options.log.syncMode = world.options.mutant == .unsyncedLog ? .unsafeNoSync : plan.syncMode
        options.log.runsOwnThreads = false
        // The log draws each segment's generation, the random number that tells its blocks from stale ones, from this
        // seed. Use a fresh seed, so that no two processes draw the same generations.
        options.log.randomSeed = world.generator.next()
        options.runsMaintenanceThreads = false
        options.clock = { face.tick }
        if world.options.mutant == .ttlByWallClock {
            let offset = face.wall.rawValue - Int64(face.tick.rawValue)
            options.clock = { Tick(rawValue: UInt64(clamping: face.wall.rawValue - offset)) }
        }
        options.applyClock = { 0 }
        options.alwaysLooksAhead = world.options.hasSmallSteps && world.options.hasColdPages
        options.scrub = nil
        // Without the reserve, writes continue until the log is full, as they do under a quota.
        options.reservesDiskSpace = world.options.seed % 4 < 2
        // Most runs keep little or no history, so that they recycle segments.
        options.recoveryWindowByteCount = [0, 0, 0, 4 * plan.segmentByteCount, nil][Int(world.options.seed % 5)]
        options.journal = world.feed?.journalOptions
        // The first replica keeps whole slots, so that the others are compared with it.
        if world.options.hasSmallSteps, replica.place > 0 || world.replicas.count == 1 {
            (options.znodeCountPerStep, options.eventCountPerZnode) = (1, 1)
        }
        if world.options.mergesGroups {
            options.log.groupByteCountMax = 4_096
            options.log.steppedSyncMilliseconds = 700
        }
        if world.options.hasSmallSteps, world.options.hasSmallWriteBudget {
            options.writeCreditByteCounts = 2_000...2_000
        }
        if world.options.sharesSlotsEarly { options.unsharedSlotCountMax = 2 }
        options.enforcesQuotas = world.origin.hasTenant
        options.commandsPerCheckpointMax = plan.commandsPerCheckpoint
        // The next two options depend on time measured on the real machine, which must not influence a run. Set them
        // so high that they never trigger.
        options.replayMillisecondsCheckpoint = 1 << 40
        options.snapshotIntervalMilliseconds = 1 << 50
        options.logByteCountPerSnapshot = plan.logByteCountPerSnapshot
        options.logByteCountForPeers = plan.logTailByteCount
        if world.hardship.isFlooded { options.undurableByteCountMax = Hardship.undurableByteCountMax }
        options.commandVersionMax = commandVersionMax
        options.holdsUpgrades =
            world.heldUpgrade != nil && world.options.mutant != .holdIgnored
            && replica.commandVersionMax > ReplicaEngine.commandVersionMax
        options.cluster = cluster
        options.cluster?.seed = world.generator.next()
        options.cluster?.snapshotPieceByteCount = plan.snapshotPieceByteCount
        options.cluster?.digestPeriodSlotCount = plan.digestPeriodSlotCount
        options.cluster?.peersFileMilliseconds = 1_000
        return options
    }

    // MARK: Outcomes

    private func serve(_ engine: ReplicaEngine) {
        world.counters.starts += 1
        world.counters.replayedSlots += engine.replay.slotCount
        if engine.replay.log.cut != nil { world.counters.torn += 1 }
        if engine.commandVersion > ReplicaEngine.commandVersionMax { world.counters.startsUpgraded += 1 }
        if engine.replay.log.damages.contains(where: \.isMissingEnd) { world.counters.lostEndsFound += 1 }
        world.counters.damagesFound += engine.replay.log.damages.count
        world.logEvent(
            "\(replica) starts, applied through \(engine.appliedSlot.rawValue), damages \(engine.replay.log.damages), "
                + "\(engine.replay.notices)")
        replica.engine = engine
        replica.hasOpened = true
        replica.knownRole = ""
        keepImage()
        for slot in replayed.take() { world.observeReplay(slot, at: replica) }
        world.agreement.started(replica.node, from: engine.appliedSlot)
        if engine.appliedSlot > .none { world.noteDigest(of: engine, at: replica) }
        engine.register(replica)
        engine.setObserver(replica)
        if world.options.hasCrowdedWatches {
            let root = Array("/".utf8)
            for _ in 0..<4 {
                unsafe engine.watches.add(
                    engine.makeAttachment(for: replica), .persistentRecursive, path: root.span.bytes)
            }
        }
        replica.setClocks(world.now)
        let host = SimulatedHost(replica, engine)
        (replica.host, replica.wakeLine.host) = (host, host)
        host.tick()
        if world.options.rests { host.gateway.startTicks(host.tick) }
        world.schedule(.tick(replica.place, runCount: replica.runCount), after: world.generator.next() % 20_000)
        world.schedule(.maintenance(replica.place, runCount: replica.runCount), after: world.generator.next() % 60_000)
        world.scheduleLogWrite(replica)
    }

    /// Sometimes saves an image of the replica's undamaged disk, as a backup of the machine would. `OldImageTrial`
    /// later starts the replica from that image.
    private func keepImage() {
        guard replica.oldImage == nil || world.generator.oneIn(3), replica.transport != nil,
            replica.losses.isEmpty && !replica.hasUnreadableBlocks && replica.lostStoreSlot == nil
        else { return }
        replica.oldImage = World.Directory(
            image: replica.disk.image, base: replica.base.copy(), identity: replica.identity)
    }

    private func failed(_ error: any Error) {
        world.logEvent("\(replica) fails to start: \(error is PowerFailure ? "power failure" : "\(error)")")
        world.endProcess(of: replica)
        if let failure = error as? PowerFailure {
            world.counters.crashesInStart += 1
            replica.replaceDisk(world.crashed(failure.image, at: replica))
            return world.schedule(.restart(replica.place), after: world.generator.next() % 500_000)
        }
        let kind = (error as? EngineError)?.kind
        if world.oldImageTrial?.expects("\(error)", at: replica) == true { return }
        if kind == .damaged || kind == .damagedStore, world.restoreEnd(of: replica) { return }
        if kind == .damaged, replica.hasUnreadableBlocks { return world.copyDisk(of: replica) }
        if replica.isDiskFull, kind == .diskFull || kind == .directoryNotUsable {
            world.counters.startsWithoutRoom += 1
        } else if world.knownServers == nil || !"\(error)".contains("the configuration names the voters") {
            // Any other startup error fails the run. The one exception is the error about the configured voters, which
            // means that the server list changed while an empty directory was joining. The next start then gets the new
            // list.
            return world.fail(.safety, "\(replica) fails to start: \(error)")
        }
        replica.replaceDisk(replica.disk.image)
        world.schedule(.restart(replica.place), after: 100_000)
    }
}

/// Buffers the slots that an engine replays from its log during startup. The checkers receive them only after the start
/// has succeeded, because a crash during the start can still lose those slots.
private final class ReplayedSlots: ApplyObserver {
    private var slots: [AppliedSlot] = []

    func applied(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput) {
        slots.append(AppliedSlot(slot, proposal: proposal, lastZxid: lastZxid, output: output))
    }

    func take() -> [AppliedSlot] { exchange(&slots, with: []) }
}
