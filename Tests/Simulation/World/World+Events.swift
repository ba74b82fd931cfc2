import Clustering
import Consensus
import CoreTypes
import Gateway
import PeerWire
import ReplicaEngine

/// Event handling for processes: frames, ticks, event-loop iterations and log writes.
extension World {
    func perform(_ event: WorldEvent) {
        if let place = event.replica {
            let replica = processes[place]
            if replica.isPaused {
                replica.held.append(event)
                return
            }
            return perform(event, at: replica)
        }
        switch event {
        case .toReplica(let socket): sockets[socket].arrive()
        case .toClient(let link, let message): receive(message, on: links[link])
        case .clientActs(let index): clientActs(index)
        case .nemesis: injectFault()
        case .sessionFault: sessionFaults.act()
        case .change: changeServers()
        case .resume(let place, let pause): if replicas[place].pause == pause { resume(replicas[place]) }
        case .restart(let place):
            let process = processes[place]
            if !process.isRunning, !process.isSpare || duplicate?.isStopped == false { start(process) }
        case .grow: grow()
        case .duplicateStops: duplicate?.end()
        case .tenantActs: tenant?.act()
        case .loadActs: load?.act()
        case .libraryRuns: transactors?.runtime.run(at: now)
        case .reconnect(let place, let other): reconnect(place, other)
        case .partitionEnds: network.endPartitions()
        case .diskRecovers(let place): replicas[place].isDiskSlow = false
        case .diskSpaceFreed(let place): clearDiskLimit(replicas[place])
        case .exit(let place, let runCount): if replicas[place].runCount == runCount { exit(replicas[place]) }
        case .directoryReturns(let place): returnDirectory(of: replicas[place])
        case .directoryLeaves(let place): removeReturned(from: replicas[place])
        case .tick, .iterationEnd, .logWrite, .completions, .maintenance, .observerWaitEnds, .timer: break
        }
    }

    private func perform(_ event: WorldEvent, at replica: SimulatedReplica) {
        trace.add(now.rawValue &* 31 &+ UInt64(replica.place))
        switch event {
        case .tick(_, let runCount) where runCount == replica.runCount: tick(replica)
        case .iterationEnd(_, let runCount) where runCount == replica.runCount: endIteration(replica)
        case .logWrite(_, let runCount) where runCount == replica.runCount: writeLog(replica)
        case .completions(_, let runCount) where runCount == replica.runCount: complete(replica)
        case .maintenance(_, let runCount) where runCount == replica.runCount: maintain(replica)
        case .timer(_, let runCount, let number) where runCount == replica.runCount:
            replica.setClocks(now)
            replica.host?.fire(number)
            settle(replica)
        case .observerWaitEnds(_, let runCount) where runCount == replica.runCount:
            replica.transport?.member.stopWaitingForObservers()
        default: break
        }
    }

    // MARK: The network

    func deliver(_ event: NetworkEvent) {
        let replica: SimulatedReplica
        switch event {
        case .frame(_, _, let node), .connected(let node, _): replica = process(at: node)
        case .disconnected(let node, let peer):
            replica = process(at: node)
            if node < peer { scheduleReconnect(replica.place, process(at: peer).place) }
        }
        if replica.isPaused {
            replica.heldFrames.append(event)
        } else {
            take(event, at: replica)
        }
    }

    private func process(at node: ReplicaID) -> SimulatedReplica { processes[Int(node.rawValue) - 1] }

    func take(_ event: NetworkEvent, at replica: SimulatedReplica) {
        guard let transport = replica.transport else { return }
        replica.setClocks(now)
        switch event {
        case .frame(let body, let node, _):
            let sender = process(at: node)
            if transport.isConnected(with: sender) { receive(body, from: sender, at: replica, transport.member) }
        case .connected(_, let node): transport.connected(process(at: node))
        case .disconnected(_, let node): transport.disconnected(process(at: node))
        }
        replica.host?.gateway.noteTime()
        replica.host?.gateway.noteInput()
        noteRole(of: replica)
    }

    private func receive(
        _ frame: [UInt8], from sender: SimulatedReplica, at replica: SimulatedReplica, _ member: ClusterMember
    ) {
        let (identity, body) = received(frame, from: sender.id)
        logEvent(body, "\(replica) from \(sender.node.rawValue)")
        if options.mutant == .votesBeforeReadmission { voteEarly(body, at: replica, from: sender) }
        if options.mutant == .acceptedEarly { acceptEarly(body, at: replica, from: sender) }
        if options.mutant == .promiseForgotten { acceptForgetful(body, at: replica, from: sender) }
        do {
            try unsafe member.peerReceived(body.span.bytes, from: identity)
        } catch {
            fail(.safety, "replica \(sender.id.rawValue) sent a malformed message: \(error)")
        }
    }

