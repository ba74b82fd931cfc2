import CoreTypes

/// When a client library pings, and when it gives up on a silent server.
enum PingRule: CaseIterable {
    /// Apache's Java client pings after a third of the timeout without sending.
    case java
    /// Apache's C client does the same, but never while a request is unanswered.
    case apacheC
    /// kazoo pings after a third of the timeout without sending, and counts a server's silence from its own last request.
    case kazoo
    /// Two Rust clients ping after two thirds of the timeout.
    case rust

    func isPingDue(from client: SimulatedClient, timeout: UInt64, now: SimulatedTime) -> Bool {
        guard self != .apacheC || client.outstanding.isEmpty else { return false }
        return now >= client.lastSentAt.adding(microseconds: timeout * (self == .rust ? 2 : 1) / 3)
    }

    /// The lock promise covers only the first two thirds of the timeout, however long the client stays.
    func giveUpTime(of client: SimulatedClient, timeout: UInt64) -> SimulatedTime {
        switch self {
        case .java, .apacheC: client.lastHeardAt.adding(microseconds: timeout * 2 / 3)
        case .kazoo:
            max(client.lastHeardAt, client.outstanding.last?.sentAt ?? .zero).adding(microseconds: timeout * 2 / 3)
        case .rust: client.lastHeardAt.adding(microseconds: timeout)
        }
    }
}
