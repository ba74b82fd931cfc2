package import Consensus
package import CoreTypes
internal import ZnodeTree

/// The servers of the cluster, for other modules. `ClusterView` documents these members.
extension ReplicaEngine {
    package var identity: DirectoryIdentity { cluster.identity }
    package var listedServers: ServerList? { cluster.listedServers }
    package var listedVersion: UInt64 { cluster.listedVersion }
    package var servers: ServerList? { cluster.servers }
    package var members: [Member] { cluster.members }
    package var voters: [ReplicaID] { cluster.voters }
    package var activeMemberships: [Membership] { cluster.activeMemberships }
    package var isLeftOut: Bool { cluster.isLeftOut }
    package var isDisplaced: Bool { cluster.isDisplaced }
    package var addressRank: AddressRank? { cluster.addresses.rank }
    package var isRemoved: Bool { cluster.isRemoved }

    package func isMember(_ replica: ReplicaID) -> Bool { cluster.isMember(replica) }
    package func serverID(of replica: ReplicaID) -> ServerID { cluster.serverID(of: replica) }
    package func listed(_ replicas: [ReplicaID]) -> String { cluster.listed(replicas) }

    /// The active memberships with their first slots. Unlike `activeMemberships`, this does not allocate.
    package var scheduledMemberships: [ScheduledMembership] { consensus.state.memberships }

    /// Whether this replica's vote counts in the next slot. For a new voter, this becomes true only once it has synced
    /// all earlier slots.
    package var isVoting: Bool { consensus.state.mayVote && admission.isVoting != false && !cluster.isReportedRemoved }

    /// The leader's ID in metrics. Without a leader it is 0, or -1 in a cluster that has a server 0.
    package var reportedLeaderID: Int {
        if leader != .none { return serverID(of: leader).rawValue }
        return members.contains { serverID(of: $0.identity.replica).rawValue == 0 } ? -1 : 0
    }

    // MARK: Reconfiguration; see `ReconfigurationPlanner`

    package func isWellFormed(_ change: ServerChange) -> Bool { planner.isWellFormed(change) }
    package func plan(_ change: ServerChange) throws(ServerChangeRefusal) -> ServerChangePlan {
        try planner.plan(change)
    }
    package func nominate(_ change: ServerChange) { planner.nominate(change) }
    package func nominatedHost(of replica: ReplicaID) -> String? { planner.nominatedHost(of: replica) }

    /// Sends a change to the leader without a session. The change may be lost, so the caller may resend it. It takes
    /// effect at most once, because it carries the version of the list that it was based on.
    package func submit(_ plan: ServerChangePlan) {
        guard intake.refusal(ofByteCount: plan.command.text.count) == .accepted else { return }
        let (body, batch) = (ByteBuilder(), intake.makeBatch())
        plan.command.append(to: body)
        batch.append(
            CommandHeader(.setServers, session: .none, attachment: .none), identities: RawSpan(), body: body.bytes)
        if consensus.isLeading {
            intake.enqueue(batch)
        } else if consensus.followedLeader != .none {
            forwarder.send(batch)
        }
    }
}