    /// Sends a peer message from an engine. First it checks the message, and lets injected faults and injected bugs
    /// (`Mutant`) alter it.
    func send(_ body: [UInt8], from replica: SimulatedReplica, to receiver: ReplicaID) {
        let message = decode(body)?.message
        if let message { situations.sent(message, body, from: replica, to: receiver) }
        switch message {
        case .consensus(.accept(let accept))?:
            if proposals.proposed(accept) { counters.inheritedSuffixes += 1 }
            expectMember(receiver, toGet: accept.slot, accept.value, from: replica)
        case .consensus(.learn(let learn))?: expectMember(receiver, toGet: learn.slot, learn.value, from: replica)
        case .formation?:
            logEvent(body, "\(replica) to \(receiver.rawValue)")
            // The bootstrap protocol relies on TCP and never retransmits on the same connection, so the simulated
            // network must not lose its messages.
            return transmit(body, from: replica, to: receiver, isReliable: true)
        case .consensus(.promise(let promise))?: if promise.isFaulty { counters.faultyAnswers += 1 }
        default: break
        }
        logEvent(body, "\(replica) to \(receiver.rawValue)")
        if options.mutant == .activityUnconfirmed { confirmEarly(body, at: replica, to: receiver) }
        guard tamperWithChanges(body, from: replica, to: receiver) else { return }
        for frame in tampered(damaged(body), from: replica) {
            transmit(frame, from: replica, to: receiver)
        }
    }

    private func expectMember(
        _ receiver: ReplicaID, toGet slot: Slot, _ value: ValueDescriptor, from sender: SimulatedReplica
    ) {
        guard options.isChanging, value.kind != .noOp, let link = sender.transport?[receiver],
            sender.removals.forbids(slot, to: link.identity, in: sender.engine)
        else { return }
        fail(
            .safety,
            "\(sender) sends slot \(slot.rawValue) to replica \(receiver.rawValue), which it knows to be removed")
    }

    /// May corrupt a snapshot piece in transit.
    private func damaged(_ body: [UInt8]) -> [UInt8] {
        guard now < tamperingEnd, phase == .safety, let (message, offset) = decode(body),
            case .snapshotPiece = message, offset < body.count, generator.oneIn(4)
        else { return body }
        counters.piecesTampered += 1
        var body = body
        body[offset + generator.index(body.count - offset)] ^= UInt8(1 + generator.next() % 255)
        return body
    }

    // MARK: Event-loop iterations

    /// Schedules the end of the current event-loop iteration, unless it is already scheduled.
    func scheduleIterationEnd(_ replica: SimulatedReplica) {
        guard !replica.isIterationEndDue else { return }
        replica.isIterationEndDue = true
        schedule(
            .iterationEnd(replica.place, runCount: replica.runCount),
            after: 1 + generator.next() % plan.iterationMicroseconds)
    }

    private func endIteration(_ replica: SimulatedReplica) {
        replica.isIterationEndDue = false
        guard let engine = replica.engine else { return }
        replica.setClocks(now)
        for attachment in replica.detaching { engine.detach(attachment) }
        replica.detaching.removeAll()
        replica.host?.gateway.noteTime()
        replica.host?.gateway.endTurn()
        settle(replica)
    }

    /// Starts the work that a call of the gateway has left for other threads.
    func settle(_ replica: SimulatedReplica) {
        guard let host = replica.host else { return }
        noteRole(of: replica)
        for connection in host.gateway.withheld { expiries.noteOutput(for: connection.session) }
        host.scheduleReads()
        if options.overlapsSyncs, let engine = replica.engine, replica.onOtherThread(engine.stepLogIssue) {
            replica.issuedCount += 1
        }
        scheduleLogWrite(replica)
    }

    private func tick(_ replica: SimulatedReplica) {
        guard let engine = replica.engine else { return }
        replica.setClocks(now)
        noteTransfers(replica, engine)
        let removed = replica.removals.due(at: replica.face.tick, in: engine)
        heldUpgrade?.tick(replica, engine)
        if !options.rests { replica.host?.tick() }
        situations.tick(engine)
        for notice in engine.takeNotices() {
            logEvent("\(replica) logs: \(notice)")
            situations.logged(notice)
        }
        replica.removals.endGrace(of: removed, at: engine.appliedSlot, now: replica.face.tick)
        noteReadmission(of: replica)
        noteStoreRecovery(of: replica, engine)
        if !replica.detaching.isEmpty { scheduleIterationEnd(replica) }
        expectHealthyWrites()
        settle(replica)
        schedule(.tick(replica.place, runCount: replica.runCount), after: 5_000 + generator.next() % 20_000)
    }

