internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Work whose size is up to clients: a new leader has a million sessions to watch over, a connection leaves a million
/// watches behind. Each tick does a part of it, so that what came meanwhile, a leader's heartbeats above all, is served
/// between two parts.
extension ReplicaEngine {
    /// So many steps are done for each millisecond since the last tick; one takes about a microsecond.
    static let stepCountPerMillisecond = 100
    /// A driver that was held up does not make up for it in one turn.
    static let stepMillisecondsMax: UInt64 = 100
    /// To look at a session that was heard of since takes less than a step.
    private static let lookCountPerStep = 4

    /// How often containers and znodes with a time to live are looked at, if they are few: a container goes soon after its
    /// last child, also where that one went by itself.
    private static let reapPeriodMilliseconds: UInt64 = 500
    /// With many of them less often, so that it takes a twentieth of the time at most: each is looked up, in some
    /// microseconds.
    private static let reapStepCountPerMillisecond = 10
    /// What was proposed is not proposed again while it may be under way.
    private static let reapRepeatMilliseconds: UInt64 = 10_000
    /// How many of them are deleted at a time.
    private static let reapCountMax = 500

    /// - Parameter last: the tick before this one.
    func doLongWork(since last: Tick) {
        let milliseconds = min(max(now.rawValue - last.rawValue, 1), Self.stepMillisecondsMax)
        let stepCount = Int(milliseconds) * Self.stepCountPerMillisecond
        watches.clear(pathCount: stepCount)
        guard !isClustered || isProposing else { return }
        findSessions(stepCount)
        expireSessions(stepCount)
        reap(stepCount)
    }

    // MARK: Sessions

    /// From here on sessions are watched over, those that there are already, too. Nobody could be heard of before, so each
    /// gets its full time, from when it is found.
    func watchOverSessions() {
        tracker = SessionTracker(periodMilliseconds: options.sessionPeriodMilliseconds, now: now)
    }

    /// Goes on through the sessions that were there before this replica watched over them. Those that come meanwhile are
    /// known by their events.
    private func findSessions(_ stepCount: Int) {
        guard let place = tracker.unseenPlace else { return }
        let (sessions, next) = shared.withLock { $0.openSessions(from: place, placeCount: stepCount) }
        for session in sessions where !session.isHidden {
            tracker.add(session.id, timeoutMilliseconds: UInt64(session.timeoutMilliseconds), now: now)
        }
        tracker.unseenPlace = next
    }

    /// Proposes the end of sessions that were not heard of. It takes effect only if the attachment seen here still
    /// holds the session when the command is applied.
    ///
    /// What ends is applied at once by every replica: no more ephemerals than steps, unless one session has more.
    private func expireSessions(_ stepCount: Int) {
        var leftCount = stepCount
        let expired = tracker.takeExpired(now: now, lookCount: stepCount * Self.lookCountPerStep) { session in
            leftCount -= 1 + shared.withLock { $0.ephemeralCount(of: session) }
            return leftCount <= 0
        }
        guard !expired.isEmpty else { return }
        let sessions = shared.withLock { tree in expired.compactMap { tree.session($0) } }
        for session in sessions {
            let result = submitInternal(.expireSession, session: session.id, attachment: session.attachment) { _ in }
            // Not taken now: it is tried again when its time is over once more.
            if result != .accepted {
                tracker.add(session.id, timeoutMilliseconds: UInt64(session.timeoutMilliseconds), now: now)
            }
        }
    }

    /// The end of a session deletes all of its ephemerals in one step, so that nobody sees some of them gone and others
    /// not. Most of the time that it takes goes into finding them in the store: that is done before, so many a turn, and
    /// the peers are heard of between. Alone nobody waits for a heartbeat.
    ///
    /// - Returns: false if some are still to be found; then the slot is applied in a later turn.
    func hasFoundEndings(of slot: Slot, _ batch: ProposalBatch?) -> Bool {
        let countMax = options.ephemeralCountPerTurn
        guard isClustered, let batch, shared.withLock({ $0.ephemeralCount }) > countMax else { return true }
        var place = endingSearch?.slot == slot ? endingSearch?.place ?? EndingPlace() : EndingPlace()
        let bytes = batch.bytes
        let isDone = shared.withLock { $0.lookUpEndings(of: bytes.bytes, from: &place, count: countMax) }
        endingSearch = isDone ? nil : (slot, place)
        return isDone
    }

    /// In the midst of work that cannot be divided, the end of a session with a million ephemerals above all, a leader goes on
    /// to say that it is there.
    func keepInTouch() {
        guard isLeading, let outbox = peers?.outbox else { return }
        var effects = Effects()
        consensus.keepInTouch(at: options.clock(), into: &effects)
        guard !effects.send.isEmpty else { return }
        for envelope in effects.send {
            let message = ByteBuilder()
            PeerWire.append(.consensus(envelope.message), payload: RawSpan(), to: message)
            outbox.send(message.bytes, to: envelope.receiver)
        }
        outbox.flush()
    }

    // MARK: Znodes that go by themselves

    private func reap(_ stepCount: Int) {
        if reaping.place == nil {
            let period = max(
                Self.reapPeriodMilliseconds, UInt64(reaping.stepCount / Self.reapStepCountPerMillisecond))
            guard now >= reaping.tick.adding(milliseconds: period) else { return }
            let proposed = reaping.proposed.filter { now < $0.value.adding(milliseconds: Self.reapRepeatMilliseconds) }
            reaping = ReapSearch(tick: now, place: 0, leftCount: Self.reapCountMax, proposed: proposed)
        }
        guard let place = reaping.place else { return }
        let time = max(lastStamp, clusterTime())
        let (found, next) = shared.withLock { $0.reapCandidates(now: time, from: place, placeCount: stepCount) }
        reaping.place = next
        reaping.stepCount += next.map { $0 - place } ?? 0
        for candidate in found where reaping.proposed[candidate.node] == nil {
            let result = submitInternal(.reap, session: .none, attachment: .none) { body in
                unsafe ReapBody.append(node: candidate.node, path: candidate.path.span.bytes, to: body)
            }
            reaping.leftCount -= 1
            guard result == .accepted, reaping.leftCount > 0 else {
                reaping.place = nil
                return
            }
            reaping.proposed[candidate.node] = now
            counters.reapedNodes += 1
        }
    }
}

/// A search for znodes that go by themselves, a piece in each turn.
struct ReapSearch {
    /// When it began.
    var tick: Tick
    /// Where in the tree's table it goes on; nil when it is over.
    var place: Int?
    /// How many may still be deleted.
    var leftCount = 0
    /// What was proposed to go, and when.
    var proposed: [NodeID: Tick] = [:]
    /// Places that were looked at, but for the last piece.
    var stepCount = 0
}
