import CoreTypes
import ReplicaEngine
import ZnodeTree

/// Observes and checks the slots that replicas apply.
extension World {
    func observe(
        _ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput, at replica: SimulatedReplica
    ) {
        guard let engine = replica.engine else { return }
        let applied = AppliedSlot(slot, proposal: proposal, lastZxid: lastZxid, output: output)
        if options.isChanging {
            if slot > agreement.highestSlot { noteVoters(of: engine) }
            replica.removals.applied(by: engine, now: replica.face.tick)
        }
        note(applied, at: replica)
        noteDigest(of: engine, at: replica, slot)
        expectTime(of: proposal, slot)
        // A reconfiguration fills hundreds of slots with no-ops, which have nothing to apply.
        if proposal.byteCount > 0 { applyLong(slot, at: replica) }
    }

    /// Passes a slot that a replica replayed from its log at startup to the checkers. This may be the first time that
    /// any replica applies the slot, for example if a standalone server crashed between syncing and applying it.
    func observeReplay(_ applied: AppliedSlot, at replica: SimulatedReplica) {
        agreement.started(replica.node, from: applied.slot.previous)
        note(applied, at: replica)
    }

    private func note(_ applied: AppliedSlot, at replica: SimulatedReplica) {
        let (slot, lastZxid) = (applied.slot, applied.lastZxid)
        trace.add(slot.rawValue)
        trace.add(lastZxid.rawValue)
        logEvent("\(replica) applies slot \(slot.rawValue) up to zxid \(lastZxid.rawValue), \(applied.checksum)")
        let isNew = slot > agreement.highestSlot
        if isNew {
            tenant?.check(applied)
            transactors?.checker.check(applied)
            for event in applied.sessionEvents { situations.applied(event) }
        }
        expect { () throws(Violation) in
            try agreement.applied(slot, checksum: applied.checksum, lastZxid: lastZxid, by: replica.node)
        }
        for result in applied.results {
            let tag = applied.tag(of: result)
            if tag == .forbidden { fail(.safety, "slot \(slot.rawValue) has a write of a read-only session") }
            guard result.outcome == .executed, case .operation(let operation)? = tag else { continue }
            history.note(Execution(operation: operation, zxid: result.zxid, replica: replica.id))
        }
        for event in applied.sessionEvents where event.kind == .opened { noteOpening(of: event.session) }
        for event in applied.sessionEvents where event.kind == .opened || event.kind == .attached {
            if isNew || replica === leader { expiries.noteContact(of: event.session) }
        }
        for event in applied.sessionEvents where event.kind == .closed || event.kind == .expired { noteEnd(event) }
    }

    func noteDigest(of engine: ReplicaEngine, at replica: SimulatedReplica, _ slot: Slot? = nil) {
        // Computing the digest would complete the deferred work. The digests of later slots cover its result.
        guard !engine.read({ $0.hasDeferredWork || $0.isWithinSlot }) else { return counters.deferredSlots += 1 }
        let digest = engine.read { $0.digest() }
        let number = mixedBits(digest.znodes) ^ digest.sessions
        trace.add(number)
        expect { () throws(Violation) in
            try agreement.digested(slot ?? engine.appliedSlot, number, by: replica.node)
        }
    }

    /// Records the end of a session. Every replica reports it, and only the first report counts.
    private func noteEnd(_ event: SessionEvent) {
        guard let known = sessions[event.session], !known.hasEnded else { return }
        sessions[event.session]?.hasEnded = true
        let isExpiry = event.kind == .expired
        let invoked = isExpiry ? known.lastAnswer : known.closeAsked ?? known.lastAnswer
        if isExpiry { expiries.expired(event.session) }
        if isExpiry { counters.sessionsExpired += 1 } else { counters.sessionsClosed += 1 }
        history.note(SessionEnd(session: event.session, zxid: event.zxid, isExpiry: isExpiry, invoked: invoked))
    }

    /// Starts tracking a session when the first replica applies the command that opens it. Waiting for the client's own
    /// replica would be too late: it may lag so far that the other replicas apply the session's expiry first.
    private func noteOpening(of session: SessionID) {
        if sessions[session] == nil { sessions[session] = KnownSession(lastAnswer: nextHistoryStep()) }
    }

    /// Records that the client's replica has opened or attached the session, so the session was alive at the current
    /// step.
    func noteSession(_ session: SessionID) {
        noteOpening(of: session)
        let step = nextHistoryStep()
        sessions[session]?.lastAnswer = step
        situations.served(session)
    }
}
