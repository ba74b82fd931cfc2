internal import CoreTypes
internal import ReplicaEngine

/// A pending or postponed request to open a session.
struct SessionOpening {
    /// The shortest session timeout in a cluster, where the renewal of a lease takes about 200 ms.
    static let clusterTimeoutMillisecondsMin: UInt32 = 1_000

    /// The session timeout, or 0 if the session never expires.
    var timeoutMilliseconds: UInt32
    var isHidden = false
    /// No later than the submission of the command.
    var requestedAt = Tick(rawValue: 0)
    /// The session that the new one replaces, or nil.
    var renewed: LocalSession?
    /// See `LocalSession.renewalMilliseconds`.
    var renewalMilliseconds: UInt32?
    var done: (@Sendable (Result<LocalSession, AviaryError>) -> Void)?
    /// Set once the session is open.
    var lease: SessionLease?

    /// Whether a cluster's session can be returned to the caller. Its lease starts with the request, so after a slow
    /// commit the leader must renew it first.
    func isUsable(at now: Tick) -> Bool {
        let timeout = UInt64(timeoutMilliseconds)
        guard let lease, now.adding(milliseconds: timeout / 6) < lease.doubtTick else { return false }
        return now < requestedAt.adding(milliseconds: timeout / 3) || lease.isConfirmed(after: requestedAt)
    }
}
