internal import CoreTypes
internal import ZnodeTree

/// Searches for empty containers and expired TTL znodes at the leader, a bounded part in each tick, and proposes their deletion.
final class Reaper {
    /// When the last search began.
    private var startTick: Tick
    /// Where the search continues in the tree's table; nil between searches.
    private var place: Int?
    /// Deletions that this search may still propose.
    private var leftCount = 0
    /// The number of table positions that the current or last search has checked, excluding its final step. It
    /// determines the delay until the next search.
    private var checkedCount = 0
    private var proposed: [NodeID: Tick] = [:]

    /// The minimum time between the starts of two searches for containers and TTL znodes to delete.
    private static let periodMilliseconds: UInt64 = 500
    /// Each search delays the next by one millisecond per this many checked table positions. A large table is thus
    /// searched less often, and searches take at most a twentieth of the time.
    private static let checkCountPerMillisecond = 10
    /// How long a proposed znode deletion is assumed to be in flight. It is not proposed again during that time.
    private static let repeatMilliseconds: UInt64 = 10_000
    private static let deletionCountMax = 500

    init(now: Tick) { startTick = now }

    func reap(stepCount: Int, _ engine: ReplicaEngine) {
        let now = engine.now
        if place == nil {
            let period = max(Self.periodMilliseconds, UInt64(checkedCount / Self.checkCountPerMillisecond))
            guard now >= startTick.adding(milliseconds: period) else { return }
            proposed = proposed.filter { now < $0.value.adding(milliseconds: Self.repeatMilliseconds) }
            (startTick, leftCount, checkedCount) = (now, Self.deletionCountMax, 0)
        }
        let first = place ?? 0
        let time = engine.clock.time(engine)
        let (found, next) = engine.shared.withLock { $0.reapCandidates(now: time, from: first, placeCount: stepCount) }
        place = next
        checkedCount += next.map { $0 - first } ?? 0
        for candidate in found where proposed[candidate.node] == nil {
            let result = engine.submitInternal(.reap, session: .none, attachment: .none) { body in
                unsafe ReapBody.append(node: candidate.node, path: candidate.path.span.bytes, to: body)
            }
            leftCount -= 1
            guard result == .accepted, leftCount > 0 else { return place = nil }
            proposed[candidate.node] = now
            engine.counters.reapedNodes += 1
        }
    }
}