    /// The longest interval between two ticks, unless the process is paused.
    static let tickMicrosecondsMax: UInt64 = 25_000

    // MARK: The log

    /// Schedules the next log write, unless one is already in flight.
    func scheduleLogWrite(_ replica: SimulatedReplica) {
        guard !replica.isWriteDue else { return }
        replica.isWriteDue = true
        var delay = plan.diskMicrosecondsMin + generator.next() % (plan.diskMicrosecondsSpread + 1)
        // The injected bug `acceptedEarly` acknowledges a value before it is durable. Slow the disk down for it,
        // because a fast disk would make the value durable before a crash could expose the bug.
        if replica.isDiskSlow || options.mutant == .acceptedEarly { delay *= 50 }
        schedule(
            .logWrite(replica.place, runCount: replica.runCount), after: max(delay, slowWriteMicroseconds(replica)))
    }

    private func writeLog(_ replica: SimulatedReplica) {
        if replica.powerFailure != nil, crashInWrite(replica) {
            return schedule(.restart(replica.place), after: generator.next() % 1_000_000)
        }
        replica.isWriteDue = false
        guard let engine = replica.engine else { return }
        // A slow disk always has a write scheduled, so `maintain` never finds it idle.
        guard replica.onOtherThread({ stepLogWriter(of: engine) || options.isSlow && engine.stepLogMark() }) else {
            if replica.isDiskFailing { scheduleCompletions(replica) }
            return
        }
        // A slow write lasts for two syncs, so the others in flight and the next group end within it.
        for _ in 0..<exchange(&replica.issuedCount, with: 0) where options.isSlow {
            _ = replica.onOtherThread { stepLogWriter(of: engine) }
        }
        // The file has a thread of its own, so a series of slow groups must not postpone it.
        if options.isSlow { _ = replica.onOtherThread(engine.stepFileWriter) }
        replica.lastWriteAt = now
        scheduleCompletions(replica)
        scheduleLogWrite(replica)
    }

    /// Writes any one of the groups in flight.
    func stepLogWriter(of engine: ReplicaEngine) -> Bool {
        engine.stepLogWriter(skipping: options.overlapsSyncs ? generator.index(4) : 0)
    }

    private func scheduleCompletions(_ replica: SimulatedReplica) {
        guard !replica.isCompletionDue else { return }
        replica.isCompletionDue = true
        schedule(.completions(replica.place, runCount: replica.runCount), after: 1 + generator.next() % 200)
    }

    private func complete(_ replica: SimulatedReplica) {
        replica.isCompletionDue = false
        replica.setClocks(now)
        replica.host?.gateway.processCompletions()
        settle(replica)
    }

    private func maintain(_ replica: SimulatedReplica) {
        guard let engine = replica.engine else { return }
        replica.setClocks(now)
        expectCheckpoints(of: replica, engine)
        feed?.visit(replica, in: self)
        replica.compactions.visit(replica, engine, in: self)
        replica.scans.visit(replica, engine, in: self)
        if let host = replica.host { readOnlyVisitor.visit(replica, host.gateway) }
        largeSession.visit(replica)
        while replica.onOtherThread(engine.stepLogPreparer) {}
        engine.stepLogPosition()
        if now >= replica.workEnd, replica.onOtherThread(engine.stepMaintenance) {
            scheduleCompletions(replica)
            if phase == .safety { replica.workEnd = now.adding(microseconds: hardship.drawWorkMicroseconds()) }
        }
        if now.rawValue > replica.lastWriteAt.rawValue + 50_000, !replica.isWriteDue,
            replica.onOtherThread(engine.stepLogMark)
        {
            replica.lastWriteAt = now
            scheduleCompletions(replica)
        }
        schedule(.maintenance(replica.place, runCount: replica.runCount), after: 10_000 + generator.next() % 60_000)
    }

    /// The longest interval between two maintenance events.
    static let maintenanceMicrosecondsMax: UInt64 = 70_000
}

extension Promise {
    /// Whether the promise reports slots whose records are corrupt or lost.
    fileprivate var isFaulty: Bool { !unknown.isEmpty || entries.contains { !$0.isWhole } }
}
