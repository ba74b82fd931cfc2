internal import CoreTypes
internal import ZnodeTree

/// Tells which replicas hold sessions. Messages to the others can be delayed.
final class SessionHosts {
    private let shared: SharedTree
    private let cluster: ClusterView

    /// A cache of `knownHosts`.
    @safe @exclusivity(unchecked) private var hosts: [ReplicaID]?

    /// With more sessions than this, the session table is not scanned for the replicas that hold them, and every
    /// replica is assumed to have clients.
    private static let hostSessionCountMax = 64

    init(_ shared: SharedTree, _ cluster: ClusterView) {
        (self.shared, self.cluster) = (shared, cluster)
    }

    /// Called when the tree's sessions have changed.
    func invalidate() { hosts = nil }

    /// Whether a replica holds a session, according to the applied state.
    func mayHaveClients(_ replica: ReplicaID) -> Bool {
        knownHosts()?.contains(replica) ?? true
    }

    func mayOthersHaveClients() -> Bool {
        knownHosts()?.contains { $0 != cluster.own } ?? true
    }

    /// The replicas that hold at least one session; nil if there are too many sessions to scan.
    private func knownHosts() -> [ReplicaID]? {
        if let hosts { return hosts }
        hosts = shared.withLock { tree in
            guard tree.sessionCount <= Self.hostSessionCountMax else { return nil }
            return Array(Set(tree.openSessions.map(\.attachment.replica)))
        }
        return hosts
    }
}
