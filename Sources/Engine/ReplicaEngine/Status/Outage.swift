internal import Consensus
internal import CoreTypes

/// Why a replica is not a working member of its cluster.
extension ReplicaEngine {
    /// Diagnoses this replica; nil if it is a member, is up to date, and votes if it should.
    ///
    /// - Parameter ageMax: the age in milliseconds up to which the applied state counts as up to date.
    package func outage(ageMax: UInt64) -> HealthCondition? {
        guard isClustered else { return nil }
        if isLeftOut {
            // A voter that is being removed can still lead, and only the leader knows why the cluster waits.
            if let undecidedSlot { return undecidedSlot }
            return HealthCondition(
                .notMember, cause: "this server is not a member of the cluster",
                remedy: "add it with aviaryctl cluster add on a member, or stop it")
        }
        let isCurrent = replication.reports.freshTick != nil && unconfirmedMilliseconds ?? 0 <= ageMax
        guard isCurrent, mode != .electing else {
            return undecidedSlot ?? disputedTree ?? missingQuorum ?? missingProgress
        }
        guard !isVoting, membership.admission.isMeantToVote() else { return nil }
        return HealthCondition(
            .awaitingVote, cause: "this server does not vote yet",
            remedy:
                "restart no other server until it does; if this lasts, check that no other process uses its server ID, "
                + "or restart it with an empty data directory")
    }

    private var missingQuorum: HealthCondition? {
        let missing = voters.filter { health(of: $0) == .away || isReplaced($0) }
        let quorumCount = voters.count / 2 + 1
        // Report a missing quorum only if no leader is reachable. A lagging replica's list of voters may be outdated,
        // so those voters can be gone although the cluster has a quorum.
        guard voters.count - missing.count < quorumCount, leader == .none || health(of: leader) == .away else {
            return nil
        }
        return HealthCondition(
            .noQuorum,
            cause:
                "no quorum: \(quorumCount) of \(voters.count) voters are needed, and these are unreachable or have lost "
                + "their data: \(listed(missing))",
            remedy: "start them or restore the network; if their data is lost, see aviaryctl recover-quorum")
    }

    private var disputedTree: HealthCondition? {
        guard integrity.digests.isDisputed, !isInstalling else { return nil }
        return HealthCondition(
            .treeDisputed, cause: "this server's tree differs from another voter's, and no quorum agrees on either",
            remedy: "start the missing servers, so that a quorum can decide which tree is right")
    }

    private var undecidedSlot: HealthCondition? {
        guard let undecided = consensus.state.undecidedSlot else { return nil }
        let missing = undecided.missingVoters
        let lastResort = consensus.state.tornSlots.isEmpty ? "recover-quorum" : "cluster discard-torn-writes"
        return HealthCondition(
            .undecidedSlot,
            cause:
                "slot \(undecided.slot.rawValue) may hold an acknowledged write, and is torn or corrupt in the transaction "
                + "log of every server that has it and has answered",
            remedy: missing.isEmpty
                ? "if this lasts, stop the servers and see aviaryctl repair"
                : "start server \(listed(missing)); if its data is lost, see aviaryctl \(lastResort)")
    }

    private var missingProgress: HealthCondition {
        if isInstalling {
            return HealthCondition(
                .installingSnapshot, cause: "this server is receiving a snapshot from another one",
                remedy: "wait; snapshot_receiving_done_bytes shows the progress")
        }
        let state = consensus.state
        let away = voters.filter { health(of: $0) == .away }
        let lacksSlot =
            state.isDamaged(appliedSlot.next) || consensus.isLeading && state.chosenThrough < state.announcedThrough
        if lacksSlot, !away.isEmpty {
            return HealthCondition(
                mode == .electing ? .electing : .lagging,
                cause: "slot \(appliedSlot.next.rawValue) was committed, but this server has no intact copy of it",
                remedy: "if this lasts, start server \(listed(away)); if its data is lost, see aviaryctl recover-quorum"
            )
        }
        if mode == .electing {
            return HealthCondition(
                .electing, cause: "no leader is known",
                remedy: "if this lasts, check the network between the servers, and their logs")
        }
        return HealthCondition(
            .lagging, cause: "this server is behind the leader, or the leader has no confirmed quorum",
            remedy: "if this lasts, check this server's disk and the log of server \(serverID(of: leader))")
    }
}
