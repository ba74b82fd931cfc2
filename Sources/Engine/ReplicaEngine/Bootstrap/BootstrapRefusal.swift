package import CoreTypes

/// A mismatch between two replicas, or between a replica's configuration and its directory. The description includes
/// the remedy.
package enum BootstrapRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    /// This directory belongs to a cluster whose voters differ from the configured ones.
    case votersMismatch(configured: [ReplicaID], founded: [ReplicaID])
    /// A peer is configured with different voters.
    case peerVotersMismatch(peer: ReplicaID, own: [ReplicaID], theirs: [ReplicaID])
    /// A peer belongs to another cluster.
    case otherCluster(peer: ReplicaID, own: ClusterID, theirs: ClusterID)
    /// A peer was restored from a different snapshot, or only one of the two directories was restored.
    case otherBase(peer: ReplicaID, own: RestoredBase?, theirs: RestoredBase?)
    /// This directory was restored from a snapshot, but the cluster was bootstrapped without it.
    case restoredOutsideCluster(cluster: ClusterID)
    /// Both this directory and a peer's belonged to standalone servers.
    case bothStandalone(peer: ReplicaID)
    /// This directory belonged to a standalone server, and the peers already have a cluster without it.
    case standaloneOutsideCluster(cluster: ClusterID)
    /// This directory is empty and is configured as the only voter, but an observer already belongs to a cluster.
    case soleVoterIsEmpty(peer: ReplicaID, cluster: ClusterID)
    /// A peer has the same server ID as this replica.
    case sameReplica(ReplicaID)
    /// The configuration does not list this peer.
    case notConfigured(peer: ReplicaID)
    /// The configuration lists a different server ID than the bootstrap record does for the same internal replica
    /// number.
    case otherServerID(configured: ServerID, founded: ServerID)

    package static let lostQuorumRemedy =
        "if a majority of the voters is lost for good, build a new cluster from this directory with aviaryctl recover-quorum"

    /// True if this replica must stop. False if it should close the connection to the peer and reconnect later.
    package var isFatal: Bool { peer == nil }

    /// The mismatched peer; nil if the problem is with this replica.
    package var peer: ReplicaID? {
        switch self {
        case .votersMismatch, .restoredOutsideCluster, .standaloneOutsideCluster, .bothStandalone, .soleVoterIsEmpty:
            nil
        case .otherServerID: nil
        case .peerVotersMismatch(let peer, _, _), .otherCluster(let peer, _, _), .otherBase(let peer, _, _),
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
        case .votersMismatch(let configured, let founded):
            "the configuration names the voters \(text(configured)), but the cluster's last known voters are "
                + "\(text(founded)); editing the configuration does not change the members: start this server with the "
                + "former list (or with reconfigEnabled=true, if it has data), then \(change(from: founded.map { ids[$0] }, to: configured.map { ids[$0] }))"
                + (founded.count { configured.contains($0) } * 2 > founded.count ? "" : "; " + Self.lostQuorumRemedy)
        case .peerVotersMismatch(let peer, let own, let theirs):
            "this server is configured with voters \(text(own)), but server \(ids[peer]) with \(text(theirs)): "
                + "make them the same; to change the voters of an existing cluster, use aviaryctl cluster"
        case .otherCluster(let peer, let own, let theirs):
            "server \(ids[peer]) belongs to another cluster (\(theirs.value), not \(own.value)); one of the two "
                + "servers has the wrong data directory"
        case .otherBase(let peer, let own, let theirs):
            "this directory \(origin(own)), but the directory of server \(ids[peer]) \(origin(theirs)); "
                + "restore the same snapshot in the same way on every server, or on none, and start all with the same release"
        case .restoredOutsideCluster(let cluster):
            "this directory was restored from a snapshot, but cluster \(cluster.value) was bootstrapped without it; "
                + "to complete the restore, stop every server that still has its old directory, and restore the snapshot "
                + "there too; to give up the restore, start with an empty directory, and the server will copy the data from its peers"
        case .standaloneOutsideCluster(let cluster):
            "this directory holds standalone data, but the other servers already form cluster \(cluster.value); set it "
                + "aside and start with an empty directory to copy their data, or empty their directories to use this data"
        case .bothStandalone(let peer):
            "this directory and that of server \(ids[peer]) both hold standalone data, but a cluster can start from "
                + "only one of them; start the other servers with empty directories"
        case .soleVoterIsEmpty(let peer, let cluster):
            "this server is the only voter and its data directory is empty, but server \(ids[peer]) already belongs to "
                + "cluster \(cluster.value), so it would serve a second tree; put this server's directory back, or restore a "
                + "snapshot of server \(ids[peer]) here and empty the observers' directories"
        case .sameReplica(let replica):
            "duplicate server ID: a peer also has ID \(ids[replica]); give each server its own ID"
        case .notConfigured(let peer):
            "server \(ids[peer]) connected, but is not in the configuration; add it there, or stop it"
        }
    }

    /// Returns the instructions, with `aviaryctl` commands, that change the voters from `present` to `wanted`.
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
        base.map { "was restored from a snapshot (base \($0.text))" } ?? "was empty"
    }
}
