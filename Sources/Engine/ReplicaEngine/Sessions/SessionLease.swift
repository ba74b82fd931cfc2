package import CoreTypes

/// What the server of a connection knows about the earliest expiry of its session (article *Expiry*).
///
/// A client gives up after two thirds of its timeout without hearing anything. So a gateway may send to it only while the
/// session is certain to outlive that time. For later output it has the leader extend the session first.
package final class SessionLease {
    /// What a gateway must do with the output for the client.
    package enum Verdict {
        case send
        /// Keep the output, and ask again after the next tick.
        case hold
        /// Close the connection without sending anything, so that the client reconnects.
        case close
    }

    package let session: SessionID
    private let timeoutMilliseconds: UInt64
    // Every request updates these, and no accessor calls out, so they skip runtime exclusivity checks.
    /// The last sign of life from the client.
    @safe @exclusivity(unchecked) var heard: Tick
    /// The time that is reported as the last contact: `heard`, or a later one after an extension.
    @safe @exclusivity(unchecked) var contact: Tick
    /// The last contact that a leader has confirmed.
    @safe @exclusivity(unchecked) private var confirmed: Tick
    @safe @exclusivity(unchecked) private var heldSince: Tick?
    /// Whether `ActivityReports` lists the lease.
    @safe @exclusivity(unchecked) var isListed = false
    /// The contact that awaits its confirmation, and the first report that holds it.
    var reported: (number: UInt64, contact: Tick)?

    /// - Parameter requestedAt: before any leader applied the command that opened or attached the session.
    package init(_ session: SessionID, timeoutMilliseconds: UInt32, requestedAt: Tick) {
        (self.session, self.timeoutMilliseconds) = (session, UInt64(timeoutMilliseconds))
        (contact, confirmed) = (requestedAt, requestedAt)
        heard = requestedAt
    }

    /// The time from the last contact until a leader may expire a session. It exceeds the timeout by the slack, and by a
    /// margin for the rates of the clocks.
    static func lifetimeMilliseconds(timeout: UInt64) -> UInt64 { timeout + min(timeout / 4, 1_000) + timeout / 100 }

    /// An idle client pings after a third of its timeout. This much more lets the ping be answered before it is confirmed.
    private var slackMilliseconds: UInt64 { min(timeoutMilliseconds / 4, 1_000) * 3 / 5 }

    /// When this many thirds of the timeout, and the slack, have passed since the last confirmed contact.
    @inline(__always)
    private func end(ofThirds thirds: UInt64) -> Tick {
        confirmed.adding(milliseconds: timeoutMilliseconds * thirds / 3 + slackMilliseconds)
    }

    /// When a program in this process must stop relying on the session. A third of the timeout then remains.
    package var doubtTick: Tick { end(ofThirds: 2) }

    /// Whether a leader has confirmed a later contact.
    package func isConfirmed(after tick: Tick) -> Bool { confirmed > tick }

    /// Whether nothing can ever be sent again.
    package func hasLapsed(at now: Tick) -> Bool { now >= end(ofThirds: 3) }

    /// Whether the client has been silent for so long that no extension would cover the reply to a request that runs now.
    package func isExhausted(at now: Tick) -> Bool { now > heard.adding(milliseconds: timeoutMilliseconds) }

    /// Advances the contact if even its confirmation would not allow sending now. It stays within two thirds of the timeout
    /// after the last sign of life, which allows sending for one whole timeout.
    ///
    /// - Returns: whether the contact has changed.
    func extend(at now: Tick) -> Bool {
        guard now >= contact.adding(milliseconds: timeoutMilliseconds / 3 + slackMilliseconds) else { return false }
        let next = min(now, heard.adding(milliseconds: timeoutMilliseconds * 2 / 3))
        return exchange(&contact, with: next) < next
    }

    var isHolding: Bool { heldSince != nil }

    func verdict(at now: Tick) -> Verdict {
        guard now >= end(ofThirds: 1) else {
            heldSince = nil
            return .send
        }
        let since = heldSince ?? now
        heldSince = since
        let isHopeless = now >= since.adding(milliseconds: timeoutMilliseconds / 3) || hasLapsed(at: now)
        return isHopeless ? .close : .hold
    }

    /// Renews the lease, unless it has lapsed. A leader may then have decided the expiry, and a later leader, which does
    /// not know of that decision, may yet commit it.
    func confirm(_ contact: Tick, at now: Tick) {
        if !hasLapsed(at: now) { confirmed = max(confirmed, contact) }
    }
}
