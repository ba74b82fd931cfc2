internal import CoreTypes
internal import ZnodeTree

/// What the engine tells the operator: counters, and lines for the server log until the driver collects them.
final class Diagnostics {
    @safe @exclusivity(unchecked) var counters = EngineCounters()
    @safe @exclusivity(unchecked) private var lines: [Notice] = []
    /// Quotas that were reported, and when each may be reported again.
    private var quotas: [(path: [UInt8], isRefused: Bool, quietUntil: Tick)] = []

    /// The oldest lines beyond this count are dropped.
    private static let lineCountMax = 64
    private static let quotaCountMax = 16
    private(set) var electionTimes = TimeHistogram()
    var snapshotTimes = TimeHistogram()
    private var leaderlessSince: Tick?

    /// Called when the leader or its ballot has changed. An election lasts while no leader is known, at first since `start`.
    func noteLeader(isKnown: Bool, at now: Tick, since start: Tick) {
        let since = leaderlessSince ?? (electionTimes.count == 0 ? start : now)
        leaderlessSince = isKnown ? nil : since
        if isKnown { electionTimes.add(nanoseconds: (now.rawValue - since.rawValue) * 1_000_000) }
    }

    func log(_ message: StaticString, _ fields: KeyValuePairs<String, Any> = [:]) { log(Notice(message, fields)) }

    func log(_ line: Notice) {
        if lines.count == Self.lineCountMax { lines.removeFirst() }
        lines.append(line)
    }

    /// Reports a subtree that exceeds its quota, at most once a minute.
    func log(_ excess: QuotaExcess, now: Tick) {
        quotas.removeAll { now >= $0.quietUntil }
        guard quotas.count < Self.quotaCountMax,
            !quotas.contains(where: { $0.path == excess.path && $0.isRefused == excess.isRefused })
        else { return }
        quotas.append((excess.path, excess.isRefused, now.adding(milliseconds: 60_000)))
        let path = String(decoding: excess.path, as: UTF8.self)
        // The quota limits are text that a client wrote, so drop whitespace and non-ASCII characters before logging
        // them.
        let limits = String(decoding: excess.limits, as: UTF8.self).filter { $0.isASCII && !$0.isWhitespace }
        log(
            excess.isRefused ? "hard quota exceeded, write refused" : "soft quota exceeded",
            ["path": path, "znodes": excess.nodeCount, "bytes": excess.byteCount, "limits": limits])
    }

    func takeNotices() -> [Notice] { lines.isEmpty ? [] : exchange(&lines, with: []) }
}
