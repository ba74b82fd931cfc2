package import Consensus
internal import CoreTypes
package import ZnodeTree
internal import ZooKeeperWire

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

    /// Rejects a new server list that assigns a replica number to another server ID while the previous holder is still
    /// listed, a member or connected. Otherwise the new server would seem to have the previous one's vote, and the
    /// reconfiguration would count as complete too early.
    func checkServerIDs(from present: ServerList, to next: ServerList) throws(ServerChangeRefusal) {
        for id in next.ids {
            let isInUse = isMember(id.replica) || links.versions[id.replica] != nil || id.replica == options.replica
            let holder = present[id.replica]?.member.id ?? (isInUse ? serverID(of: id.replica) : id)
            if let reason = id.collision(with: holder) {
                throw ServerChangeRefusal(.badArguments, "\(reason), or first remove and stop server \(holder)")
            }
        }
        // Release 0.2 stops if the server list contains an extended ID (0, or above 254), so all servers must be
        // upgraded first.
        guard commandVersion < ServerID.commandVersion,
            let id = (next.ids + next.policy.serverIDs).first(where: \.isExtended)
        else { return }
        throw ServerChangeRefusal(
            .unimplemented,
            "server ID \(id) needs a release after 0.2 on every server: upgrade and start all members, or choose an ID "
                + "from 1 to \(Limits.replicaNumberMax)")
    }
}

extension DirectoryState {
    /// The IDs that the identity file records: those of the initial members, and this server's own.
    package var serverIDs: ServerIDTable {
        guard case .founded(let identity) = self else { return ServerIDTable() }
        return ServerIDTable(identity.initialServerIDs.extended + [identity.serverID])
    }

    /// The server IDs from the identity file, updated with those in the server list that `tree` holds.
    package func serverIDs(with tree: inout ZnodeTree) -> ServerIDTable {
        guard let found = try? tree.servers(), let list = try? ServerList(found.text, version: found.version) else {
            return serverIDs
        }
        return ServerIDTable(serverIDs.extended + list.ids + [serverIDs[identity.replica]])
    }
}
