internal import Consensus
internal import CoreTypes
internal import DequeModule
internal import PeerWire
internal import ZnodeTree
internal import ZooKeeperWire

/// Reconfiguration. The replica that receives a request computes the new server list, and the tree accepts it if the
/// list that it was based on is still current. The leader then changes the membership to match (`Admission`). The
/// article *0012* has the safety argument.
extension ReplicaEngine {
    /// Whether a change passes the checks that ZooKeeper makes too: the syntax, and the number of voters.
    package func isWellFormed(_ change: ServerChange) -> Bool {
        (try? servers?.parsing(change)).map { $0.voters.count >= change.voterCountMin } ?? false
    }

    /// Validates a change, with the checks in the same order as ZooKeeper's. The tree checks the permission when it
    /// applies the change.
    package func plan(_ change: ServerChange) throws(ServerChangeRefusal) -> ServerChangePlan {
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
        try requireUpgradedServers(from: present, to: next)
        let far = next.servers.first { !$0.member.isOnLoopback && !$0.member.onlyDials }
        if options.cluster?.isOnLoopbackOnly == true, let far {
            throw ServerChangeRefusal(
                .badArguments, "\(far.name) is not on a loopback address; give the servers a secret first")
        }
        let healthy = next.servers.map(\.member.replica).filter { replica in
            // A removed server receives no slots, so it cannot catch up until it is added again. It counts as healthy
            // if it is merely connected.
            cluster.isCutOff(replica) ? health(of: replica) != .away : health(of: replica) == .current
        }
        let away = next.voters.filter { !healthy.contains($0) }
        guard change.risksOutage || away.count * 2 < next.voters.count else {
            let states = next.voterIDs.filter { away.contains($0.replica) }
                .map { "\($0) is \(health(of: $0.replica).rawValue)" }.joined(separator: ", ")
            var refusal = ServerChangeRefusal(
                .newConfigNoQuorum,
                """
                the voters \(next.voterIDs.listed) would have no healthy quorum (\(states)); start them, and let \
                them catch up
                """
            )
            let unreachableCount = away.count { health(of: $0) == .away }
            refusal.awaitsCatchUp = health(of: options.replica) == .current && unreachableCount * 2 < next.voters.count
            throw refusal
        }
        let command = SetServersBody(
            wantedVersion: change.fromVersion.map { Int64(bitPattern: $0) } ?? -1, formerVersion: present.version,
            text: next.text)
        return ServerChangePlan(present: present, next: next, command: command, healthy: healthy)
    }

    /// Rejects a server list with a TLS port or a wildcard host while a server may still run release 0.2. That release
    /// stops if the list has a TLS port, and cannot restart with a wildcard host in its `dynamicConfigFile`.
    private func requireUpgradedServers(from present: ServerList, to next: ServerList) throws(ServerChangeRefusal) {
        guard next.hasTLSPortOrWildcard else { return }
        let isFirstUse = present.version == 0 || !present.hasTLSPortOrWildcard
        let outdated = Set((present.servers + next.servers).map(\.member.replica)).sorted().filter { replica in
            // A message version below `versionWithHistoryChecks` identifies release 0.2 or earlier.
            if let versions = links.versions[replica] { return versions.messages < PeerWire.versionWithHistoryChecks }
            return isFirstUse && replica != options.replica && present[replica] != nil && next[replica] != nil
        }
        guard !outdated.isEmpty else { return }
        throw ServerChangeRefusal(
            .unimplemented,
            "a TLS port or a wildcard host in the list needs a release after 0.2 on every server: upgrade and start "
                + "server \(listed(outdated))")
    }

    private func changeableServers() throws(ServerChangeRefusal) -> ServerList {
        guard let present = servers else {
            throw ServerChangeRefusal(
                .unimplemented, "this server is standalone; restart it once with its own server.1 line and --initialize"
            )
        }
        guard !cluster.isReportedRemoved, !isRemoved || isMember(options.replica) else {
            throw ServerChangeRefusal(
                .badArguments, "this server was removed from the cluster: make the change on a server that is a member")
        }
        guard versions.next() >= CommandVersion.third else {
            let missing = members.map(\.identity.replica).filter {
                $0 != options.replica && links.commandVersion(of: $0) < CommandVersion.third
            }
            throw ServerChangeRefusal(
                .unimplemented,
                """
                all members must first run this version at the same time; start server \(listed(missing)) with \
                it, on an empty directory if necessary
                """
            )
        }
        // The first replicated server list is built from this server's local configuration. Require that configuration
        // to match the membership, so that a mistake in it cannot change the voters.
        guard
            present.version > 0 || voters.allSatisfy(present.voters.contains) && present.servers.count == members.count
        else {
            throw ServerChangeRefusal(
                .badArguments,
                "the cluster has members \(listed(members.map(\.identity.replica))) and voters \(listed(voters)), but "
                    + "this server's configuration disagrees; make the change on another server")
        }
        return present
    }

    /// Sends a change to the leader without a session. The change may be lost, so the caller may resend it. It takes
    /// effect at most once, because it carries the version of the list that it was based on.
    package func submit(_ plan: ServerChangePlan) {
        guard intake.refusal(ofByteCount: plan.command.text.count) == .accepted else { return }
        let (body, batch) = (ByteBuilder(), intake.proposals.makeBatch())
        plan.command.append(to: body)
        batch.append(
            CommandHeader(.setServers, session: .none, attachment: .none), identities: RawSpan(), body: body.bytes)
        if consensus.isLeading {
            intake.proposals.waiting.append(batch)
        } else if consensus.followedLeader != .none {
            forwarder.send(batch)
        }
    }
}
