package import CoreTypes

/// Why two replicas, or a replica and its own directory, do not belong together: what, and what to do about it.
package enum FormationRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    /// This directory belongs to a cluster with other voters than the configuration names.
    case configuredOtherwise(configured: [ReplicaID], founded: [ReplicaID])
    /// A peer's configuration names other voters.
    case peerConfiguredOtherwise(peer: ReplicaID, own: [ReplicaID], theirs: [ReplicaID])
    /// A peer belongs to another cluster.
    case otherCluster(peer: ReplicaID, own: ClusterID, theirs: ClusterID)
    /// A peer's directory was made of another snapshot than this one, or only one of the two was made of any.
    case otherBase(peer: ReplicaID, own: RestoredBase?, theirs: RestoredBase?)
    /// This directory was made of a snapshot, and the cluster was founded without it.
    case restoredApart(cluster: ClusterID)
    /// This directory served alone, and so did that of a peer.
    case allServedAlone(peer: ReplicaID)
    /// This directory served alone, and the others have a cluster without it.
    case servedApart(cluster: ClusterID)
    /// This directory is empty and is configured as the only voter, but an observer already belongs to a cluster.
    case soleVoterIsEmpty(peer: ReplicaID, cluster: ClusterID)
    /// A peer says that it is this very replica.
    case sameReplica(ReplicaID)
    /// The configuration does not name this peer.
    case notConfigured(peer: ReplicaID)
    /// The configuration has another ID for the replica number of an initial member.
    case otherServerID(configured: ServerID, founded: ServerID)

    /// True when this replica itself cannot go on, and must stop; false when the connection to the peer is to be closed,
    /// and made again later.
    package var isFatal: Bool {
        switch self {
        case .configuredOtherwise, .restoredApart, .servedApart, .allServedAlone, .soleVoterIsEmpty: true
        case .otherServerID: true
        case .peerConfiguredOtherwise, .otherCluster, .otherBase, .sameReplica, .notConfigured: false
        }
    }

    /// The peer that does not fit; nil when it is this replica itself.
    package var peer: ReplicaID? {
        switch self {
        case .configuredOtherwise, .restoredApart, .servedApart, .allServedAlone, .soleVoterIsEmpty: nil
        case .otherServerID: nil
        case .peerConfiguredOtherwise(let peer, _, _), .otherCluster(let peer, _, _), .otherBase(let peer, _, _),
            .sameReplica(let peer), .notConfigured(let peer):
            peer
        }
    }

    package var description: String { description(with: ServerIDTable()) }

    package func description(with ids: ServerIDTable) -> String {
        func text(_ replicas: [ReplicaID]) -> String { ids.listed(replicas) }
        return switch self {
        case .otherServerID(let configured, let founded):
            "the configuration lists server \(configured) in place of server \(founded), but editing the configuration does "
                + "not change the members: start this server with the former list, then use aviaryctl cluster"
        case .configuredOtherwise(let configured, let founded):
            "the configuration names the voters \(text(configured)), and the cluster is known here to have "
                + "\(text(founded)), because editing the configuration does not change the members: start this server with the "
                + "former list (or with reconfigEnabled=true, if it has data), then \(change(from: founded.map { ids[$0] }, to: configured.map { ids[$0] }))"
        case .peerConfiguredOtherwise(let peer, let own, let theirs):
            "the configuration here names the voters \(text(own)), that of replica \(ids[peer]) \(text(theirs)): "
                + "make them the same; to change the voters of an existing cluster, use aviaryctl cluster"
        case .otherCluster(let peer, let own, let theirs):
            "replica \(ids[peer]) belongs to cluster \(theirs.value), this one to \(own.value): one of the two "
                + "directories does not belong here"
        case .otherBase(let peer, let own, let theirs):
            "this directory \(origin(own)), that of replica \(ids[peer]) \(origin(theirs)): restore the same snapshot "
                + "in the same way on every server, or on none"
        case .restoredApart(let cluster):
            "this directory was made of a snapshot, and cluster \(cluster.value) was founded without it: start with an "
                + "empty directory, which is filled from the other servers"
        case .servedApart(let cluster):
            "this directory served alone, and the other servers have cluster \(cluster.value) already: start with an empty "
                + "directory, which is filled from them, and keep this one; or, if theirs holds nothing that counts, empty theirs"
        case .allServedAlone(let peer):
            "this directory served alone, and so did that of replica \(ids[peer]): a cluster can begin with what one of "
                + "them holds; start the others with empty directories"
        case .soleVoterIsEmpty(let peer, let cluster):
            "this server is the only voter and its data directory is empty, but server \(ids[peer]) already belongs to "
                + "cluster \(cluster.value), so it would serve a second tree; put this server's directory back, or restore a "
                + "snapshot of server \(ids[peer]) here and empty the observers' directories"
        case .sameReplica(let replica):
            "a peer says that it is replica \(ids[replica]), as this one is: give each its own number"
        case .notConfigured(let peer):
            "replica \(ids[peer]) connected, and the configuration does not name it: name it, or stop it"
        }
    }

    /// The commands that change the voters.
    private func change(from present: [ServerID], to wanted: [ServerID]) -> String {
        let added = wanted.filter { !present.contains($0) }.map { "'\($0.rawValue)=HOST:PEER_PORT;CLIENT_PORT'" }
        let removed = present.filter { !wanted.contains($0) }.map { "\($0.rawValue)" }
        var steps: [String] = []
        if !added.isEmpty {
            steps.append("start the new servers and run aviaryctl cluster add DATA_DIR \(added.joined(separator: " "))")
        }
        if !removed.isEmpty { steps.append("run aviaryctl cluster remove DATA_DIR \(removed.joined(separator: " "))") }
        return steps.isEmpty ? "check aviaryctl cluster status" : steps.joined(separator: ", then ")
    }

    private func origin(_ base: RestoredBase?) -> String {
        base.map { "was made of a snapshot, base \($0.text)" } ?? "was empty"
    }
}
