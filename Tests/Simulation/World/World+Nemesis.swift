import Consensus
import CoreTypes
import PosixIO
import ReplicaEngine
import TestDoubles

/// Fault injection.
extension World {
    /// Injects one random fault and schedules the next.
    func injectFault() {
        guard phase == .safety else { return }
        schedule(.nemesis, after: generator.around(plan.nemesisMicroseconds))
        guard !plan.nemeses.isEmpty else { return }
        let nemesis = plan.nemeses[generator.index(plan.nemeses.count)]
        let replica = drawVictim()
        trace.add(UInt64(replica.place) << 8)
        logEvent("fault \(nemesis), target replica \(replica.id.rawValue) if applicable")
        switch nemesis {
        case .partition: partition()
        case .oneWay: blockOneWay(replica)
        case .clog: clog(replica)
        case .disconnect: disconnect(replica)
        case .pause: pause(replica, microseconds: drawDuration())
        case .crash: if generator.oneIn(2) { replica.powerFailure = .ordinary } else { crashAndRestart(replica) }
        case .blackout: if generator.oneIn(3) { blackOut() }
        case .drift: drift(replica)
        case .jump: jump(replica)
        case .slowDisk: slowDown(replica)
        case .handOver: handOver(replica)
        case .clientDisconnect: disconnectClient()
        case .wipe: wipe(replica)
        case .storeLoss: if generator.oneIn(2) { loseStore(of: replica) }
        case .duplicateID: if generator.oneIn(3) { startDuplicate(of: replica) }
        case .rot, .misdirect, .unreadable: damageLog(of: replica, by: nemesis)
        case .lostEnd: loseEnd(of: replica)
        case .snapshotRot: damageSnapshot(of: replica)
        case .tamper: tamperingEnd = now.adding(microseconds: 10 * drawDuration())
        case .diskFull: fillDisk(replica)
        case .diskFailure: if generator.oneIn(2) { failDisk(replica) }
        }
        service?.noteFaults()
    }

    /// The serving leader with the highest ballot.
    var leader: SimulatedReplica? {
        replicas.compactMap { replica -> (ballot: Ballot, replica: SimulatedReplica)? in
            guard case .leader(let ballot, isServing: true)? = replica.engine?.roleState else { return nil }
            return (ballot, replica)
        }.max { $0.ballot < $1.ballot }?.replica
    }

    /// Draws a different replica.
    private func other(than replica: SimulatedReplica) -> SimulatedReplica {
        replicas[(replica.place + 1 + generator.index(replicas.count - 1)) % replicas.count]
    }

    /// Draws a duration of up to three seconds, with a bias towards short ones.
    private func drawDuration() -> UInt64 {
        let most: UInt64 = [50_000, 500_000, 3_000_000][generator.index(3)]
        return 1_000 + generator.next() % most
    }

    // MARK: Network

    private func partition() {
        var side = replicas.filter { _ in generator.oneIn(2) }.map(\.id)
        if generator.oneIn(2), let leader { side = [leader.id] }
        if let ailing = hardship.ailing { side = [replicas[ailing].id] }
        guard !side.isEmpty, side.count < replicas.count else { return }
        network.partition(side)
        schedule(.partitionEnds, after: drawDuration())
    }

    private func blockOneWay(_ replica: SimulatedReplica) {
        counters.oneWays += 1
        network.setBlocked(true, from: replica.id, to: other(than: replica).id)
        schedule(.partitionEnds, after: drawDuration())
    }

    private func clog(_ replica: SimulatedReplica) {
        let (receiver, duration) = (other(than: replica), drawDuration())
        network.clog(from: replica.id, to: receiver.id, microseconds: duration, at: now)
        expiries.noteDelay(until: now.adding(microseconds: duration))
    }

    private func disconnect(_ replica: SimulatedReplica) {
        network.disconnect(replica.id, other(than: replica).id, at: now)
    }

    // MARK: Processes

    func pause(_ replica: SimulatedReplica, microseconds: UInt64) {
        guard !replica.isPaused, replica.engine != nil else { return }
        counters.pauses += 1
        replica.isPaused = true
        replica.pause += 1
        schedule(.resume(replica.place, pause: replica.pause), after: microseconds)
    }

    func resume(_ replica: SimulatedReplica) {
        guard replica.isPaused else { return }
        replica.isPaused = false
        let (frames, held) = (replica.heldFrames, replica.held)
        replica.heldFrames.removeAll()
        replica.held.removeAll()
        if replica === leader { expiries.noteDelay(until: now) }
        if options.mutant == .expiryAfterPause { expireAll(at: replica) }
        // A process may first read from its peers, first run its timers, or first serve its clients.
        let order = options.mutant == .readBeforeClock ? 2 : generator.index(3)
        let first = order == 0 ? [] : held.filter { ($0.replica == nil) == (order == 2) }
        for event in first { perform(event) }
        if order == 2, replica.isIterationEndDue { perform(.iterationEnd(replica.place, runCount: replica.runCount)) }
        for frame in frames { take(frame, at: replica) }
        for event in held where order == 0 || (event.replica == nil) != (order == 2) { perform(event) }
    }

