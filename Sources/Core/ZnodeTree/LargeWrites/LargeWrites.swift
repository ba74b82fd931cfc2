internal import CoreTypes
internal import ZooKeeperWire

/// Splits the work of a slot into steps of bounded size. See the article *LargeWrites*.
///
/// None of this state is replicated or stored. Results, reads and the final rows are the same as without it.
struct LargeWrites {
    /// The number of znodes that one step of preparation or clean-up visits. Offline tools and the replay at startup
    /// keep the default, and so execute every slot in one piece.
    var stepSize = Int.max
    /// Whether the slot in progress may be split.
    var isStepwise = false
    /// The cost of the commands in the current step: one for each command, operation, KiB and visited znode.
    var cost = 0
    /// The next command of a slot that is partly applied.
    var position: CommandPosition?
    var plan: SessionEndPlan?
    var cleanup = EphemeralCleanup()
    var count: QuotaCount?
    var trial = CommandTrial()
    /// Set only while a multi has paused.
    var commit: MultiCommit?

    /// A step executes no further command after it has reached this cost.
    var costMax: Int { min(stepSize, .max / 4) * 4 }
}

/// The position of a command in its proposal.
struct CommandPosition {
    var offset = ProposalHeader.encodedByteCount
    var index: Int32 = 0
}

/// The outcome of one step of a slot.
package struct ApplyStep {
    /// The indexes of the commands that the step has executed. The output may already hold events of the next command.
    package var commands: Range<Int32>
    package var isLast: Bool
    /// See `ZnodeTree.stepCostMax`.
    package var cost: Int
}

extension ZnodeTree {
    /// Whether applied writes have left work for `continueDeferredWork`. The delta cannot be frozen until it is done.
    package var hasDeferredWork: Bool { !large.cleanup.isEmpty || large.count != nil }

    /// Whether a slot is partly applied. The delta cannot be frozen until `advance` has completed it.
    package var isWithinSlot: Bool { large.position != nil }

    package var isCountingQuota: Bool { large.count != nil }

    /// The cost after which a step ends. Each command, operation of a multi, KiB and visited znode costs one.
    package var stepCostMax: Int { large.costMax }

    /// Enables the stepwise execution of writes that visit more than `stepSize` znodes.
    package mutating func spreadLargeWrites(stepSize: Int) { large.stepSize = stepSize }

    /// Does one step of the preparation that a command needs. This has no observable effect.
    ///
    /// - Parameter watches: decides which events the command must produce, unless it `keepsAllEvents`.
    /// - Returns: whether the command can now be executed without long work.
    @inline(__always)
    mutating func prepare(
        _ header: CommandHeader, _ body: RawSpan, _ commandIndex: Int32, _ watches: inout WatchTable,
        keepsAllEvents: Bool, _ output: ApplyOutput
    ) throws(StorageFault) -> Bool {
        if large.trial.needsSteps {
            try CommandTrial.advance(body, in: &self)
            return false
        }
        if header.kind == InternalCommand.reap.rawValue { return !mayNeedQuotaCount(body, enforcesQuotas: false) }
        guard header.endsSession, willEndSession(header) else { return true }
        return try prepareEnd(of: header.session, commandIndex, &watches, keepsAllEvents: keepsAllEvents, output)
    }

    private func willEndSession(_ header: CommandHeader) -> Bool {
        guard let session = sessions.session(header.session), session.attachment == header.attachment else {
            return false
        }
        return header.kind == InternalCommand.expireSession.rawValue || header.sequence == session.nextSequence
    }

    private mutating func prepareEnd(
        of session: SessionID, _ commandIndex: Int32, _ watches: inout WatchTable, keepsAllEvents: Bool,
        _ output: ApplyOutput
    ) throws(StorageFault) -> Bool {
        guard sessions.ephemeralCount(of: session) > large.stepSize else {
            return large.count == nil
                || !sessions.ephemerals(of: session).contains { unsafe $0.path.span.bytes.isSystemPath }
        }
        guard large.count == nil else { return false }
        var plan = large.plan.take() ?? SessionEndPlan(session, commandIndex, keepsAllEvents: keepsAllEvents, output)
        let newWatches = watches.takeNewPaths()
        if !plan.hasEveryEvent, newWatches.contains(where: plan.mayTrigger) {
            plan.discardEvents(in: output, after: meta.lastZxid)
            output.keepsEvents = true
            plan = SessionEndPlan(session, commandIndex, keepsAllEvents: true, output)
        }
        let isComplete: Bool
        do throws(TreeFailure) {
            isComplete = try plan.advance(in: &self, watches, output)
        } catch {
            if case .fault(let fault) = error { throw fault }
            throw Self.missingEphemeral(.none, of: session)
        }
        large.plan = plan
        if !isComplete { watches.recordNewPaths() }
        return isComplete
    }

    /// Whether an encoded request may depend on the quota count in progress. A wrong answer costs only time.
    package func mayNeedQuotaCount(_ bytes: RawSpan, enforcesQuotas: Bool) -> Bool {
        guard let count = large.count else { return false }
        if bytes.containsBytes(QuotaName.root.bytes) { return true }
        guard enforcesQuotas, mayReachHardLimit(count.limits, adding: QuotaUsage()) else { return false }
        return unsafe bytes.containsBytes(count.path.span.bytes)
    }

    /// Does one step of the work that applied writes have left.
    package mutating func continueDeferredWork() throws(StorageFault) {
        do throws(TreeFailure) {
            if large.cleanup.isEmpty {
                try QuotaCount.advance(in: &self, stepSize: large.stepSize)
            } else {
                try EphemeralCleanup.advance(in: &self)
            }
        } catch {
            if case .fault(let fault) = error { throw fault }
        }
    }

    package mutating func finishDeferredWork() throws(StorageFault) {
        while hasDeferredWork { try continueDeferredWork() }
    }
}

extension CommandHeader {
    var endsSession: Bool { kind == InternalCommand.expireSession.rawValue || kind == OpCode.closeSession.rawValue }
}

extension RawSpan {
    /// Whether the span contains `part`, of which only the first 64 bytes are compared.
    fileprivate func containsBytes(_ part: RawSpan) -> Bool {
        let part = part.extracting(first: 64)
        let first = part.byte(at: 0)
        for start in 0..<Swift.max(byteCount - part.byteCount + 1, 0) where byte(at: start) == first {
            if extracting(droppingFirst: start).begins(with: part) { return true }
        }
        return false
    }
}
