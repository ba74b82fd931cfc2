/// The messages with which servers describe themselves, and pass on an operator's requests.
package enum AdminMessage: Hashable, Sendable {
    /// Sent on each new connection, and once a second.
    case profile(ServerProfile)
    /// Asks the leader to activate a command version that members hold back.
    case finalize(version: UInt16)
    /// Asks the receiver to move its clients beyond `keptCount` to other servers, at `rate` per second.
    case rebalance(keptCount: UInt32, rate: UInt32)
}

/// A server's description of itself.
package struct ServerProfile: Hashable, Sendable {
    /// The major number times 1,000,000, plus the minor number times 1,000, plus the patch number.
    package var release: UInt32
    package var holdsUpgrades: Bool
    /// The connections that have a session.
    package var clientCount: UInt32
    package var acceptsClients: Bool

    package init(release: UInt32, holdsUpgrades: Bool, clientCount: UInt32, acceptsClients: Bool) {
        (self.release, self.holdsUpgrades) = (release, holdsUpgrades)
        (self.clientCount, self.acceptsClients) = (clientCount, acceptsClients)
    }
}
