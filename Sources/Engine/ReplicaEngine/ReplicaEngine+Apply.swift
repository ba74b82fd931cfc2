internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// Handles the work that other threads have finished: synced groups, checkpoints and snapshots. Then applies the
    /// newly chosen slots, delivers their results, and proposes the batches that were waiting for capacity.
    package func processCompletions() {
        processMaintenance()
        guard stopReason == nil else { return }
        reads.runCompletions()
        if !records.isTaken { appendRecords() }
        membership.record(self)
        takeDurable()
        links.flush()
        receiver.switchIfRecorded(self)
        deferred.step(self)
        applyChosen()
        if let failure = log.failure { stop("the transaction log failed: \(failure)") }
        checkpointer.startDueWork(self)
        forwarder.sendUnsent(self)
        proposeWaiting()
        endIteration()
    }

    /// Hands the results of the maintenance threads to the components that wait for them.
    func processMaintenance() {
        for outcome in maintenance.takeOutcomes() {
            switch outcome {
            case .checkpoint(let result): checkpointer.checkpointEnded(result, self)
            case .upkeep(let result): checkpointer.upkeep.stepEnded(result, self)
            case .snapshot(let result, let isOwn, let done):
                checkpointer.snapshotEnded(result, isOwn: isOwn, done, self)
            case .scrub(let findings): checkpointer.scrubEnded(findings, self)
            case .pieceWritten(let failure): receiver.pieceWritten(failure, self)
            case .prepared(let prepared): receiver.storeIsPrepared(prepared, self)
            case .offered(let answer, let request): snapshotSender.finished(answer, request, self)
            case .done: break
            }
        }
    }

    /// Whether all applied slots are durable in this replica's log. A quorum can choose a slot before that.
    var isAppliedDurable: Bool { isAppliedRecorded && appliedSequence <= log.durableSequence }

    /// Whether the records of all applied slots have been appended to the log, though not necessarily synced. If so,
    /// they are at or before the log position `appliedSequence`.
    var isAppliedRecorded: Bool {
        membership.isRecorded(chosenSlot: chosenSlot) && !records.lacksValue(through: appliedSlot)
    }

    /// Tells consensus what the log has made durable since the last call.
    func takeDurable() {
        let durable = log.durableSequence
        if records.isDiskBehind {
            noteBacklog()
            if !records.isDiskBehind { step { $0.repeatFetch(into: &$1) } }
        }
        guard let token = records.takeDurable(through: durable) else { return }
        step { $0.persisted(through: token, into: &$1) }
        sender.releaseDeferred(self)
    }

    /// Applies all slots known to be chosen before a read, because another client may already have seen their results.
    package func catchUpForReads() { applyChosen() }

    /// Applies chosen slots in order, and delivers their results.
    func applyChosen() {
        guard appliedSlot < chosenSlot, stopReason == nil else { return }
        let before = appliedSlot
        notifyPeersFirst()
        reads.loadPending(through: chosenSlot, self)
        while appliedSlot < chosenSlot, stopReason == nil, mayApply {
            let slot = appliedSlot.next
            if let held = pending[slot], held.batch != nil || held.value.kind == .noOp {
                guard isReady(held.batch) else { break }
                apply(slot, held.batch, held.sequence)
            } else if !consensus.isDamaged(slot), let (entry, batch) = readChosen(slot) {
                guard isReady(batch) else { break }
                apply(slot, entry.byteCount == 0 ? nil : batch, log.lastSequence)
            } else {
                reportDamage(of: slot)
                break
            }
        }
        guard appliedSlot > before else { return }
        step { $0.applied(through: appliedSlot, into: &$1) }
        for gateway in gateways.all { gateway.batchEnded() }
    }

    /// On the leader, tells the peers which slots are chosen before the leader responds to its own clients, if any peer
    /// may have clients. A client that has its response may at once read from another replica, or cause another client
    /// to do so, and that replica should know of the write by then (article *0009*). Batches that are waiting to be
    /// proposed go out in the same messages.
    private func notifyPeersFirst() {
        guard isClustered, isProposing, sessions.mayOthersHaveClients(self) else { return }
        closeCurrent()
        forwarder.sendUnsent(self)
        proposeWaiting()
        flushToPeers()
    }

    /// Reports that the next slot is unreadable. Consensus fetches it from a peer, and the apply then resumes.
    private func reportDamage(of slot: Slot) {
        guard reportedDamage != slot else { return }
        reportedDamage = slot
        counters.damagedSlots += 1
        step { $0.damaged(SlotRange(first: slot, last: slot), into: &$1) }
    }

    /// A follower stops applying when its delta reaches the limit. A leader keeps applying, but stops proposing
    /// (`hasRoom`). No replica applies to a store that is about to be replaced.
    private var mayApply: Bool {
        if receiver.blocksApply { return false }
        return isLeading || !checkpointer.schedule.mustWait(options) && !checkpointer.schedule.isStuck(options)
    }

    /// Whether the next slot can be applied now. The reads that must precede it run first, because they can set watches
    /// that its preparation must know.
    private func isReady(_ batch: ProposalBatch?) -> Bool {
        if let batch { barriers.release(before: batch, self) }
        return deferred.isReady(batch, self)
    }

    private func apply(_ slot: Slot, _ batch: ProposalBatch?, _ sequence: LogSequence) {
        invariant(slot <= chosenSlot && slot == pending.base.next, "a slot is applied out of order or unchosen")
        let bytes = batch?.bytes ?? noBytes
        if let refusal = options.refusal(of: bytes.bytes, in: slot) { return stop(refusal) }
        let output = output
        output.removeAll()
        output.keepsEvents = !inPlace(&watches) { $0.isEmpty } || keepsAllEvents
        let isTimed = batch?.hidesReplayTime != true && checkpointer.schedule.isWorthTiming(bytes: bytes.count)
        let start = isTimed ? options.applyClock() : 0
        let (newestFirstSlot, version): (Slot, UInt16)
        var serverChangeCount = 0
        do throws(StorageFault) {
            let (deltaByteCount, firstSlot, commandVersion) = try shared.withLock { tree throws(StorageFault) in
                try tree.apply(slot: slot, proposal: bytes.bytes, into: output)
                appliedZxid = tree.lastZxid
                serverChangeCount = tree.serverChangeCount
                deferred.note(tree)
                return (tree.limitedByteCount, tree.membershipFirstSlot, tree.commandVersion)
            }
            (newestFirstSlot, version) = (firstSlot, commandVersion)
            checkpointer.schedule.noteApplied(
                commands: batch?.commandCount ?? 1, bytes: bytes.count, deltaByteCount: deltaByteCount,
                nanoseconds: isTimed ? options.applyClock() - start : nil)
        } catch {
            storeFailed("reading the store failed while applying slot \(slot.rawValue): \(error)")
            return
        }
        pending.removeFirst()
        appliedSlot = slot
        appliedSequence = max(appliedSequence, sequence)
        membership.applied(slot, firstSlot: newestFirstSlot, listChangeCount: serverChangeCount, self)
        followCommandVersion(version, since: slot)
        if let excess = output.exceededQuota, isProposing { notices.append(excess, now: now) }
        counters.commands += UInt64(output.executedCount)
        journal?.record(slot, lastZxid: appliedZxid, output)
        observer?.applied(slot, proposal: bytes.bytes, lastZxid: appliedZxid, output: output)
        deliver()
        if let batch { recycle(batch) }
        if isClustered {
            forwarder.releaseCompleted(self)
            digests.applied(slot, self)
        }
        barriers.release(self)
    }

    /// Delivers each command's watch events, result and session events. Afterwards, the gateways may execute reads.
    ///
    /// This order gives two guarantees:
    /// - A connection receives messages in zxid order. Commands are processed in that order, so a watch event follows
    ///   the replies to all earlier commands, and precedes the reply to the command that caused it.
    /// - No event follows a reply that shows its change. A command's reply shows only that command, whose events were
    ///   already sent. A read sees the whole applied slot, so no read runs and no watch is set until `slotEnded`, when
    ///   all events of the slot have been sent. For the same reason, a watch never fires for a change that its own read
    ///   saw.
    private func deliver() {
        let output = output
        // There are no events if no watches are set.
        let eventCount = output.events.count
        let sessionCount = output.sessionEvents.count
        var event = 0
        var session = 0
        // Cache the gateway: results of one attachment are usually consecutive, and each lookup costs a retain.
        var (attachment, gateway) = (AttachmentID.none, gateways[.none])
        for result in output.results {
            while session < sessionCount, output.sessionEvents[session].commandIndex < result.commandIndex {
                if event < eventCount { fire(from: &event, through: output.sessionEvents[session].commandIndex) }
                sessions.follow(output.sessionEvents[session], self)
                session += 1
            }
            if event < eventCount { fire(from: &event, through: result.commandIndex) }
            count(result.outcome)
            if result.attachment != attachment {
                (attachment, gateway) = (result.attachment, gateways[result.attachment])
            }
            guard gateway != nil, !isClustered || forwarder.completes(result) else { continue }
            gateway?.commandApplied(result, body: output.body(of: result))
        }
        for rest in output.sessionEvents[session...] {
            if event < eventCount { fire(from: &event, through: rest.commandIndex) }
            sessions.follow(rest, self)
        }
        if event < eventCount { fire(from: &event, through: .max) }
        guard isSlotEndAwaited else { return }
        isSlotEndAwaited = false
        for gateway in gateways.all { gateway.slotEnded() }
    }

    /// Fires the events from index `next` on, up to and including those of the command at `commandIndex`.
    private func fire(from next: inout Int, through commandIndex: Int32) {
        let output = output
        while next < output.events.count, output.events[next].commandIndex <= commandIndex {
            fire(output.events[next])
            next += 1
            if next % 4_096 == 0 { sender.sendDueHeartbeats(self) }
        }
    }

    private func count(_ outcome: CommandOutcome) {
        if case .repeated = outcome { counters.repeatedCommands += 1 }
        if case .gap = outcome { counters.refusedGaps += 1 }
    }

    private func fire(_ event: TreeEvent) {
        let output = output
        let path = output.path(of: event)
        watches.fire(event.type, path: path, into: &fired)
        guard !fired.isEmpty else { return }
        // The gateways use the ACL to decide which watchers may see the event. If ACL checks are skipped, they get an
        // empty ACL, which lets every watcher see it.
        let acl = output.acl(of: event)
        let checkedByteCount = acl.byteCount > 0 && skipsACLs ? 0 : acl.byteCount
        for index in gateways.all.indices {
            let watchers = fired.watchers.filter { Int($0.rawValue & 3) == index }
            guard !watchers.isEmpty else { continue }
            gateways.all[index].watchFired(
                event, path: path, acl: acl.extracting(first: checkedByteCount), watchers: watchers)
        }
    }

    /// Keeps a batch for reuse, unless the forwarder or a record that waits for the log still holds it.
    func recycle(_ batch: ProposalBatch) {
        if batch.number == 0 || !isClustered, !records.holds(batch) { proposals.reuse(batch) }
    }

    /// Continues after the tree was replaced with a snapshot. All clients were disconnected when the installation began.
    func continueFromSnapshot(at slot: Slot) {
        appliedSequence = .none
        let (memberships, version) = shared.withLock { tree in
            invariant(tree.appliedSlot == slot, "another snapshot was installed than was recorded")
            appliedZxid = tree.lastZxid
            lastStamp = max(lastStamp, tree.lastTime)
            sessions.reset(highest: tree.highestSessions[options.replica.rawValue])
            membership.adopt(tree, self)
            deferred.adopt(&tree, stepSize: options.znodeCountPerStep)
            return (MembershipSchedule.memberships(of: tree, founding: identity.firstMembership), tree.commandVersion)
        }
        guard let memberships else { return stop(MembershipSchedule.unreadable(in: "\(directory.path)")) }
        recordCommandVersion(version)
        followCommandVersion(version, since: slot)
        (appliedSlot, chosenSlot) = (slot, max(chosenSlot, slot))
        membership.readList(self)
        reportedDamage = nil
        pending.skip(through: slot)
        journal?.skip(to: JournalPosition(slot: slot, zxid: appliedZxid))
        barriers.removeAll()
        watches = WatchTable()
        proposals.removeAll()
        forwarder.outstanding = OutstandingBatches()
        digests.reset()
        for gateway in gateways.all { gateway.commandsDropped() }
        noteCongestion()
        checkpointer.schedule.installed(slot: slot, now: now)
        checkpointer.schedule.formerStoreByteCount = store.byteCount
        checkpointer.upkeep.failRequests(
            MaintenanceFailure("the store was replaced by a peer's snapshot, and is compact"))
        checkpointer.upkeep.poll(self)
        step { $0.installed(through: slot, memberships, into: &$1) }
        _ = try? log.append(chosenThrough: slot)
        checkpointer.releaseLog(self)
    }
}
