package import Consensus
package import CoreTypes
internal import PeerWire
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
    package var isVoting: Bool {
        consensus.state.mayVote && membership.admission.isVoting != false && !cluster.isReportedRemoved
    }

    /// The leader's ID in metrics. Without a leader it is 0, or -1 in a cluster that has a server 0.
    package var reportedLeaderID: Int {
        if leader != .none { return serverID(of: leader).rawValue }
        return members.contains { serverID(of: $0.identity.replica).rawValue == 0 } ? -1 : 0
    }

    // MARK: Reconfiguration; see `ReconfigurationPlanner`

    package func isWellFormed(_ change: ServerChange) -> Bool { membership.planner.isWellFormed(change) }
    package func plan(_ change: ServerChange) throws(ServerChangeRefusal) -> ServerChangePlan {
        try membership.planner.plan(change)
    }
    package func nominate(_ change: ServerChange) { membership.planner.nominate(change) }
    package func nominatedHost(of replica: ReplicaID) -> String? { membership.planner.nominatedHost(of: replica) }

    /// Sends a change to the leader without a session. The change may be lost, so the caller may resend it. It takes
    /// effect at most once, because it carries the version of the list that it was based on.
    package func submit(_ plan: ServerChangePlan) {
        guard replication.intake.refusal(ofByteCount: plan.command.text.count) == .accepted else { return }
        let (body, batch) = (ByteBuilder(), replication.intake.makeBatch())
        plan.command.append(to: body)
        batch.append(
            CommandHeader(.setServers, session: .none, attachment: .none), identities: RawSpan(), body: body.bytes)
        if consensus.isLeading {
            replication.intake.enqueue(batch)
        } else if consensus.followedLeader != .none {
            replication.forwarder.send(batch)
        }
    }
}

extension ReplicaEngine {
    /// The highest command version that this binary supports.
    package static var commandVersionMax: UInt16 { CommandVersion.newest }

    /// The active command version.
    package var commandVersion: UInt16 { commands.versions.reported }

    /// Whether a request that is submitted now may rely on a version up to `CommandVersion.proposedMin`. A leader of
    /// release 0.6 can still propose a lower one.
    package func executes(commandVersion version: UInt16) -> Bool { !isClustered || commandVersion >= version }

    package var isUpgradeHeld: Bool { knowsActiveVersion && commands.versions.isHeld }

    /// Whether the previous release can still replace this one; nil if that is not known yet.
    package var isRollbackPossible: Bool? {
        guard
            max(commandVersion, identity.commandVersion, commands.versions.recorder.pending ?? 0)
                < options.commandVersionMax
        else { return false }
        return knowsActiveVersion ? true : nil
    }

    /// False until this process has caught up with a leader once.
    private var knowsActiveVersion: Bool { !isClustered || replication.reports.freshTick != nil }

    /// Why the newest command version cannot be activated now; nil if it can.
    package var finalizeRefusal: String? {
        let others = Set(activeMemberships.flatMap(\.members).map(\.identity.replica)).subtracting([options.replica])
        let away = others.sorted().filter { health(of: $0) == .away }
        guard away.isEmpty else {
            return "server \(listed(away)) is unreachable; start it, or remove it from the cluster"
        }
        let old = others.sorted().filter { links.commandVersion(of: $0) != options.commandVersionMax }
        return old.isEmpty ? nil : "server \(listed(old)) runs another release; upgrade all members to the same one"
    }

    /// Asks the leader to activate the newest command version. The request may be lost, so the caller repeats it.
    package func requestFinalize() {
        guard !consensus.isLeading else { return commands.versions.finalize(options.commandVersionMax) }
        links.sendIfConnected(.admin(.finalize(version: options.commandVersionMax)), to: consensus.followedLeader)
    }

    /// Returns the reason to reject a peer that supports commands only up to `version`; nil if the peer is compatible.
    package func refusal(of replica: ReplicaID, commandVersion version: UInt16) -> String? {
        guard version < commandVersion else { return nil }
        return
            "server \(serverID(of: replica)) supports commands only up to version \(version), but command version "
            + "\(commandVersion) is active in this cluster; upgrade that server"
    }
}

extension ReplicaEngine {
    /// Whether a data directory is known to have a vote, or to have had one.
    package func hasVoted(_ directory: ReplicaIdentity) -> Bool { integrity.directories.hasVoted(directory) }

    /// See `KnownDirectories.isDuplicate`.
    package func isDuplicate(_ directory: ReplicaIdentity) -> Bool { integrity.directories.isDuplicate(directory) }

    /// Changes whenever `refusal(of:as:)` may refuse a peer that it has accepted.
    package var refusalVersion: UInt64 { listedVersion &+ UInt64(integrity.directories.changeCount) }

    /// Called when the transport has refused a peer, because another one is connected with the same server ID.
    package func peerRefused(asDuplicate directory: ReplicaIdentity) {
        guard stopReason == nil else { return }
        links.sendIfConnected(.directory(directory, .refused), to: directory.replica)
        links.flush()
    }
}

extension ReplicaEngine {
    /// - Parameter host: held by a weak reference.
    package func setClientHost(_ host: any ClientHost) { membership.profiles.host = host }

    /// Tells the peers at once whether this server accepts clients.
    package func announceProfile() { membership.profiles.announce() }

    /// Whether a client that leaves this server can continue on another member.
    package var hasOtherServerForClients: Bool { cluster.otherMembers.contains(where: acceptsClients) }

    func acceptsClients(_ replica: ReplicaID) -> Bool {
        if replica == options.replica { return membership.profiles.host?.acceptsClients ?? false }
        return health(of: replica) == .current && links.versions[replica]?.profile?.acceptsClients == true
    }

    /// Calls `ClientHost.rebalance` on every connected member.
    package func requestRebalance(keptCount: UInt32, rate: UInt32) {
        let message = AdminMessage.rebalance(keptCount: keptCount, rate: rate)
        membership.profiles.receive(message, from: options.replica)
        for replica in cluster.otherMembers { links.sendIfConnected(.admin(message), to: replica) }
    }
}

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
