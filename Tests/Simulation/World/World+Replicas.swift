import Consensus
import CoreTypes
import DurableLog
import Gateway
import PosixIO
import ReplicaEngine
import SystemPackage
import TestDoubles
import ZnodeTree

/// Starting and ending processes.
extension World {
    /// Starts a replica on its disk.
    func start(_ replica: SimulatedReplica) {
        // No process inherits connections.
        breakConnections(of: replica)
        replica.runCount += 1
        replica.commandVersionMax =
            heldUpgrade?.commandVersionMax(of: replica)
            ?? commandVersionMax(ofRun: replica.isSpare ? 2 : replica.runCount)
        (replica.isIterationEndDue, replica.isWriteDue, replica.isCompletionDue) = (false, false, false)
        replica.issuedCount = 0
        replica.removals = RemovalWatch()
        replica.compactions.forgetRequest()
        replica.detaching.removeAll()
        replica.held.removeAll()
        replica.heldFrames.removeAll()
        replica.setClocks(now)
        ProcessStart(replica).run()
    }

    /// The highest command version that a replica's binary supports in its `runCount`th process run. With an even seed,
    /// the first restart upgrades the replica to a binary with a fictitious next version. Servers that join later would
    /// need that binary from the start, so simulations with such servers have no upgrade.
    func commandVersionMax(ofRun runCount: Int) -> UInt16 {
        let hasNewcomers = options.isChanging || origin.kind == .standalone && replicas.count > 1
        return ReplicaEngine.commandVersionMax + (options.seed % 2 == 0 && !hasNewcomers && runCount > 1 ? 1 : 0)
    }

    /// Restarts the standalone server with a configuration that names the others.
    func grow() {
        let first = replicas[0]
        guard first.isStandalone, replicas.count > 1 else { return }
        counters.standalonesGrown += 1
        crash(first)
        first.isStandalone = false
        start(first)
    }

    // MARK: Connections of replicas

    /// Schedules a reconnection between two processes.
    func scheduleReconnect(_ place: Int, _ other: Int) {
        // In a cluster that skips bootstrap, the first connections are made without delay. Such a run may have one
        // permanently faulty replica (`Hardship`), which must be its only fault. No other server may therefore appear
        // to be missing when a sole voter picks the next voters.
        let isInitial = origin.kind == .given && now == .zero
        schedule(.reconnect(place, other), after: isInitial ? 0 : 1_000 + generator.next() % 200_000)
    }

    func reconnect(_ place: Int, _ other: Int) {
        let (one, other) = (processes[place], processes[other])
        guard one.transport != nil, other.transport != nil, one.id != other.id else { return }
        network.connect(one.node, other.node, at: now)
    }

    private func breakConnections(of replica: SimulatedReplica) {
        for other in processes where other !== replica { network.disconnect(replica.node, other.node, at: now) }
    }

    func losePrograms(of replica: SimulatedReplica) {
        tenant?.lose(replica)
        transactors?.lose(replica)
    }

    // MARK: Ends

    /// Discards the replica's engine and transport without a clean shutdown.
    func abandon(_ replica: SimulatedReplica) {
        replica.host.take()?.abandon()
        replica.engine?.abandon()
        (replica.engine, replica.transport) = (nil, nil)
    }

    /// Simulates a power failure between log writes.
    func crash(_ replica: SimulatedReplica) {
        guard replica.isRunning else { return }
        if replica.isCompletionDue { counters.crashesBehindWrite += 1 }
        crash(replica, leaving: replica.disk.image)
    }

    /// Simulates a power failure during or just after the pending log write.
    ///
    /// - Returns: false if there was nothing to write.
    func crashInWrite(_ replica: SimulatedReplica) -> Bool {
        guard let engine = replica.engine else { return false }
        let moment = Moment(skipping: generator.oneIn(4) ? 1 : 0)
        replica.disk.observe { _, image in moment.note(image) }
        let hasWritten = replica.onOtherThread { stepLogWriter(of: engine) }
        replica.disk.observe(nil)
        guard hasWritten else { return false }
        if moment.image == nil { counters.crashesBehindWrite += 1 } else { counters.crashesInWrite += 1 }
        crash(replica, leaving: moment.image ?? replica.disk.image)
        return true
    }

    private func crash(_ replica: SimulatedReplica, leaving image: DiskImage) {
        counters.crashes += 1
        logEvent("replica \(replica.id.rawValue) crashes")
        endProcess(of: replica)
        replica.replaceDisk(crashed(image, at: replica))
        forget(replica)
        replica.isPaused = false
        replica.powerFailure = nil
    }

    /// Ends the process while the machine keeps running.
    func leave(_ replica: SimulatedReplica) {
        endProcess(of: replica)
        let image = replica.disk.image
        replica.replaceDisk(mayTear(image, at: replica) ? image : crashed(image, at: replica))
        replica.isPaused = false
        replica.powerFailure = nil
    }

    /// Ends the process and breaks all its connections.
    func endProcess(of replica: SimulatedReplica) {
        takeCounters(of: replica)
        if replica.engine?.isInstalling == true { counters.installationsCut += 1 }
        agreement.stopped(replica.node)
        duplicate?.noteEnd(of: replica)
        abandon(replica)
        breakConnections(of: replica)
        losePrograms(of: replica)
    }

