import Logging
import ReplicaEngine

/// Logs when the cluster skips ACL checks or overrides this server's setting, and when that ends.
struct ACLStatusLog {
    private var logged = ACLStatus.checked
    private var seen = (status: ACLStatus.checked, since: Int64(0))

    /// How long a mismatch between this server's `skipACL` setting and the cluster's must last before it is logged. A
    /// brief mismatch is normal until this replica has applied the leader's first proposal.
    private static let mismatchPatienceNanoseconds: Int64 = 500_000_000

    mutating func note(_ status: ACLStatus, isReady: @autoclosure () -> Bool, at now: Int64, to logger: Logger) {
        if status != seen.status { seen = (status, now) }
        guard status != logged else { return }
        if status.isMismatch {
            if !isReady() { seen.since = now }
            guard now - seen.since >= Self.mismatchPatienceNanoseconds else { return }
        }
        logged = status
        guard let warning = status.warning else { return logger.notice("ACLs are checked, as configured") }
        logger.warning("\(status.isSkipping ? "UNSAFE: " : "")\(warning)")
    }
}
