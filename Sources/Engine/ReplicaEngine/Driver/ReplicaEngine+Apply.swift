internal import Consensus
package import CoreTypes
internal import DurableLog
package import ZnodeTree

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
        if !commands.records.isTaken { commands.records.appendQueued() }
        commands.records.retryMembership()
        takeDurable()
        links.flush()
        if maintenance.receiver.isInstalling {
            maintenance.receiver.switchIfRecorded(isStoreIdle: maintenance.jobs.isIdle && reads.isIdle) {
                continueFromSnapshot(at: $0)
            }
        }
        if resumes {
            maintenance.deferred.resume()
            stepDeferredWork()
        }
        applyChosen()
        if let failure = log.failure {
            // A deleted log can fail before the next periodic check, and then needs its checkpoint too.
            maintenance.jobs.place.check()
            stop("the transaction log failed: \(failure)")
        }
        maintenance.jobs.startDueWork()
        replication.forwarder.sendUnsent()
        proposeWaiting()
        endIteration()
    }

    /// Syncs a small file off the driver's thread, after the earlier ones. A shutdown drops the writes that have not begun.
    package func writeInBackground(_ write: @escaping @Sendable () -> Void) {
        threads.files.perform {
            write()
            return .done
        } cancel: {
            .done
        }
    }

    /// Hands the results of the maintenance threads to the components that wait for them.
    func processMaintenance() {
        maintenance.jobs.maintainer.noteProgress()
        for outcome in threads.takeOutcomes() {
            switch outcome {
            case .checkpoint(let slot, let result, let time):
                maintenance.jobs.checkpointEnded(slot, result, nanoseconds: time)
            case .step(let step, let result): maintenance.jobs.stepEnded(step, result)
            case .snapshot(let result, let files):
                if case .success = result { healthMonitor.snapshotTaken() }
                maintenance.jobs.snapshotEnded(result, files: files)
            case .snapshotsRemoved(let files): maintenance.jobs.history.removalEnded(files: files)
            case .scrub(let findings): maintenance.scrubber.ended(findings)
            case .pieceWritten(let failure): maintenance.receiver.pieceWritten(failure)
            case .prepared(let prepared): maintenance.receiver.storeIsPrepared(prepared)
            case .offered(let answer, let request):
                maintenance.snapshotSender.finished(answer, request, source: maintenance.jobs)
            case .peersUnsaved(let error): integrity.peerMemory.writeFailed(error)
            case .versionRecorded(let version, let error):
                commands.versions.recorder.backgroundWriteEnded(version, error)
            case .done: break
            }
        }
    }

    /// Tells consensus what the log has made durable since the last call.
    func takeDurable() {
        let durable = log.durableSequence
        if commands.records.isDiskBehind {
            commands.records.noteBacklog()
            if !commands.records.isDiskBehind { step { $0.repeatFetch(into: &$1) } }
        }
        guard let token = commands.records.takeDurable(through: durable) else { return }
        step { $0.persisted(through: token, into: &$1) }
        replication.sender.releaseDeferred()
    }

    /// Applies the slots known to be chosen before a read, because another client may already have seen their results. A
    /// read does not wait for more than one step.
    package func catchUpForReads() { applyChosen() }

    /// Applies chosen slots in order, and delivers their results. After a fixed amount of work, it leaves the rest to the
    /// next wake-up.
    func applyChosen(through last: Slot = Slot(rawValue: .max)) {
        guard appliedSlot < slots.chosen || sessions.delivery.isPaused, !maintenance.deferred.hasYielded,
            stopReason == nil
        else { return }
        let before = appliedSlot
        notifyPeersFirst()
        reads.loadPending(through: slots.chosen)
        sessions.delivery.renewBudget(
            stepCost: maintenance.deferred.costMax, eventCountPerZnode: options.eventCountPerZnode)
        var hasWorked = sessions.delivery.isPaused
        if hasWorked {
            deliver(observer)
            // The requests that waited for this delivery go first.
            maintenance.deferred.yield()
        }
        var cost = 0
        while appliedSlot < min(slots.chosen, last), !maintenance.deferred.hasYielded, stopReason == nil, mayApply {
            guard cost < maintenance.deferred.costMax,
                maintenance.deferred.isWithinSlot || !sessions.delivery.isReadAwaitingQuota
            else {
                maintenance.deferred.yield()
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
        guard hasWorked else { return }
        replication.intake.reviewCredit()
        for gateway in gateways.all { gateway.batchEnded() }
    }

    func paceLeader() {
        replication.sender.paceLeader(
            throttledByteCount: maintenance.scheduler.isAheadOfCheckpoint
                ? maintenance.scheduler.load.deltaByteCount : nil,
            isApplying: maintenance.deferred.hasYielded)
        let wasHolding = exchange(&consensus.state.holdsVotes, with: replication.sender.isHolding)
        if wasHolding, !replication.sender.isHolding { step { $0.learnFromVotes(into: &$1) } }
    }

    /// On the leader, tells the peers which slots are chosen before the leader responds to its own clients, if any peer
    /// may have clients. A client that has its response may at once read from another replica, or cause another client
    /// to do so, and that replica should know of the write by then (article *0009*). Batches that are waiting to be
    /// proposed go out in the same messages.
    private func notifyPeersFirst() {
        guard isClustered, consensus.isProposing, replication.hosts.mayOthersHaveClients() else { return }
        replication.intake.closeCurrent()
        replication.forwarder.sendUnsent()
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
        if maintenance.receiver.blocksApply { return false }
        if consensus.isLeading || maintenance.deferred.isWithinSlot { return true }
        return !maintenance.scheduler.isOutOfMemory && !replication.capacity.isStuck
    }

    /// Does the next step of a slot, which for most slots is the only one.
    ///
    /// - Returns: the cost of the step.
    private func apply(_ slot: Slot, _ batch: ProposalBatch?, _ sequence: LogSequence) -> Int {
        invariant(slot <= slots.chosen && slot == slots.pending.base.next, "a slot is applied out of order or unchosen")
        let (bytes, isContinued) = (batch?.bytes ?? noBytes, maintenance.deferred.isWithinSlot)
        guard isContinued || begin(slot, batch) else { return 0 }
        if let command = readPoints.reach(sessions.delivery.lastCommandIndex + 1) {
            sessions.barriers.release(before: command)
        }
        guard let done = execute(slot, bytes) else { return 0 }
        let observer = observer
        observer?.executed(done.commands, of: bytes.bytes, output: output)
        if done.isLast {
            end(slot, batch, sequence, observer)
        } else {
            membership.tracker.followList(changeCount: shared.withLock { $0.serverChangeCount })
        }
        sessions.delivery.lastCommandIndex = done.commands.upperBound - 1
        deliver(observer)
        if !done.isLast, done.commands.upperBound != readPoints.nextIndex { maintenance.deferred.yield() }
        // A checkpoint that has waited starts before the next slot can be split too.
        if done.isLast, isContinued { maintenance.jobs.startDueWork() }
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
            replication.forwarder.resendLost(before: batch)
            sessions.lifecycle.slotTickMin = replication.reports.freshTick ?? Tick(rawValue: 0)
        }
        output.removeAll()
        sessions.delivery.reset()
        let isTimed = maintenance.scheduler.load.isWorthTiming(bytes: bytes.count / (1 + readPoints.countInSlot))
        maintenance.deferred.slotNanoseconds = isTimed ? 0 : nil
        return true
    }

    /// Returns nil if the store has failed.
    private func execute(_ slot: Slot, _ bytes: ByteBuilder) -> ApplyStep? {
        let (output, keepsAllEvents) = (output, keepsAllEvents)
        output.keepsEvents = !inPlace(&gateways.watches) { $0.isEmpty } || keepsAllEvents
        let start = maintenance.deferred.slotNanoseconds == nil ? 0 : options.applyClock()
        defer { maintenance.deferred.slotNanoseconds? += options.applyClock() - start }
        do throws(StorageFault) {
            return try shared.advance { tree throws(StorageFault) in
                let done = try tree.advance(
                    slot: slot, proposal: bytes.bytes, watches: &gateways.watches,
                    keepsAllEvents: keepsAllEvents || output.changes != nil, costMax: maintenance.deferred.costMax,
                    endIndex: readPoints.nextIndex, into: output)
                slots.appliedZxid = tree.lastZxid
                maintenance.deferred.note(tree)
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
            maintenance.jobs.history.deletions?.note($0)
            return (
                $0.limitedByteCount, $0.takeLoadedRowCount(), $0.membershipFirstSlot, $0.serverChangeCount,
                $0.commandVersion
            )
        }
        maintenance.scheduler.noteApplied(
            commands: batch?.commandCount ?? 1, bytes: bytes.count, loadedRowCount: rowCount,
            deltaByteCount: deltaByteCount,
            nanoseconds: maintenance.deferred.slotNanoseconds)
        integrity.digests.history.add(batch, in: slot)
        slots.noteApplied(slot, sequence: sequence)
        membership.tracker.applied(slot, firstSlot: firstSlot, listChangeCount: listChangeCount) { newest in
            step { $0.membershipChanged(newest, chosenIn: slot, into: &$1) }
        }
        commands.versions.follow(version, since: slot)
        if let excess = output.exceededQuota, consensus.isProposing { diagnostics.log(excess, now: time.now) }
        diagnostics.counters.commands += UInt64(output.executedCount)
        journal?.record(slot, lastZxid: appliedZxid, output)
        observer?.applied(slot, proposal: bytes.bytes, lastZxid: appliedZxid, output: output)
        if let batch { replication.intake.applied(batch) }
    }

    private func deliver(_ observer: (any ApplyObserver)?) {
        guard sessions.delivery.run(after: observer) else { return maintenance.deferred.yield() }
        guard !maintenance.deferred.isWithinSlot else { return }
        if isClustered {
            replication.intake.releaseCompleted()
            integrity.digests.applied(appliedSlot)
        }
        sessions.barriers.release()
    }

    /// Continues after the tree was replaced with a snapshot. All clients were disconnected when the installation began.
    private func continueFromSnapshot(at slot: Slot) {
        slots.forgetRecordsOfApplied()
        let (tree, memberships) = shared.withLock {
            (
                InstalledTree($0, own: options.replica),
                MembershipSchedule.memberships(of: $0, founding: identity.firstMembership)
            )
        }
        invariant(tree.slot == slot, "another snapshot was installed than was recorded")
        guard let memberships else { return stop(MembershipSchedule.unreadable(in: "\(directory.path)")) }
        resetSharedState(to: tree)
        commands.reset(to: tree)
        membership.reset()
        sessions.reset(to: tree)
        replication.reset()
        integrity.reset()
        maintenance.reset(to: tree)
        for gateway in gateways.all { gateway.commandsDropped() }
        step { $0.installed(through: slot, memberships, into: &$1) }
        _ = try? log.append(chosenThrough: slot)
        maintenance.jobs.releaseLog()
    }

    private func resetSharedState(to tree: InstalledTree) {
        slots.appliedZxid = tree.zxid
        slots.skip(through: tree.slot)
        journal?.skip(to: JournalPosition(slot: tree.slot, zxid: tree.zxid))
        readPoints.removeAll()
        gateways.watches = WatchTable()
        diagnostics.counters.storeCorruption = nil
        healthMonitor.newestSnapshotTime = tree.time
    }
}

extension ReplicaEngine {
    /// Whether applying has work left that waits for no event. The driver must keep calling `processCompletions`.
    package var hasDeferredWork: Bool {
        maintenance.deferred.isPending || maintenance.deferred.hasYielded || sessions.delivery.isPaused
    }

    /// Shortens the steps of applying while a client waits for single requests. A cluster member keeps its usual steps,
    /// because a read catches up by one step, and would be stale more often.
    package func preferShortSteps(_ isPreferred: Bool) {
        maintenance.deferred.takesShortSteps = isPreferred && !isClustered
    }

    package var isCountingQuota: Bool { maintenance.deferred.isCountingQuota }

    /// Whether chosen commands wait for the next call of `processCompletions`.
    package var hasYielded: Bool { maintenance.deferred.hasYielded }

    /// The last slot of which clients may have seen a result.
    var begunSlot: Slot { maintenance.deferred.isWithinSlot ? appliedSlot.next : appliedSlot }

    /// Whether a gateway should hold back a request, because it may need a quota whose count is in progress. In the
    /// log, the request would make all later writes wait too.
    package func shouldPostpone(_ request: RawSpan) -> Bool {
        maintenance.deferred.isCountingQuota
            && shared.withLock { $0.mayNeedQuotaCount(request, enforcesQuotas: options.enforcesQuotas) }
    }

    /// Whether a gateway should hold back a list until the rows of ended sessions have left the deltas. A list
    /// waits only for work in progress, because a checkpoint may be unable to start.
    package func shouldPostpone(_ list: ListAccess, of path: RawSpan) -> Bool {
        guard maintenance.deferred.hasBackgroundWork || maintenance.jobs.maintainer.isWritingCheckpoint else {
            return false
        }
        return shared.withLock { $0.awaitsCleanup(list, of: path) }
    }

    func stepDeferredWork() {
        guard maintenance.deferred.hasBackgroundWork, !isInstalling else { return }
        do throws(StorageFault) {
            if try maintenance.deferred.step() >= options.deltaByteCountCheckpoint {
                maintenance.scheduler.requestCheckpoint()
            }
        } catch {
            return storeFailed("reading the store failed while completing a large write: \(error)")
        }
        // A checkpoint that has waited starts before the next slot can defer more work.
        if !maintenance.deferred.isPending { maintenance.jobs.startDueWork() }
    }
}

extension ReplicaEngine {
    /// Whether the tree shows changes whose events or results are not all delivered. Until they are, a gateway must set
    /// no watch, and must hold back the requests of an attachment that has one.
    package var isDeliveryPaused: Bool { sessions.delivery.isPaused }

    /// Whether a request must wait for a paused delivery.
    package func awaitsDelivery(_ attachment: AttachmentID, maySetWatch: Bool) -> Bool {
        sessions.delivery.isPaused && (maySetWatch || gateways.watches.count(of: attachment) > 0)
    }
}
