internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree
internal import ZooKeeperWire

/// Validates a reconfiguration, and computes the new server list.
///
/// This happens on the replica that receives the request. The tree accepts the new list if the one that it was based on
/// is still current. The leader then changes the membership to match (`Admission`). The article *0012* has the safety
/// argument.
final class ReconfigurationPlanner {
    private let time: DriverClock
    private let links: PeerLinks
    private let cluster: ClusterView
    private let versions: CommandVersions
    private let reports: ProgressReports
    private let stops: StopPermissions

    /// Servers that an authorized client has tried to add, and that were not connected yet.
    private var nominees = (servers: [ServerEntry](), expiry: Tick(rawValue: 0))
    private var relocationTick = Tick(rawValue: 0)

    /// How long a server from a refused reconfiguration may connect. This is ample, because a refused server retries
    /// about once a second.
    private static let nominationMilliseconds: UInt64 = 60_000

    init(state: EngineState, versions: CommandVersions, reports: ProgressReports, stops: StopPermissions) {
        self.stops = stops
        time = state.time
        links = state.links
        cluster = state.cluster
        self.versions = versions
        self.reports = reports
    }

    /// Whether a change passes the checks that ZooKeeper makes too: the syntax, and the number of voters.
    func isWellFormed(_ change: ServerChange) -> Bool {
        (try? cluster.servers?.parsing(change)).map { $0.voters.count >= change.voterCountMin } ?? false
    }

    /// Validates a change, with the checks in the same order as ZooKeeper's. The tree checks the permission when it
    /// applies the change.
    func plan(_ change: ServerChange) throws(ServerChangeRefusal) -> ServerChangePlan {
        let present = try changeableServers()
        if let version = change.fromVersion, version != present.version {
            throw ServerChangeRefusal(
                .badVersion,
                "the server list has changed to version \(String(present.version, radix: 16)); read it again")
        }
        let next: ServerList
        do throws(ServerEntryError) {
            next = try present.changed(by: change)
        } catch {
            throw ServerChangeRefusal(.badArguments, error.text)
        }
        guard next.voters.count >= change.voterCountMin else {
            throw ServerChangeRefusal(
                .badArguments,
                next.voters.isEmpty
                    ? "no voter would remain" : "only one voter would remain, which needs standaloneEnabled=false")
        }
        try checkServerIDs(from: present, to: next)
        try refusePartialRelocation(to: next)
        let far = next.servers.first { !$0.member.isOnLoopback && !$0.member.onlyDials }
        if cluster.options?.isOnLoopbackOnly == true, let far {
            throw ServerChangeRefusal(
                .badArguments, "\(far.name) is not on a loopback address; give the servers a secret first")
        }
        let healthy = next.servers.map(\.member.replica).filter { replica in
            // A removed server receives no slots, so it cannot catch up until it is added again. It counts as healthy
            // if it is merely connected.
            cluster.isCutOff(replica)
                ? reports.health(of: replica) != .away : reports.syncedHealth(of: replica) == .current
        }
        let away = next.voters.filter { !healthy.contains($0) || stops.mayStop($0) }
        guard change.risksOutage || away.count * 2 < next.voters.count else {
            let states = next.voterIDs.filter { away.contains($0.replica) }
                .map {
                    "\($0) is \(stops.mayStop($0.replica) ? "about to stop" : reports.syncedHealth(of: $0.replica).rawValue)"
                }.joined(separator: ", ")
            var refusal = ServerChangeRefusal(
                .newConfigNoQuorum,
                """
                the voters \(next.voterIDs.listed) would have no healthy quorum (\(states)); start them, and let \
                them catch up
                """
            )
            let unreachableCount = away.count { reports.health(of: $0) == .away || stops.mayStop($0) }
            refusal.awaitsCatchUp =
                reports.health(of: cluster.own) == .current && unreachableCount * 2 < next.voters.count
            throw refusal
        }
        let command = SetServersBody(
            wantedVersion: change.fromVersion.map { Int64(bitPattern: $0) } ?? -1, formerVersion: present.version,
            text: next.text)
        return ServerChangePlan(present: present, next: next, command: command, healthy: healthy)
    }

