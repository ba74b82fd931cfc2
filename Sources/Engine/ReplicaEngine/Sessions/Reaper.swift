internal import CoreTypes
internal import ZnodeTree

/// Searches for empty containers and expired TTL znodes at the leader, a bounded part in each tick, and proposes their deletion.
final class Reaper {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let shared: SharedTree
    private let slots: Slots
    private let intake: CommandIntake
    private let clock: ClusterClock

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

    init(state: EngineState, intake: CommandIntake, clock: ClusterClock) {
        time = state.time
        diagnostics = state.diagnostics
        shared = state.parts.shared
        slots = state.slots
        self.intake = intake
        self.clock = clock
    }

    func beginTerm() { (startTick, place, proposed) = (nil, nil, [:]) }

    func reap(stepCount: Int) {
        search(stepCount: stepCount)
        advanceClock()
    }

    /// Proposes a no-op if the log has been quiet for an eighth of the shortest TTL. The `TTLClock` advances only with
    /// proposals, so it loses the time since the last one when the term ends.
    private func advanceClock() {
        guard let ttl = shortestTTL.last ?? shortestTTL.current, slots.pending.isEmpty, intake.isEmpty,
            !intake.refusesWrites
        else { return }
        let period = min(max(ttl / 8, Self.clockMilliseconds.lowerBound), Self.clockMilliseconds.upperBound)
        guard clock.stampTick.map({ time.now >= $0.adding(milliseconds: UInt64(period)) }) ?? true else { return }
        intake.submitNoOp()
    }

    private func search(stepCount: Int) {
        let now = time.now
        if place == nil {
            let period = max(Self.periodMilliseconds, UInt64(checkedCount / Self.checkCountPerMillisecond))
            guard startTick.map({ now >= $0.adding(milliseconds: period) }) ?? true else { return }
            proposed = proposed.filter { now < $0.value.adding(milliseconds: Self.repeatMilliseconds) }
            (startTick, leftCount, checkedCount) = (now, Self.deletionCountMax, 0)
        }
        let first = place ?? 0
        let ttlTime = clock.ttlTime()
        let (found, ttl, next) = shared.withLock {
            $0.reapCandidates(now: ttlTime, from: first, placeCount: stepCount)
        }
        if let ttl { shortestTTL.current = min(shortestTTL.current ?? ttl, ttl) }
        if next == nil { shortestTTL = (shortestTTL.current, nil) }
        place = next
        checkedCount += next.map { $0 - first } ?? 0
        for candidate in found where proposed[candidate.node] == nil {
            let result = intake.submitInternal(.reap, session: .none, attachment: .none) { body in
                unsafe ReapBody.append(node: candidate.node, path: candidate.path.span.bytes, to: body)
            }
            leftCount -= 1
            guard result == .accepted, leftCount > 0 else { return place = nil }
            proposed[candidate.node] = now
            diagnostics.counters.reapedNodes += 1
        }
    }
}
