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
    /// Places that the search has checked, excluding its last part.
    private var checkedCount = 0
    private var proposed: [NodeID: Tick] = [:]

    /// The time between searches in a small table.
    private static let periodMilliseconds: UInt64 = 500
    /// A large table is searched less often, so that searches take at most a twentieth of the time.
    private static let checkCountPerMillisecond = 10
    /// A deletion is not proposed again while it may be in flight.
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
        let time = max(engine.lastStamp, engine.clusterTime())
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