    /// Rejects a new server list that assigns a replica number to another server ID while the previous holder is still
    /// listed, a member or connected. Otherwise the new server would seem to have the previous one's vote, and the
    /// reconfiguration would count as complete too early.
    private func checkServerIDs(from present: ServerList, to next: ServerList) throws(ServerChangeRefusal) {
        for id in next.ids {
            let isInUse = cluster.isMember(id.replica) || links.versions[id.replica] != nil || id.replica == cluster.own
            let holder = present[id.replica]?.member.id ?? (isInUse ? cluster.serverID(of: id.replica) : id)
            if let reason = id.collision(with: holder) {
                throw ServerChangeRefusal(.badArguments, "\(reason), or first remove and stop server \(holder)")
            }
        }
    }

    private func changeableServers() throws(ServerChangeRefusal) -> ServerList {
        guard let present = cluster.servers else {
            throw ServerChangeRefusal(
                .unimplemented, "this server is standalone; restart it once with its own server.N line and --initialize"
            )
        }
        guard !cluster.isReportedRemoved, !cluster.isRemoved || cluster.isMember(cluster.own) else {
            throw ServerChangeRefusal(
                .badArguments, "this server was removed from the cluster: make the change on a server that is a member")
        }
        // Only a leader of release 0.6 keeps a lower version active.
        guard versions.active >= CommandVersion.proposedMin else {
            throw ServerChangeRefusal(
                .unimplemented,
                "the leader has not activated command version \(CommandVersion.proposedMin); try again once a server of "
                    + "this release leads")
        }
        // The first replicated server list is built from this server's local configuration. Require that configuration
        // to match the membership, so that a mistake in it cannot change the voters.
        guard
            present.version > 0
                || cluster.voters.allSatisfy(present.voters.contains) && present.servers.count == cluster.members.count
        else {
            throw ServerChangeRefusal(
                .badArguments,
                "the cluster has members \(cluster.listed(cluster.members.map(\.identity.replica))) and voters "
                    + "\(cluster.listed(cluster.voters)), but this server's configuration disagrees; make the change "
                    + "on another server")
        }
        return present
    }

    // MARK: Relocation

    /// On a displaced leader, the change that stores the configured addresses, once a quorum has the same ones.
    func planRelocation() -> ServerChangePlan? {
        guard time.now >= relocationTick, let stored = cluster.listedServers, let configured = cluster.options?.servers
        else { return nil }
        relocationTick = time.now.adding(milliseconds: 200)
        let hash = configured.addressesHash
        guard
            cluster.voters.count(where: { stops.map[$0]?.relocation == hash }) >= cluster.newestMembership.quorumCount,
            let change = AddressComparison(configured: configured, stored: stored, own: cluster.own).relocation
        else { return nil }
        return try? plan(change)
    }

    /// With a list of old and new addresses, a clone would dial its original.
    private func refusePartialRelocation(to next: ServerList) throws(ServerChangeRefusal) {
        let comparison = AddressComparison(configured: cluster.options?.servers, stored: next, own: cluster.own)
        guard cluster.isDisplaced, !comparison.agreesOnAll(after: cluster.listedServers) else { return }
        // A new server would dial the former addresses.
        let addsServer = next.servers.contains { cluster.listedServers?[$0.member.replica] == nil }
        if !addsServer, cluster.addresses.isMoved(from: next, voters: next.voters) { return }
        throw ServerChangeRefusal(
            .badArguments,
            "this server's configuration replaces the addresses of the server list, and the change would mix the two; "
                + "remove the servers that the configuration omits, and change all other addresses at once; if the cluster "
                + "was neither cloned nor renamed, first restart the servers with their former lines")
    }

    // MARK: Nominees

    /// Lets a new server connect shortly before it is added to the server list.
    ///
    /// A TLS certificate without a server ID proves only the peer's host, so such a peer is refused until the server
    /// list contains that host. But a reconfiguration that needs the new voter for its quorum is refused until that
    /// peer has connected.
    ///
    /// To break this cycle, the hosts in the refused reconfiguration are accepted for a while. The peer can then
    /// connect, and the reconfiguration succeeds when it is repeated. This grants the client no new power, because it
    /// could have added the same server as an observer.
    ///
    /// The servers that `change` would add replace any earlier nominees. The caller must have checked the client's
    /// permission to reconfigure.
    func nominate(_ change: ServerChange) {
        guard let present = cluster.servers, let next = try? present.changed(by: change) else { return }
        nominees = (
            servers: next.servers.filter { present[$0.member.replica] == nil && !$0.member.isWildcard },
            expiry: time.now.adding(milliseconds: Self.nominationMilliseconds)
        )
    }

    func nominatedHost(of replica: ReplicaID) -> String? {
        guard time.now < nominees.expiry, cluster.servers?[replica] == nil else { return nil }
        return nominees.servers.first { $0.member.replica == replica }?.member.host
    }
}
