package import Consensus
internal import CoreTypes
internal import ZnodeTree

/// Prevents two server IDs from using the same replica number.
extension ReplicaEngine {
    /// Returns the reason why a peer may not connect with server ID `id`; nil if it may connect. The replica number may
    /// belong to another ID, or the peer may be a known duplicate, which would keep a real replacement from connecting.
    ///
    /// If this replica lags, it may not know yet that the cluster has admitted the peer, and it may need this peer to
    /// catch up. So it accepts the peer for now, unless the peer claims the incarnation of a member with another ID,
    /// which would give it that member's vote.
    package func refusal(of peer: ReplicaIdentity, as id: ServerID) -> String? {
        if isDuplicate(peer), health(of: options.replica) == .current {
            return "duplicate server ID \(id): the data directory was in use while server \(id) ran on another one; "
                + "stop this duplicate, or, if it is to replace that server, restart it with an empty data directory"
        }
        guard let reason = cluster.assignedID(of: peer.replica).flatMap(id.collision(with:)) else { return nil }
        let isMember = activeMemberships.contains { $0.members.contains { $0.identity == peer } }
        return isMember || health(of: options.replica) == .current ? reason : nil
    }
}
