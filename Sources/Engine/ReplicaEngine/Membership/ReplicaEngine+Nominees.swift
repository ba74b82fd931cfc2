package import CoreTypes

/// Servers that an authorized client has tried to add, and that were not connected yet.
struct Nominees {
    var servers: [ServerEntry] = []
    var expiry = Tick(rawValue: 0)
}

/// A certificate without a server ID proves only a host, so the peer is refused until the list names that host. But a
/// change that needs the new voter for its quorum is refused until that peer has connected.
///
/// The refused change therefore supplies the host for a while, and succeeds when it is repeated. That grants nothing new:
/// the same client could have added the server as an observer.
extension ReplicaEngine {
    /// A waiting server connects again about once a second.
    private static let nominationMilliseconds: UInt64 = 60_000

    /// Remembers the new servers of a change, in place of earlier ones. The caller must have checked the client's permission.
    package func nominate(_ change: ServerChange) {
        guard let present = servers, let next = try? present.changed(by: change) else { return }
        nominees = Nominees(
            servers: next.servers.filter { present[$0.member.replica] == nil && !$0.member.isWildcard },
            expiry: now.adding(milliseconds: Self.nominationMilliseconds))
    }

    package func nominatedHost(of replica: ReplicaID) -> String? {
        guard now < nominees.expiry, servers?[replica] == nil else { return nil }
        return nominees.servers.first { $0.member.replica == replica }?.member.host
    }
}
