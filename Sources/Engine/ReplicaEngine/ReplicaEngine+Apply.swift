internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// Handles the work that other threads have finished: synced groups, checkpoints and snapshots. Then applies the
    /// newly chosen slots, delivers their results, and proposes the batches that were waiting for capacity.
    ///
    /// - Parameter resumes: false if the driver may not have served its sockets since the engine yielded. Deferred work
    ///   then waits for a later call.
    package func processCompletions(resumes: Bool = true) {
        processMaintenance()
        guard stopReason == nil else { return }
        reads.runCompletions()
        if !records.isTaken { records.appendQueued() }
        records.retryMembership()
        takeDurable()
        links.flush()
        if receiver.isInstalling {
            receiver.switchIfRecorded(isStoreIdle: jobs.isIdle && reads.isIdle) { continueFromSnapshot(at: $0) }
        }
        if resumes {
            deferred.resume()
            stepDeferredWork()
        }
        applyChosen()
        if let failure = log.failure { stop("the transaction log failed: \(failure)") }
        jobs.startDueWork()
        forwarder.sendUnsent()
        proposeWaiting()
        endIteration()
    }

    /// Syncs a small file off the driver's thread, after the earlier ones. A shutdown drops the writes that have not begun.
    package func writeInBackground(_ write: @escaping @Sendable () -> Void) {
        maintenance.files.perform {
            write()
            return .done
        } cancel: {
            .done
        }
    }

    /// Hands the results of the maintenance threads to the components that wait for them.
    func processMaintenance() {
        jobs.maintainer.noteProgress()
        for outcome in maintenance.takeOutcomes() {
            switch outcome {
            case .checkpoint(let slot, let result, let time): jobs.checkpointEnded(slot, result, nanoseconds: time)
            case .step(let step, let result): jobs.stepEnded(step, result)
            case .snapshot(let result, let files):
                if case .success = result { healthMonitor.snapshotTaken() }
                jobs.snapshotEnded(result, files: files)
            case .snapshotsRemoved(let files): jobs.history.removalEnded(files: files)
            case .scrub(let findings): scrubber.ended(findings)
            case .pieceWritten(let failure): receiver.pieceWritten(failure)
            case .prepared(let prepared): receiver.storeIsPrepared(prepared)
            case .offered(let answer, let request): snapshotSender.finished(answer, request, source: jobs)
            case .peersUnsaved(let error): peerMemory.writeFailed(error)
            case .versionRecorded(let version, let error): versions.recorder.backgroundWriteEnded(version, error)
            case .done: break
            }
        }
    }

    /// Tells consensus what the log has made durable since the last call.
    func takeDurable() {
        let durable = log.durableSequence
        if records.isDiskBehind {
            records.noteBacklog()
            if !records.isDiskBehind { step { $0.repeatFetch(into: &$1) } }
        }
        guard let token = records.takeDurable(through: durable) else { return }
        step { $0.persisted(through: token, into: &$1) }
        sender.releaseDeferred()
    }

    /// Applies the slots known to be chosen before a read, because another client may already have seen their results. A
    /// read does not wait for more than one step.
    package func catchUpForReads() { applyChosen() }

    /// Applies chosen slots in order, and delivers their results. After a fixed amount of work, it leaves the rest to the
    /// next wake-up.
    func applyChosen(through last: Slot = Slot(rawValue: .max)) {
        guard appliedSlot < slots.chosen || delivery.isPaused, !deferred.hasYielded, stopReason == nil else { return }
        let before = appliedSlot
        notifyPeersFirst()
        reads.loadPending(through: slots.chosen)
        delivery.renewBudget(stepCost: deferred.costMax, eventCountPerZnode: options.eventCountPerZnode)
        var hasWorked = delivery.isPaused
        if hasWorked {
            deliver(observer)
            // The requests that waited for this delivery go first.
            deferred.yield()
        }
        var cost = 0
        while appliedSlot < min(slots.chosen, last), !deferred.hasYielded, stopReason == nil, mayApply {
            guard cost < deferred.costMax, deferred.isWithinSlot || !delivery.isReadAwaitingQuota else {
                deferred.yield()
                break
            }
            let slot = appliedSlot.next
            if let held = slots.pending[slot], held.batch != nil || held.value.kind == .noOp {
                cost += apply(slot, held.batch, held.sequence)
            } else if !consensus.state.isDamaged(slot), let (entry, batch) = slots.readChosen(slot) {
                cost += apply(slot, entry.byteCount == 0 ? nil : batch, log.lastSequence)
            } else {
                reportDamage(of: slot)
                break
            }
            hasWorked = true
        }
        if appliedSlot > before { step { $0.applied(through: appliedSlot, into: &$1) } }
        if isClustered { paceLeader() }
        if hasWorked { for gateway in gateways.all { gateway.batchEnded() } }
    }

    func paceLeader() {
        sender.paceLeader(
            throttledByteCount: scheduler.isAheadOfCheckpoint ? scheduler.load.deltaByteCount : nil,
            isApplying: deferred.hasYielded)
    }

    /// On the leader, tells the peers which slots are chosen before the leader responds to its own clients, if any peer
    /// may have clients. A client that has its response may at once read from another replica, or cause another client
    /// to do so, and that replica should know of the write by then (article *0009*). Batches that are waiting to be
    /// proposed go out in the same messages.
    private func notifyPeersFirst() {
        guard isClustered, consensus.isProposing, hosts.mayOthersHaveClients() else { return }
        intake.closeCurrent()
        forwarder.sendUnsent()
        proposeWaiting()
        flushToPeers()
    }

    /// Reports that the next slot is unreadable. Consensus fetches it from a peer, and the apply then resumes.
    private func reportDamage(of slot: Slot) {
        guard slots.noteDamage(of: slot) else { return }
        diagnostics.counters.damagedSlots += 1
        step { $0.damaged(SlotRange(first: slot, last: slot), into: &$1) }
    }

    /// A follower begins no slot while it lacks memory or space. A leader keeps applying, but stops proposing
    /// (`WriteCapacity`). No replica applies to a store that is about to be replaced.
    private var mayApply: Bool {
        if receiver.blocksApply { return false }
        if consensus.isLeading || deferred.isWithinSlot { return true }
        return !scheduler.isOutOfMemory && !capacity.isStuck
    }

    /// Does the next step of a slot, which for most slots is the only one.
    ///
    /// - Returns: the cost of the step.
    private func apply(_ slot: Slot, _ batch: ProposalBatch?, _ sequence: LogSequence) -> Int {
        invariant(slot <= slots.chosen && slot == slots.pending.base.next, "a slot is applied out of order or unchosen")
        let (bytes, isContinued) = (batch?.bytes ?? noBytes, deferred.isWithinSlot)
        guard isContinued || begin(slot, batch) else { return 0 }
        if let command = readPoints.reach(delivery.lastCommandIndex + 1) { barriers.release(before: command) }
        guard let done = execute(slot, bytes) else { return 0 }
        let observer = observer
        observer?.executed(done.commands, of: bytes.bytes, output: output)
        if done.isLast {
            end(slot, batch, sequence, observer)
        } else {
            membership.followList(changeCount: shared.withLock { $0.serverChangeCount })
        }
        delivery.lastCommandIndex = done.commands.upperBound - 1
        deliver(observer)
        if !done.isLast, done.commands.upperBound != readPoints.nextIndex { deferred.yield() }
        // A checkpoint that has waited starts before the next slot can be split too.
        if done.isLast, isContinued { jobs.startDueWork() }
        return 1 + done.cost
    }

    private func begin(_ slot: Slot, _ batch: ProposalBatch?) -> Bool {
        let bytes = batch?.bytes ?? noBytes
        if let refusal = options.refusal(of: bytes.bytes, in: slot) {
            stop(refusal)
            return false
        }
        readPoints.find(in: bytes.bytes, of: options.replica)
        if isClustered, let batch {
            forwarder.resendLost(before: batch)
            sessions.slotTickMin = reports.freshTick ?? Tick(rawValue: 0)
        }
        output.removeAll()
        delivery.reset()
        let isTimed = scheduler.load.isWorthTiming(bytes: bytes.count / (1 + readPoints.countInSlot))
        deferred.slotNanoseconds = isTimed ? 0 : nil
        return true
    }

    /// Returns nil if the store has failed.
    private func execute(_ slot: Slot, _ bytes: ByteBuilder) -> ApplyStep? {
        let (output, keepsAllEvents) = (output, keepsAllEvents)
        output.keepsEvents = !inPlace(&gateways.watches) { $0.isEmpty } || keepsAllEvents
        let start = deferred.slotNanoseconds == nil ? 0 : options.applyClock()
        defer { deferred.slotNanoseconds? += options.applyClock() - start }
        do throws(StorageFault) {
            return try shared.advance { tree throws(StorageFault) in
                let done = try tree.advance(
                    slot: slot, proposal: bytes.bytes, watches: &gateways.watches,
                    keepsAllEvents: keepsAllEvents || output.changes != nil, costMax: deferred.costMax,
                    endIndex: readPoints.nextIndex, into: output)
                slots.appliedZxid = tree.lastZxid
                deferred.note(tree)
                return done
            }
        } catch {
            storeFailed("reading the store failed while applying slot \(slot.rawValue): \(error)")
            return nil
        }
    }

    /// Records that all commands of a slot are executed.
    private func end(_ slot: Slot, _ batch: ProposalBatch?, _ sequence: LogSequence, _ observer: (any ApplyObserver)?) {
        let (bytes, output) = (batch?.bytes ?? noBytes, output)
        let (deltaByteCount, rowCount, firstSlot, listChangeCount, version) = shared.withLock {
            (
                $0.limitedByteCount, $0.takeLoadedRowCount(), $0.membershipFirstSlot, $0.serverChangeCount,
                $0.commandVersion
            )
        }
        scheduler.load.noteLoaded(rowCount: rowCount)
        scheduler.load.noteApplied(
            commands: batch?.commandCount ?? 1, bytes: bytes.count, deltaByteCount: deltaByteCount,
            nanoseconds: deferred.slotNanoseconds)
        digests.history.add(batch, in: slot)
        slots.noteApplied(slot, sequence: sequence)
        membership.applied(slot, firstSlot: firstSlot, listChangeCount: listChangeCount) { newest in
            step { $0.membershipChanged(newest, chosenIn: slot, into: &$1) }
        }
        versions.follow(version, since: slot)
        if let excess = output.exceededQuota, consensus.isProposing { diagnostics.log(excess, now: time.now) }
        diagnostics.counters.commands += UInt64(output.executedCount)
        journal?.record(slot, lastZxid: appliedZxid, output)
        observer?.applied(slot, proposal: bytes.bytes, lastZxid: appliedZxid, output: output)
        if let batch { intake.applied(batch) }
    }

    private func deliver(_ observer: (any ApplyObserver)?) {
        guard delivery.run(after: observer) else { return deferred.yield() }
        guard !deferred.isWithinSlot else { return }
        if isClustered {
            intake.releaseCompleted()
            digests.applied(appliedSlot)
        }
        barriers.release()
    }

    /// Continues after the tree was replaced with a snapshot. All clients were disconnected when the installation began.
    private func continueFromSnapshot(at slot: Slot) {
        slots.forgetRecordsOfApplied()
        let (memberships, version) = shared.withLock { tree in
            invariant(tree.appliedSlot == slot, "another snapshot was installed than was recorded")
            slots.appliedZxid = tree.lastZxid
            clock.advance(to: tree.lastTime)
            healthMonitor.newestSnapshotTime = tree.lastTime
            sessions.reset(highest: tree.highestSessions[options.replica.rawValue])
            membership.adopt(tree)
            deferred.adopt(&tree, stepSize: options.znodeCountPerStep)
            return (MembershipSchedule.memberships(of: tree, founding: identity.firstMembership), tree.commandVersion)
        }
        guard let memberships else { return stop(MembershipSchedule.unreadable(in: "\(directory.path)")) }
        versions.recorder.record(version)
        versions.follow(version, since: slot)
        slots.skip(through: slot)
        membership.readList()
        diagnostics.counters.storeCorruption = nil
        delivery.reset()
        journal?.skip(to: JournalPosition(slot: slot, zxid: appliedZxid))
        barriers.removeAll()
        readPoints.removeAll()
        gateways.watches = WatchTable()
        intake.removeAll()
        digests.reset()
        for gateway in gateways.all { gateway.commandsDropped() }
        intake.noteCongestion()
        jobs.installed(slot: slot)
        step { $0.installed(through: slot, memberships, into: &$1) }
        _ = try? log.append(chosenThrough: slot)
        jobs.releaseLog()
    }
}
