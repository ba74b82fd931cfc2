import Logging
import ReplicaEngine

/// Logs why a server is not ready, and when it is ready again.
struct ReadinessLog {
    /// When the server stopped being ready.
    private var since: Int64?
    private var logged: (outage: Outage, at: Int64)?

    /// The server logs that it is not ready only after this long, because a normal start or failover takes less. This
    /// is also the minimum interval between two such warnings.
    private static let patienceNanoseconds: Int64 = 2_000_000_000

    mutating func note(_ outage: Outage?, at now: Int64, to logger: Logger) {
        guard let outage else {
            if logged != nil, let since {
                logger.notice("server is ready", metadata: ["not_ready_ms": "\((now - since) / 1_000_000)"])
            }
            self = ReadinessLog()
            return
        }
        let begun = since ?? now
        since = begun
        guard outage != logged?.outage, now - (logged?.at ?? begun) >= Self.patienceNanoseconds else { return }
        logged = (outage, now)
        logger.warning("server is not ready", metadata: ["kind": "\(outage.kind.rawValue)", "reason": "\(outage)"])
    }
}
