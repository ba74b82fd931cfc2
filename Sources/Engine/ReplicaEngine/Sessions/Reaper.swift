internal import CoreTypes
internal import ZnodeTree

/// Searches for empty containers and expired TTL znodes at the leader, a bounded part in each tick, and proposes their deletion.
final class Reaper {
    /// When the last search began; nil before the first of a term.
    private var startTick: Tick?
    /// Where the search continues in the tree's table; nil between searches.
    private var place: Int?
    /// Deletions that this search may still propose.
    private var leftCount = 0
    /// The number of table positions that the current or last search has checked, excluding its final step. It
    /// determines the delay until the next search.
    private var checkedCount = 0
    private var proposed: [NodeID: Tick] = [:]
    /// The shortest TTL that the last complete search found, and that the current one has found so far.
    private var shortestTTL: (last: Int64?, current: Int64?)

    /// The minimum time between the starts of two searches for containers and TTL znodes to delete.
    private static let periodMilliseconds: UInt64 = 500
    /// Each search delays the next by one millisecond per this many checked table positions. A large table is thus
    /// searched less often, and searches take at most a twentieth of the time.
    private static let checkCountPerMillisecond = 10
    /// How long a proposed znode deletion is assumed to be in flight. It is not proposed again during that time.
    private static let repeatMilliseconds: UInt64 = 10_000
    private static let deletionCountMax = 500

    /// The bounds of the time between two proposals while TTL znodes exist.
    private static let clockMilliseconds: ClosedRange<Int64> = 500...60_000

    func beginTerm() { (startTick, place, proposed) = (nil, nil, [:]) }

    func reap(stepCount: Int, _ engine: ReplicaEngine) {
        search(stepCount: stepCount, engine)
        advanceClock(engine)
    }

    /// Proposes a no-op if the log has been quiet for an eighth of the shortest TTL. The `TTLClock` advances only with
    /// proposals, so it loses the time since the last one when the term ends.
    private func advanceClock(_ engine: ReplicaEngine) {
        guard let ttl = shortestTTL.last ?? shortestTTL.current, engine.slots.pending.isEmpty, engine.proposals.isEmpty,
            engine.decisions.isEmpty, engine.versions.next() >= CommandVersion.sixth, !engine.refusesWrites
        else { return }
        let period = min(max(ttl / 8, Self.clockMilliseconds.lowerBound), Self.clockMilliseconds.upperBound)
        guard engine.clock.stampTick.map({ engine.time.now >= $0.adding(milliseconds: UInt64(period)) }) ?? true else {
            return
        }
        _ = engine.submitInternal(.noOp, session: .none, attachment: .none) { _ in }
    }

    private func search(stepCount: Int, _ engine: ReplicaEngine) {
        let now = engine.time.now
        if place == nil {
            let period = max(Self.periodMilliseconds, UInt64(checkedCount / Self.checkCountPerMillisecond))
            guard startTick.map({ now >= $0.adding(milliseconds: period) }) ?? true else { return }
            proposed = proposed.filter { now < $0.value.adding(milliseconds: Self.repeatMilliseconds) }
            (startTick, leftCount, checkedCount) = (now, Self.deletionCountMax, 0)
        }
        let first = place ?? 0
        let time = engine.clock.ttlTime(engine)
        let (found, ttl, next) = engine.shared.withLock {
            $0.reapCandidates(now: time, from: first, placeCount: stepCount)
        }
        if let ttl, !engine.cluster.isClustered, engine.versions.wanted < CommandVersion.sixth {
            // The tree has TTL znodes from an earlier release. Search again by the clock that will judge them.
            engine.versions.want(CommandVersion.sixth)
            shortestTTL.last = ttl
            return beginTerm()
        }
        if let ttl { shortestTTL.current = min(shortestTTL.current ?? ttl, ttl) }
        if next == nil { shortestTTL = (shortestTTL.current, nil) }
        place = next
        checkedCount += next.map { $0 - first } ?? 0
        for candidate in found where proposed[candidate.node] == nil {
            let result = engine.submitInternal(.reap, session: .none, attachment: .none) { body in
                unsafe ReapBody.append(node: candidate.node, path: candidate.path.span.bytes, to: body)
            }
            leftCount -= 1
            guard result == .accepted, leftCount > 0 else { return place = nil }
            proposed[candidate.node] = now
            engine.diagnostics.counters.reapedNodes += 1
        }
    }
}
