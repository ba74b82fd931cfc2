package import CoreTypes

/// Servers that an authorized client has tried to add, and that were not connected yet.
struct Nominees {
    var servers: [ServerEntry] = []
    var expiry = Tick(rawValue: 0)
}

/// Lets a new server connect shortly before it is added to the server list.
///
/// A TLS certificate without a server ID proves only the peer's host, so such a peer is refused until the server list
/// contains that host. But a reconfiguration that needs the new voter for its quorum is refused until that peer has
/// connected.
///
/// To break this cycle, the hosts in the refused reconfiguration are accepted for a while. The peer can then connect,
/// and the reconfiguration succeeds when it is repeated. This grants the client no new power, because it could have
/// added the same server as an observer.
extension ReplicaEngine {
    /// How long a server from a refused reconfiguration may connect. This is ample, because a refused server retries
    /// about once a second.
    private static let nominationMilliseconds: UInt64 = 60_000

    /// Remembers the servers that `change` would add, so that they may connect for a while. They replace any servers
    /// remembered earlier. The caller must have checked the client's permission to reconfigure.
    package func nominate(_ change: ServerChange) {
        guard let present = servers, let next = try? present.changed(by: change) else { return }
        nominees = Nominees(
            servers: next.servers.filter { present[$0.member.replica] == nil && !$0.member.isWildcard },
            expiry: time.now.adding(milliseconds: Self.nominationMilliseconds))
    }

    package func nominatedHost(of replica: ReplicaID) -> String? {
        guard time.now < nominees.expiry, servers?[replica] == nil else { return nil }
        return nominees.servers.first { $0.member.replica == replica }?.member.host
    }
}
