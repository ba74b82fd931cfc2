package import CoreTypes

/// What the server of a connection knows about the earliest expiry of its session (article *Expiry*).
///
/// A client gives up after two thirds of its timeout without hearing anything. So a gateway may send to it only while the
/// session is certain to outlive that time.
package final class SessionLease {
    /// What a gateway must do with the output for the client.
    package enum Verdict {
        case send
        /// Keep the output, and ask again after the next tick.
        case hold
        /// Close the connection without sending anything, so that the client reconnects.
        case close
    }

    let session: SessionID
    private let timeoutMilliseconds: UInt64
    // Every request updates these, and no accessor calls out, so they skip runtime exclusivity checks.
    /// The last contact with the client.
    @safe @exclusivity(unchecked) var contact: Tick
    /// The last contact that a leader has confirmed.
    @safe @exclusivity(unchecked) private var confirmed: Tick
    @safe @exclusivity(unchecked) private var heldSince: Tick?
    /// Whether `ActivityReports` lists the lease.
    @safe @exclusivity(unchecked) var isListed = false
    /// The contact that awaits its confirmation, and the first report that holds it.
    var reported: (number: UInt64, contact: Tick)?

    /// - Parameter requestedAt: no later than the submission of the command that opened or attached the session.
    package init(_ session: SessionID, timeoutMilliseconds: UInt32, requestedAt: Tick) {
        (self.session, self.timeoutMilliseconds) = (session, UInt64(timeoutMilliseconds))
        (contact, confirmed) = (requestedAt, requestedAt)
    }

    /// The time from the last contact until a leader may expire a session. It exceeds the timeout by the slack, and by a
    /// margin for the rates of the clocks.
    static func lifetimeMilliseconds(timeout: UInt64) -> UInt64 { timeout + min(timeout / 4, 1_000) + timeout / 100 }

    /// An idle client pings after a third of its timeout. This much more lets the ping be answered before it is confirmed.
    private var slackMilliseconds: UInt64 { min(timeoutMilliseconds / 4, 1_000) * 3 / 5 }

    /// Whether this many thirds of the timeout, and the slack, have passed since the last confirmed contact.
    @inline(__always)
    private func hasPassed(thirds: UInt64, at now: Tick) -> Bool {
        now >= confirmed.adding(milliseconds: timeoutMilliseconds * thirds / 3 + slackMilliseconds)
    }

    /// Whether a program in this process must stop relying on the session. A third of the timeout remains.
    package func isInDoubt(at now: Tick) -> Bool { hasPassed(thirds: 2, at: now) }

    /// Decides on pending output.
    package func verdict(at now: Tick) -> Verdict {
        guard hasPassed(thirds: 1, at: now) else {
            heldSince = nil
            return .send
        }
        let since = heldSince ?? now
        heldSince = since
        let isHopeless = now >= since.adding(milliseconds: timeoutMilliseconds / 3) || hasPassed(thirds: 3, at: now)
        return isHopeless ? .close : .hold
    }

    /// Renews the lease, unless it has lapsed. A leader may then have decided the expiry, and a later leader, which does
    /// not know of that decision, may yet commit it.
    func confirm(_ contact: Tick, at now: Tick) {
        if !hasPassed(thirds: 3, at: now) { confirmed = max(confirmed, contact) }
    }
}

extension ReplicaEngine {
    /// Records that a session's client is alive, which postpones the session's expiry.
    ///
    /// - Parameter now: the monotonic clock, read after the client's message has arrived.
    package func touch(_ lease: SessionLease, at now: Tick) {
        lease.contact = max(lease.contact, now)
        // No other leader exists, and this one records the contact before it looks for expired sessions.
        if !isClustered { lease.confirm(now, at: now) }
        if !lease.isListed { activity.list(lease) }
    }
}
