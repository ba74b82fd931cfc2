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
        recordMembership()
        takeDurable()
        if let peers {
            peers.outbox?.flush()
            switchIfRecorded()
        }
        applyChosen()
        if let failure = log.failure { stop("the log failed: \(failure)") }
        scheduleMaintenance()
        sendOutstanding()
        proposeWaiting()
        endTurn()
    }

    /// Tells consensus what the log has made durable since the last call.
    func takeDurable() {
        let durable = log.durableSequence
        if records.isDiskBehind { noteBacklog() }
        guard let token = records.takeDurable(through: durable) else { return }
        effects.removeAll()
        consensus.persisted(through: token, into: &effects)
        interpretEffects()
        releaseDeferred()
    }

    /// Applies what is known here to be chosen, before somebody reads: what another client was told of may be among it.
    package func catchUpForReads() {
        if isClustered, stopReason == nil { applyChosen() }
    }

    /// Applies chosen slots in order, and delivers their results.
    func applyChosen() {
        guard appliedSlot < chosenSlot else { return }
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
        effects.removeAll()
        consensus.applied(through: appliedSlot, into: &effects)
        interpretEffects()
        for gateway in gateways.all { gateway.batchEnded() }
    }

    /// A leader tells the replicas that have clients what is chosen before its own clients get their answers: one of them may
    /// ask there, or have somebody ask there, at once (`Decisions/0009`). What waits for a slot goes along.
    private func tellOthersFirst() {
        guard let peers, isProposing, mayOthersHaveClients(peers) else { return }
        closeCurrent()
        sendOutstanding()
        proposeWaiting()
        tellPeers()
    }

    /// A slot that comes next cannot be read: it is fetched from a peer, and goes on then.
    private func reportDamage(of slot: Slot) {
        guard reportedDamage != slot else { return }
        reportedDamage = slot
        counters.damagedSlots += 1
        effects.removeAll()
        consensus.damaged(SlotRange(first: slot, last: slot), into: &effects)
        interpretEffects()
    }

    /// A follower does not let its delta grow without bound; a leader proposes no more (`hasRoom`), and applies. Nothing
    /// is applied to a store that another one is about to replace.
    private var mayApply: Bool {
        guard let peers else { return true }
        if let installation = peers.installation, installation.isRepair || installation.phase != .receiving {
            return false
        }
        return isLeading || !checkpoints.mustWait(options) && !checkpoints.isStuck(options)
    }

    private func apply(_ slot: Slot, _ batch: ProposalBatch?, _ sequence: LogSequence) {
        let bytes = batch?.bytes ?? noBytes
        if let refusal = options.refusal(of: bytes.bytes, in: slot) { return stop(refusal) }
        if let batch { releaseBarriers(before: batch) }
        let output = output
        output.removeAll()
        output.keepsEvents = !inPlace(&watches) { $0.isEmpty } || keepsAllEvents
        let isTimed = batch?.hidesReplayTime != true && checkpoints.isWorthTiming(bytes: bytes.count)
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
            checkpoints.noteApplied(
                commands: batch?.commandCount ?? 1, bytes: bytes.count, deltaByteCount: deltaByteCount,
                nanoseconds: isTimed ? options.applyClock() - start : nil)
        } catch {
            storeFailed("the store could not be read while slot \(slot.rawValue) was applied: \(error)")
            return
        }
        pending.removeFirst()
        appliedSlot = slot
        appliedSequence = max(appliedSequence, sequence)
        followMembership(of: slot, newestFirstSlot)
        if serverChangeCount != seenServerChangeCount {
            seenServerChangeCount = serverChangeCount
            followServers()
        }
        followCommandVersion(version, since: slot)
        if let excess = output.exceededQuota { tell(excess) }
        counters.commands += UInt64(output.executedCount)
        observer?.applied(slot, proposal: bytes.bytes, lastZxid: appliedZxid, output: output)
        deliver()
        if let batch { recycleUnlessRefused(batch) }
        if isClustered {
            dropDone()
            exchangeDigest(of: slot)
        }
        releaseBarriers()
    }

    /// Tells an operator that a subtree outgrows its quota: once a minute at most, and one replica alone.
    private func tell(_ excess: QuotaExcess) {
        guard isProposing else { return }
        toldQuotas.removeAll { now >= $0.quietUntil }
        guard toldQuotas.count < Self.toldQuotaCountMax,
            !toldQuotas.contains(where: { $0.path == excess.path && $0.isRefused == excess.isRefused })
        else { return }
        toldQuotas.append((excess.path, excess.isRefused, now.adding(milliseconds: 60_000)))
        let (path, limits) = (
            String(decoding: excess.path, as: UTF8.self), String(decoding: excess.limits, as: UTF8.self)
        )
        let what = excess.isRefused ? "is refused more than its quota allows" : "has more than its quota asks for"
        // The limits are text of users.
        note(
            "\(path) \(what): \(excess.nodeCount) znodes, \(excess.byteCount) bytes; "
                + limits.filter { $0.isASCII && !$0.isWhitespace })
    }

    private static let toldQuotaCountMax = 16

    /// Lets go of batches of which everything was seen applied.
    private func dropDone() {
        guard let peers else { return }
        while let batch = peers.outstanding.popDone() {
            proposals.byteCount -= batch.commandByteCount
            // One that was sent away is nobody else's; one that was proposed here may still stand in its slot.
            if !batch.isTaken { proposals.reuse(batch) }
        }
        noteCongestion()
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
                follow(output.sessionEvents[session])
                session += 1
            }
            if event < eventCount { fire(from: &event, through: result.commandIndex) }
            count(result.outcome)
            if result.attachment != attachment {
                (attachment, gateway) = (result.attachment, gateways[result.attachment])
            }
            if gateway != nil, takeAsAnswer(result) { gateway?.commandApplied(result, body: output.body(of: result)) }
        }
        for rest in output.sessionEvents[session...] {
            if event < eventCount { fire(from: &event, through: rest.commandIndex) }
            follow(rest)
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
            if next % 4_096 == 0 { keepInTouch() }
        }
    }

    private func count(_ outcome: CommandOutcome) {
        if case .repeated = outcome { counters.repeatedCommands += 1 }
        if case .gap = outcome { counters.refusedGaps += 1 }
    }

    /// Whether somebody waits for a result; from now on nobody does.
    ///
    /// In a cluster a command may turn up more than once. The first execution is the answer; a repetition is none, and
    /// neither is a gap: what is missing comes again, and this command after it.
    private func takeAsAnswer(_ result: CommandResult) -> Bool {
        guard let peers else { return true }
        if result.outcome == .gap { peers.outstanding.noteGap() }
        if result.outcome == .gap || result.outcome == .repeated { return false }
        return peers.outstanding.complete(result.attachment, result.sequence)
    }

    private func fire(_ event: TreeEvent) {
        let output = output
        let path = output.path(of: event)
        watches.fire(event.type, path: path, into: &fired)
        guard !fired.isEmpty else { return }
        for index in gateways.all.indices {
            let watchers = fired.watchers.filter { Int($0.rawValue & 3) == index }
            guard !watchers.isEmpty else { continue }
            gateways.all[index].watchFired(
                event, path: path, accessList: output.accessList(of: event), watchers: watchers)
        }
    }

    /// Keeps the tracker in step with the replicated sessions, and tells the gateway.
    private func follow(_ event: SessionEvent) {
        peers?.hosts = nil
        switch event.kind {
        case .opened, .attached:
            // Only a leader watches over sessions; a new one begins with all that there are.
            if !event.isHidden, !isClustered || isProposing {
                tracker.add(event.session, timeoutMilliseconds: UInt64(event.timeoutMilliseconds), now: now)
            }
        case .closed:
            tracker.remove(event.session)
        case .expired:
            tracker.remove(event.session)
            counters.expiredSessions += 1
        case .refused, .moved:
            break
        }
        guard let gateway = gateways[event.attachment] else { return }
        var event = event
        if let peers, event.kind == .opened || event.kind == .attached || event.kind == .refused {
            // An earlier attempt that turns up once more is not the answer to the one under way.
            if event.kind == .refused, peers.asking[event.attachment]?.isRefused(by: event) == false { return }
            guard peers.outstanding.complete(event.attachment, 0) else { return }
            let request = peers.asking.removeValue(forKey: event.attachment)
            if event.kind == .refused, let request {
                switch askAgain(event.attachment, request) {
                case nil: break
                case .accepted: return
                // To say that it is refused would tell the client that its session is over.
                case .diskFull, .stopped: event.kind = .moved
                }
            }
        }
        gateway.sessionEvent(event)
    }

    /// A session was refused that can be had: it is asked for once more.
    ///
    /// An attach is refused when somebody else had taken the session since this replica looked, or a copy of this very
    /// request came late; an open, when a leader change put a later session of this replica before it.
    ///
    /// - Returns: nil if it is refused for good.
    private func askAgain(_ attachment: AttachmentID, _ request: SessionRequest) -> SubmitResult? {
        switch request {
        case .attach(let session, let password, let timeout, seen: _):
            guard shared.withLock({ $0.session(session) })?.password == password else { return nil }
            return attachSession(attachment, session: session, password: password, timeoutMilliseconds: timeout)
        case .open(let number, let timeout, let password, let isHidden):
            let highest = shared.withLock { $0.highestSessions[options.replica.rawValue] }
            guard number <= highest.rawValue else { return nil }
            nextSessionNumber = max(nextSessionNumber, highest.rawValue + 1)
            return openSession(attachment, timeoutMilliseconds: timeout, password: password, isHidden: isHidden)
        }
    }

    /// Keeps a batch for later use, unless it still stands among the outstanding ones.
    func recycle(_ batch: ProposalBatch) {
        guard batch.number == 0 || !isClustered else { return }
        proposals.reuse(batch)
    }

    /// Stops for good: nothing is proposed, applied or answered any more, and the reason is kept.
    func stop(_ reason: String) {
        guard stopReason == nil else { return }
        stopReason = reason
        effects.removeAll()
        consensus.storageFailed(into: &effects)
        if isClustered { postMessages() }
        failSnapshotRequests(reason)
        for gateway in gateways.all { gateway.engineStopped(reason) }
    }
}
