internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

extension ReplicaEngine {
    /// Takes in what other threads finished: durable groups, checkpoints, snapshots. Applies what became chosen,
    /// answers it, and proposes what waited for room.
    package func processCompletions() {
        processMaintenance()
        guard stopReason == nil else { return }
        if !records.isTaken { appendRecords() }
        membership.record(self)
        takeDurable()
        if isClustered { links.flush() }
        receiver.switchIfRecorded(self)
        applyChosen()
        if let failure = log.failure { stop("the log failed: \(failure)") }
        checkpointer.startDueWork(self)
        forwarder.sendUnsent(self)
        proposeWaiting()
        endTurn()
    }

    /// Hands the results of the maintenance threads to the components that wait for them.
    func processMaintenance() {
        for outcome in maintenance.takeOutcomes() {
            switch outcome {
            case .checkpoint(let result): checkpointer.checkpointEnded(result, self)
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

    /// Whether the log holds all applied slots, at or before `appliedSequence`.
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

    /// Applies what is known here to be chosen, before somebody reads: what another client was told of may be among it.
    package func catchUpForReads() {
        if isClustered { applyChosen() }
    }

    /// Applies chosen slots in order, and delivers their results.
    func applyChosen() {
        guard appliedSlot < chosenSlot, stopReason == nil else { return }
        let before = appliedSlot
        tellOthersFirst()
        while appliedSlot < chosenSlot, stopReason == nil, mayApply {
            let slot = appliedSlot.next
            if let held = pending[slot], held.batch != nil || held.value.kind == .noOp {
                guard hasFoundEndings(of: slot, held.batch) else { break }
                apply(slot, held.batch, held.sequence)
            } else if !consensus.isDamaged(slot), let (entry, batch) = readChosen(slot) {
                guard hasFoundEndings(of: slot, batch) else { break }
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

    /// A leader tells the replicas that have clients what is chosen before its own clients get their answers: one of them may
    /// ask there, or have somebody ask there, at once (article *0009*). What waits for a slot goes along.
    private func tellOthersFirst() {
        guard isClustered, isProposing, sessions.mayOthersHaveClients(self) else { return }
        closeCurrent()
        forwarder.sendUnsent(self)
        proposeWaiting()
        tellPeers()
    }

    /// A slot that comes next cannot be read: it is fetched from a peer, and goes on then.
    private func reportDamage(of slot: Slot) {
        guard reportedDamage != slot else { return }
        reportedDamage = slot
        counters.damagedSlots += 1
        step { $0.damaged(SlotRange(first: slot, last: slot), into: &$1) }
    }

    /// A follower does not let its delta grow without bound; a leader proposes no more (`hasRoom`), and applies. Nothing
    /// is applied to a store that another one is about to replace.
    private var mayApply: Bool {
        if receiver.blocksApply { return false }
        return isLeading || !checkpointer.schedule.mustWait(options) && !checkpointer.schedule.isStuck(options)
    }

    /// Looks up the ephemerals that a slot deletes, a bounded number in each iteration, so that heartbeats are handled in
    /// between. The deletion itself is atomic. A standalone server has no heartbeats, and does it all at once.
    ///
    /// - Returns: false if the slot must wait for a later iteration.
    private func hasFoundEndings(of slot: Slot, _ batch: ProposalBatch?) -> Bool {
        let countMax = options.ephemeralCountPerTurn
        guard isClustered, let batch, shared.withLock({ $0.ephemeralCount }) > countMax else { return true }
        var place = endingSearch?.slot == slot ? endingSearch?.place ?? EndingPlace() : EndingPlace()
        let bytes = batch.bytes
        let isDone = shared.withLock { $0.lookUpEndings(of: bytes.bytes, from: &place, count: countMax) }
        endingSearch = isDone ? nil : (slot, place)
        return isDone
    }

    private func apply(_ slot: Slot, _ batch: ProposalBatch?, _ sequence: LogSequence) {
        invariant(slot <= chosenSlot && slot == pending.base.next, "a slot is applied out of order or unchosen")
        let bytes = batch?.bytes ?? noBytes
        if let refusal = options.refusal(of: bytes.bytes, in: slot) { return stop(refusal) }
        if let batch { barriers.release(before: batch, self) }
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
                return (tree.deltaByteCount, tree.membershipFirstSlot, tree.commandVersion)
            }
            (newestFirstSlot, version) = (firstSlot, commandVersion)
            checkpointer.schedule.noteApplied(
                commands: batch?.commandCount ?? 1, bytes: bytes.count, deltaByteCount: deltaByteCount,
                nanoseconds: isTimed ? options.applyClock() - start : nil)
        } catch {
            storeFailed("the store could not be read while slot \(slot.rawValue) was applied: \(error)")
            return
        }
        pending.removeFirst()
        appliedSlot = slot
        appliedSequence = max(appliedSequence, sequence)
        membership.applied(slot, firstSlot: newestFirstSlot, listChangeCount: serverChangeCount, self)
        followCommandVersion(version, since: slot)
        if let excess = output.exceededQuota, isProposing { notices.append(excess, now: now) }
        counters.commands += UInt64(output.executedCount)
        observer?.applied(slot, proposal: bytes.bytes, lastZxid: appliedZxid, output: output)
        deliver()
        if let batch { recycle(batch) }
        if isClustered {
            forwarder.releaseCompleted(self)
            digests.applied(slot, self)
        }
        barriers.release(self)
    }

    /// For each command its events, its result, and what it did to sessions; then the gateways may read.
    ///
    /// Two promises are kept so:
    /// - What a connection gets stands in the order of its zxids: commands are gone through in that order, and whoever
    ///   waits for a change hears of it after the replies to everything earlier and before the reply to the change.
    /// - No event comes after a reply that shows its change. The reply to a command shows that command, whose events are
    ///   out. A read shows the whole slot, which is applied already: so none is executed, and no watch is set, before
    ///   `slotEnded`, when all events of the slot are out. Nor does a watch that a read sets hear of what the read saw.
    private func deliver() {
        let output = output
        // None if nobody watches anything.
        let eventCount = output.events.count
        let sessionCount = output.sessionEvents.count
        var event = 0
        var session = 0
        // Results of one attachment follow each other, and to look its gateway up retains it.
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

    /// Tells of what commands did up to one of them, beginning at an event.
    private func fire(from next: inout Int, through commandIndex: Int32) {
        let output = output
        while next < output.events.count, output.events[next].commandIndex <= commandIndex {
            fire(output.events[next])
            next += 1
            if next % 4_096 == 0 { sender.keepInTouch(self) }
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
        // An empty ACL lets every watcher see the event.
        let accessList = output.accessList(of: event)
        let checkedByteCount = accessList.byteCount > 0 && skipsACLs ? 0 : accessList.byteCount
        for index in gateways.all.indices {
            let watchers = fired.watchers.filter { Int($0.rawValue & 3) == index }
            guard !watchers.isEmpty else { continue }
            gateways.all[index].watchFired(
                event, path: path, accessList: accessList.extracting(first: checkedByteCount), watchers: watchers)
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
            return (MembershipSchedule.memberships(of: tree, founding: identity.firstMembership), tree.commandVersion)
        }
        guard let memberships else { return stop(MembershipSchedule.unreadable(in: "\(directory.path)")) }
        requireCommandVersion(version)
        followCommandVersion(version, since: slot)
        (appliedSlot, chosenSlot) = (slot, max(chosenSlot, slot))
        membership.readList(self)
        (reportedDamage, endingSearch) = (nil, nil)
        pending.skip(through: slot)
        barriers.removeAll()
        watches = WatchTable()
        proposals.removeAll()
        forwarder.outstanding = OutstandingBatches()
        digests.reset()
        for gateway in gateways.all { gateway.commandsDropped() }
        noteCongestion()
        checkpointer.schedule.installed(slot: slot, now: now)
        checkpointer.schedule.noteStore(byteCount: store.byteCount)
        step { $0.installed(through: slot, memberships, into: &$1) }
        _ = try? log.append(chosenThrough: slot)
        checkpointer.releaseLog(self)
    }
}
