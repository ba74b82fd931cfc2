package import Consensus
package import CoreTypes
package import ZnodeTree
internal import ZooKeeperWire

/// Translates replica numbers to server IDs, and keeps a replica number from being used under two IDs.
extension ReplicaEngine {
    /// The ID to show for a replica. One that this server has never heard of appears under its replica number.
    package func serverID(of replica: ReplicaID) -> ServerID {
        if replica == options.replica { return identity.serverID }
        return assignedID(of: replica) ?? links.lastKnownIDs[replica] ?? options.cluster?.servers?[replica]?.member.id
            ?? identity.initialServerIDs[replica]
    }

    /// The server IDs of replicas, for messages.
    package func listed(_ replicas: [ReplicaID]) -> String { replicas.map(serverID(of:)).listed }

    /// The leader's ID in metrics. Without a leader it is 0, or -1 in a cluster that has a server 0.
    package var reportedLeaderID: Int {
        if leader != .none { return serverID(of: leader).rawValue }
        return members.contains { serverID(of: $0.identity.replica).rawValue == 0 } ? -1 : 0
    }

    /// The ID that holds a replica number according to replicated state; nil if the number is free. No configuration file has
    /// a part in this.
    func assignedID(of replica: ReplicaID) -> ServerID? {
        if let listedServers { return listedServers[replica]?.member.id }
        return identity.initialMembers?.index(of: replica).map { _ in identity.initialServerIDs[replica] }
    }

    /// Whether the cluster has given this ID's replica number to another ID.
    func isTaken(for id: ServerID) -> Bool { assignedID(of: id.replica).map { $0 != id } ?? false }

    /// Why a peer cannot connect under an ID; nil if it can.
    ///
    /// A replica that lags may not know yet that the number has passed to another ID, and may need this peer to catch up. So it
    /// accepts the peer for now, unless the peer claims a member's incarnation, and with that its vote.
    package func refusal(of peer: ReplicaIdentity, as id: ServerID) -> String? {
        guard let reason = assignedID(of: peer.replica).flatMap(id.collision(with:)) else { return nil }
        let isMember = activeMemberships.contains { $0.members.contains { $0.identity == peer } }
        return isMember || health(of: options.replica) == .current ? reason : nil
    }

    /// A replica number passes to another ID only after the previous server has left completely. Otherwise the new server would
    /// seem to have the previous one's vote, and the change would count as complete too early.
    func checkServerIDs(from present: ServerList, to next: ServerList) throws(ServerChangeRefusal) {
        for id in next.ids {
            let isInUse = isMember(id.replica) || links.versions[id.replica] != nil || id.replica == options.replica
            let holder = present[id.replica]?.member.id ?? (isInUse ? serverID(of: id.replica) : id)
            if let reason = id.collision(with: holder) {
                throw ServerChangeRefusal(.badArguments, "\(reason), or first remove and stop server \(holder)")
            }
        }
        // Release 0.2 stops at a list with such an ID.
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

    /// The same, updated by the list of servers in this directory's tree.
    package func serverIDs(with tree: inout ZnodeTree) -> ServerIDTable {
        guard let found = try? tree.servers(), let list = try? ServerList(found.text, version: found.version) else {
            return serverIDs
        }
        return ServerIDTable(serverIDs.extended + list.ids + [serverIDs[identity.replica]])
    }
}