    private func startDuplicate(of replica: SimulatedReplica) {
        guard let started = DuplicateServer(of: replica) else { return }
        duplicate = started
        started.begin()
    }

    func crashAndRestart(_ replica: SimulatedReplica) {
        guard replica.isRunning else { return }
        crash(replica)
        schedule(.restart(replica.place), after: drawDuration())
    }

    private func blackOut() {
        counters.blackouts += 1
        let isInWrite = generator.oneIn(2)
        for replica in replicas where hardship.ailing ?? replica.place == replica.place {
            if isInWrite { replica.powerFailure = .tearing } else { crashAndRestart(replica) }
        }
    }

    private func handOver(_ replica: SimulatedReplica) {
        guard let engine = replica.engine, !replica.isPaused, !replica.isStandalone,
            replica.place < options.voterCount || options.isChanging
        else { return }
        counters.handOvers += 1
        if hardship.ailing != nil, let leader, leader !== replica, !leader.isPaused {
            // With a permanently faulty replica, ask the leader to transfer leadership to it. If that replica
            // campaigned by itself, as in the code below, it would become the leader however far it lags.
            leader.setClocks(now)
            leader.engine?.transferLeadership(to: replica.id)
            return scheduleIterationEnd(leader)
        }
        guard engine.mode != .leader else { return transferLeadership(from: replica) }
        // No command forces an election. Behind a slow link, each would restart the recovery of the one before.
        guard hardship.ailment != .slowLink else { return }
        replica.setClocks(now)
        engine.campaign()
        scheduleIterationEnd(replica)
    }

    func transferLeadership(from leader: SimulatedReplica) {
        guard let engine = leader.engine, engine.isClustered else { return }
        leader.setClocks(now)
        expiries.noteTransfer(by: engine)
        engine.transferLeadership()
        scheduleIterationEnd(leader)
    }

    // MARK: Clocks and disks

    private func drift(_ replica: SimulatedReplica) {
        counters.drifts += 1
        let bound = UInt64(SimulatedClock.driftPartsPerMillionMax)
        let drift = Int64(generator.next() % (2 * bound + 1)) - Int64(bound)
        replica.clock.setDrift(partsPerMillion: drift, at: now)
        expiries.noteDrift(partsPerMillion: drift)
    }

    private func jump(_ replica: SimulatedReplica) {
        counters.jumps += 1
        replica.clock.jump(microseconds: Int64(generator.next() % 20_000_000_000) - 10_000_000_000)
    }

    private func slowDown(_ replica: SimulatedReplica) {
        counters.slowDisks += 1
        replica.isDiskSlow = true
        schedule(.diskRecovers(replica.place), after: drawDuration())
    }

    private func disconnectClient() {
        let index = generator.index(clients.count)
        guard clients[index].connection != nil else { return }
        counters.clientDisconnects += 1
        leave(index)
    }

    // MARK: Healing

    func healAll() {
        for replica in replicas {
            removeReturned(from: replica)
            replica.isDiskSlow = false
            replica.powerFailure = nil
            clearDiskLimit(replica)
            replica.disk.inject()
            replica.clock.setDrift(partsPerMillion: 0, at: now)
            resume(replica)
            if !replica.isRunning { start(replica) }
            guard !options.isSlow else { continue }
            // Reschedule any log write that is in flight, so that a write that began on a slow disk completes at normal
            // speed.
            replica.isWriteDue = false
            scheduleLogWrite(replica)
        }
        network.heal(at: now)
    }
}

/// A kind of fault that the simulator injects at random times. Each seed omits some kinds entirely.
package enum Nemesis: String, CaseIterable, Sendable {
    /// The network splits into two sides, or the leader is isolated.
    case partition
    /// Messages from one replica to another are dropped. The other direction still works.
    case oneWay
    /// Messages from one replica to another are held back, and then arrive all at once.
    case clog
    /// A connection breaks and is re-established after a while.
    case disconnect
    /// A replica's process gets no CPU time for a while.
    case pause
    /// A replica loses power. Its unsynced writes may be lost entirely, in part, or sector by sector.
    case crash
    /// All replicas lose power at once, or each in the middle of its next log write, which tears the same slots everywhere.
    case blackout
    /// A clock runs fast or slow from now on.
    case drift
    /// A wall clock jumps by up to a few hours.
    case jump
    /// A disk becomes slow.
    case slowDisk
    /// The leader transfers leadership, or another replica campaigns.
    case handOver
    /// A client's connection breaks.
    case clientDisconnect
    /// A replica loses its directory, including its promises.
    case wipe
    /// A store fails its checkpoints, or vanishes in a crash.
    case storeLoss
    /// A second process runs with a voter's ID.
    case duplicateID
    /// Bits flip in a log on disk.
    case rot
    /// A misdirected write gives a log block the contents of another block.
    case misdirect
    /// A log block is unreadable until it is written again.
    case unreadable
    /// Bits flip in a snapshot on disk.
    case snapshotRot
    /// Snapshot pieces are corrupted in transit.
    case tamper
    /// A disk is full for a while.
    case diskFull
    /// A write or a sync of a log fails.
    case diskFailure
    /// The synced end of a log, or its durable position, is zeroed, missing or older.
    case lostEnd
}
