internal import Consensus
package import CoreTypes
internal import PeerWire

/// One server, as another one sees it.
package struct ServerState: Sendable {
    package enum Role: String, Sendable {
        case voter, observer
        /// Listed as a voter, and gets its vote once it has caught up.
        case learner
        /// No longer listed, but still a voter.
        case leaving
        /// Connected, but not listed.
        case guest
    }

    package var id: ServerID
    package var entry: ServerEntry?
    package var role: Role
    package var health: ReplicaHealth
    package var acceptsClients: Bool
    // The following values are nil if they are unknown.
    package var release: String?
    package var lagSlotCount: UInt64?
    package var clientCount: Int?
    /// The time since a peer's last progress report.
    package var silentMilliseconds: UInt64?
}

extension ReplicaEngine {
    package func health(of replica: ReplicaID) -> ReplicaHealth { replication.reports.health(of: replica) }

    /// The connected peers, members or not, in ascending order.
    package var connectedReplicas: [ReplicaID] { links.connected }

    /// Whether the servers that a reconfiguration removes as voters can now be stopped and their data erased.
    ///
    /// It is not enough that they have lost their votes. The values that they helped to choose must also be durable on
    /// a quorum of the new voters.
    package var hasReleasedLeavers: Bool {
        guard let listed = listedServers else { return true }
        return consensus.state.memberships.count == 1 && voters.allSatisfy(listed.voters.contains)
            && replication.reports.hasQuorumSyncedEarlierSlots()
    }

    /// The servers that are listed as voters but do not vote yet.
    package var learners: [ReplicaID] { servers?.voters.filter { !voters.contains($0) || isReplaced($0) } ?? [] }

    /// Whether a server's vote belongs to another incarnation than the one that is running.
    func isReplaced(_ replica: ReplicaID) -> Bool {
        let there = replica == options.replica ? identity.incarnation : replication.reports[replica]?.incarnation
        return there != nil
            && members.contains { $0.isVoter && $0.identity.replica == replica && $0.identity.incarnation != there }
    }

    /// What the last reconfiguration is waiting for; nil if it is complete.
    package var changeInProgress: String? {
        if let learner = learners.first {
            return "server \(serverID(of: learner)) is waiting for its vote, and is \(health(of: learner).rawValue)"
        }
        guard hasReleasedLeavers else { return "the change of voters is in progress" }
        guard let listedServers, consensus.state.leaseMilliseconds != listedServers.policy.leaseMilliseconds else {
            return nil
        }
        return "the change of the lease duration is in progress"
    }

    /// All servers that are listed, vote or are connected, in ascending order of ID.
    package var serverStates: [ServerState] {
        let list = servers
        let voting = consensus.state.memberships.flatMap(\.membership.voters)
        let listed = list?.servers.map(\.member.replica) ?? []
        return Set(listed + voting + connectedReplicas + [options.replica]).map(serverID(of:)).sorted().map { id in
            let replica = id.replica
            let role: ServerState.Role =
                switch (list?[replica]?.member.isObserver, voting.contains(replica) && !isReplaced(replica)) {
                case (nil, true): .leaving
                case (nil, false): .guest
                case (_, true): .voter
                case (let isObserver?, false): isObserver ? .observer : .learner
                }
            var state = ServerState(
                id: id, entry: list?[replica], role: role, health: replication.reports.syncedHealth(of: replica),
                acceptsClients: acceptsClients(replica), release: membership.profiles.releases[replica])
            state.silentMilliseconds = replication.reports.lastReceived[replica].map { time.now.rawValue - $0.rawValue }
            if replica == options.replica {
                (state.release, state.clientCount) = (Release.version, membership.profiles.host?.clientCount)
                if leader != .none { state.lagSlotCount = replication.reports.lag(of: appliedSlot) }
            } else if state.health != .away {
                state.lagSlotCount = replication.reports[replica]?.lagSlotCount
                state.clientCount = links.versions[replica]?.profile.map { Int($0.clientCount) }
            }
            return state
        }
    }
}