    /// Records that a replica resumes serving, either from a peer's snapshot or from its previous state.
    func installed(_ replica: SimulatedReplica) {
        guard let engine = replica.engine else { return }
        replica.removals = RemovalWatch()
        agreement.started(replica.node, from: engine.appliedSlot)
        noteDigest(of: engine, at: replica)
    }

    /// Applies an injected bug (`Mutant`) that makes the disk lose synced data, after half of the crashes. Does nothing
    /// in runs without such a bug.
    private func forget(_ replica: SimulatedReplica) {
        guard let mutant = options.mutant, mutant.forgets, generator.oneIn(2) else { return }
        switch mutant {
        case .forgottenLog:
            replica.replaceDisk(DiskImage())
            try? replica.disk.createDirectory("/data")
            replica.base = ModelZnodeBase()
        case .tailForgotten: forgetGroups(of: replica, count: 2 + generator.index(6))
        case .checkpointAhead: forgetGroups(of: replica, count: .max)
        default:
            guard let stale = replica.oldImage else { return }
            replica.replaceDisk(stale.image)
            replica.base = stale.base.copy()
        }
    }

    /// The disk image after a crash. One of four strategies decides whether each unsynced change is kept, lost or torn.
    func crashed(_ image: DiskImage, at replica: SimulatedReplica) -> DiskImage {
        for way in [replica.powerFailure == .tearing ? 3 : generator.next() % 4, 0] {
            let left = crashed(image, way: way)
            if mayTear(left, at: replica) { return left }
        }
        let kept = crashed(image, way: 1)
        return !options.overlapsSyncs || mayTear(kept, at: replica) ? kept : withoutOvertakingGroups(kept)
    }

    /// Even with all its changes, a disk can lack a group that later ones have overtaken. That is a tear. If `atlas` denies it,
    /// the crash loses those later groups too, which were not acknowledged.
    private func withoutOvertakingGroups(_ image: DiskImage) -> DiskImage {
        guard let gap = inspect(image)?.report.damages.first(where: { $0.isTorn && !$0.wasDurable }) else {
            return image
        }
        var image = image
        for group in map(of: image)?.groups ?? [] where group.path == gap.path && group.bytes.lowerBound > gap.offset {
            image.zero(group.path, blocks: group.bytes)
        }
        return image
    }

    private func crashed(_ image: DiskImage, way: UInt64) -> DiskImage {
        image.crashed { _ in
            let draw = generator.next()
            let survival: DiskImage.Survival
            switch way {
            case 0: survival = .lost
            case 1: survival = .kept
            case 2: survival = draw & 1 == 0 ? .lost : .kept
            default: survival = .torn(sectors: UInt8(truncatingIfNeeded: draw >> 8))
            }
            switch survival {
            case .lost: counters.changesLost += 1
            case .kept: counters.changesKept += 1
            case .torn: counters.changesTorn += 1
            }
            return survival
        }
    }

    /// Adds the engine's counters to the totals when its process ends.
    func takeCounters(of replica: SimulatedReplica) {
        guard let status = replica.engine?.status else { return }
        counters.cutOffs += Int(replica.host?.gateway.statistics.droppedConnections ?? 0)
        counters.leaderChanges += Int(status.counters.leaderChanges)
        counters.gapsRefused += Int(status.counters.refusedGaps)
        counters.repeatsSkipped += Int(status.counters.repeatedCommands)
        counters.checkpoints += Int(status.counters.checkpoints)
        counters.snapshots += Int(status.counters.snapshots)
        counters.installations += Int(status.counters.installations)
        counters.damagedReads += Int(status.counters.damagedSlots)
        counters.failedInstallations += Int(status.counters.failedInstallations)
        counters.digestsAgreed += Int(status.counters.agreedDigests)
        counters.overlappingGroups += Int(status.log.overlapCount)
        counters.segmentsCreated += Int(status.log.createdSegmentCount)
        counters.segmentsRecycled += Int(status.log.recycledSegmentCount)
    }

    /// Adds role changes to the trace.
    func noteRole(of replica: SimulatedReplica) {
        guard let engine = replica.engine else { return }
        let role = engine.mode.rawValue
        guard role != replica.knownRole else { return }
        replica.knownRole = role
        if engine.mode == .leader { expectLasting(replica) }
        logEvent("replica \(replica.id.rawValue) is \(role), promised \(engine.status.log.promised)")
        trace.add(Array(role.utf8))
        trace.add(UInt64(replica.place))
    }
}

/// Captures the disk image at one moment during a change to the disk.
// The file system calls it within a call of the world, on the world's thread.
final class Moment: @unchecked Sendable {
    private var left: Int
    private(set) var image: DiskImage?

    /// - Parameter left: the number of changes to skip before the capture.
    init(skipping left: Int) { self.left = left }

    func note(_ image: DiskImage) {
        if left == 0, self.image == nil { self.image = image }
        left -= 1
    }
}
