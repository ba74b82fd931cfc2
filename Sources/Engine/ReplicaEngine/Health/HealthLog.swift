internal import CoreTypes

/// Decides when the start, a change and the end of a condition are logged.
struct HealthLog {
    private struct Episode {
        /// Nil for outages. They share one episode, because a replica that is not ready passes through several kinds.
        let kind: HealthCondition.Kind?
        var start: Tick?
        var logged: HealthCondition?
        var quietUntil = Tick(rawValue: 0)

        func includes(_ condition: HealthCondition) -> Bool {
            kind == nil ? condition.kind.isOutage : condition.kind == kind
        }
    }

    private var episodes: [Episode] = []

    /// A normal start or failover takes less than this.
    private static let patienceMilliseconds: UInt64 = 2_000
    /// The minimum interval between reports of one condition, because each retry may fail with different details.
    private static let intervalMilliseconds: UInt64 = 5_000

    mutating func note(_ health: Health, now: Tick, to diagnostics: Diagnostics) {
        for condition in health.conditions where !episodes.contains(where: { $0.includes(condition) }) {
            episodes.append(Episode(kind: condition.kind.isOutage ? nil : condition.kind))
        }
        for index in episodes.indices {
            if let notice = Self.advance(&episodes[index], health, now: now) { diagnostics.log(notice) }
        }
    }

    private static func advance(_ episode: inout Episode, _ health: Health, now: Tick) -> Notice? {
        guard let condition = health.conditions.first(where: episode.includes) else {
            guard let start = episode.start.take(), let ended = episode.logged.take() else { return nil }
            let milliseconds = now.rawValue - start.rawValue
            return ended.kind.isOutage && health.notReady == nil
                ? Notice("server is ready", ["not_ready_ms": milliseconds])
                : Notice("health problem resolved", ["kind": ended.kind.rawValue, "duration_ms": milliseconds])
        }
        let start = episode.start ?? now
        episode.start = start
        let due = max(episode.quietUntil, start.adding(milliseconds: condition.mayBeBrief ? patienceMilliseconds : 0))
        guard now >= due, condition != episode.logged else { return nil }
        (episode.logged, episode.quietUntil) = (condition, now.adding(milliseconds: intervalMilliseconds))
        let reason = (condition.kind == .aclsSkipped ? "UNSAFE: " : "") + condition.description
        var notice = Notice(
            condition.kind.isOutage ? "server is not ready" : "health problem",
            ["kind": condition.kind.rawValue, "reason": reason, "since": condition.since.utcText])
        notice.severity = condition.kind.severity
        return notice
    }
}
