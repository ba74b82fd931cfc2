internal import CoreTypes
internal import ZooKeeperWire

/// Spreads the two writes that have no size limit over many steps: the end of a session with many ephemerals, and the
/// initial count of a quota. See the article *LargeWrites*.
///
/// None of this state is replicated or stored. Results, reads and the final rows are the same as without it.
struct LargeWrites {
    /// The number of znodes that one step visits. A write that visits more is large. Offline tools and the replay at
    /// startup keep the default, and so execute every write in one piece.
    var stepSize = Int.max
    var plan: SessionEndPlan?
    var cleanup = EphemeralCleanup()
    var count: QuotaCount?
}

extension ZnodeTree {
    /// Whether applied writes have left work for `continueDeferredWork`. The delta cannot be frozen until it is done.
    package var hasDeferredWork: Bool { !large.cleanup.isEmpty || large.count != nil }

    /// Whether `prepare` has begun work that freezing the delta would discard.
    package var isPreparing: Bool { large.plan != nil }

    /// Enables the stepwise execution of writes that visit more than `stepSize` znodes.
    package mutating func spreadLargeWrites(stepSize: Int) { large.stepSize = stepSize }

    /// Whether `prepare` can have anything to do.
    package var mayNeedPreparation: Bool { large.count != nil || sessions.ephemeralCount > large.stepSize }

    /// Does one step of the preparation for the next proposal. This has no observable effect.
    ///
    /// - Parameter watches: decides which events the proposal must produce, unless it `keepsAllEvents`.
    /// - Returns: whether the proposal can now be applied without long work. If so, apply it before setting a watch.
    package mutating func prepare(_ proposal: RawSpan, watches: inout WatchTable, keepsAllEvents: Bool) -> Bool {
        guard var reader = try? CommandReader(proposal) else { return true }
        if mayNeedQuotaCount(proposal, enforcesQuotas: reader.header.enforcesQuotas) { return false }
        // Only the first command sees the current state. A new command version can change that state before it.
        guard let header = try? reader.next()?.header, header.endsSession,
            reader.header.version <= meta.commandVersion, sessions.ephemeralCount(of: header.session) > large.stepSize
        else { return true }
        guard large.count == nil else { return false }
        var plan = large.plan.take() ?? SessionEndPlan(header.session, keepsAllEvents: keepsAllEvents)
        let newWatches = watches.takeNewPaths()
        if !plan.keepsAllEvents, keepsAllEvents || newWatches.contains(where: plan.mayTrigger) {
            plan = SessionEndPlan(header.session, keepsAllEvents: true)
        }
        // Without a plan, the session ends in one piece, which also reports a storage fault.
        guard let isComplete = try? plan.advance(in: &self, watches) else { return true }
        large.plan = plan
        if !isComplete { watches.recordNewPaths() }
        return isComplete
    }

    /// Whether an encoded request or proposal may depend on the quota count in progress, and would then have to
    /// complete it in one piece. A wrong answer costs only time.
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
    package var endsSession: Bool {
        kind == InternalCommand.expireSession.rawValue || kind == OpCode.closeSession.rawValue
    }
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
