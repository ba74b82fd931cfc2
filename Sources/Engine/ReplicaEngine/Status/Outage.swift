internal import Consensus
internal import CoreTypes

/// Why a replica is not a working member of its cluster, and what an operator can do about it.
package struct Outage: Equatable, Sendable, CustomStringConvertible {
    /// The values of the metric `not_ready_reason`.
    package enum Kind: String, Sendable {
        case bootstrapping
        case notMember = "not_member"
        case noQuorum = "no_quorum"
        case installingSnapshot = "installing_snapshot"
        case undecidedSlot = "undecided_slot"
        case treeDisputed = "tree_disputed"
        case electing
        case lagging
        case awaitingVote = "awaiting_vote"
        case closingRoot = "closing_root"
    }

    package var kind: Kind
    package var description: String

    package init(_ kind: Kind, cause: String, remedy: String) {
        self.kind = kind
        description = "\(cause); \(remedy)"
    }
}

extension ReplicaEngine {
    /// Diagnoses this replica; nil if it is a member, is up to date, and votes if it should.
    ///
    /// - Parameter ageMax: the age in milliseconds up to which the applied state counts as up to date.
    package func outage(ageMax: UInt64) -> Outage? {
        guard isClustered else { return nil }
        if isLeftOut {
            return Outage(
                .notMember, cause: "this server is not a member of the cluster",
                remedy: "add it with aviaryctl cluster add on a member, or stop it")
        }
        let isCurrent = reports.freshTick != nil && unconfirmedMilliseconds ?? 0 <= ageMax
        guard isCurrent, mode != .electing else {
            return undecidedSlot ?? disputedTree ?? missingQuorum ?? missingProgress
        }
        guard !isVoting, admission.isMeantToVote() else { return nil }
        return Outage(
            .awaitingVote, cause: "this server does not vote yet",
            remedy:
                "restart no other server until it does; if this lasts, check that no other process uses its server ID, "
                + "or restart it with an empty data directory")
    }

    private var missingQuorum: Outage? {
        let missing = voters.filter { health(of: $0) == .away || isReplaced($0) }
        let quorumCount = voters.count / 2 + 1
        // Report a missing quorum only if no leader is reachable. A lagging replica's list of voters may be outdated,
        // so those voters can be gone although the cluster has a quorum.
        guard voters.count - missing.count < quorumCount, leader == .none || health(of: leader) == .away else {
            return nil
        }
        return Outage(
            .noQuorum,
            cause:
                "no quorum: \(quorumCount) of \(voters.count) voters are needed, and these are unreachable or have lost "
                + "their data: \(listed(missing))",
            remedy: "start them or restore the network; if their data is lost, see aviaryctl recover-quorum")
    }

    private var disputedTree: Outage? {
        guard digests.isDisputed, !isInstalling else { return nil }
        return Outage(
            .treeDisputed, cause: "this server's tree differs from another voter's, and no quorum agrees on either",
            remedy: "start the missing servers, so that a quorum can decide which tree is right")
    }

    private var undecidedSlot: Outage? {
        guard let undecided = consensus.state.undecidedSlot else { return nil }
        let missing = undecided.missingVoters
        let lastResort = consensus.state.tornSlots.isEmpty ? "recover-quorum" : "cluster discard-torn-writes"
        return Outage(
            .undecidedSlot,
            cause:
                "slot \(undecided.slot.rawValue) may hold an acknowledged write, and is torn or corrupt in the transaction "
                + "log of every server that has it and has answered",
            remedy: missing.isEmpty
                ? "if this lasts, stop the servers and see aviaryctl repair"
                : "start server \(listed(missing)); if its data is lost, see aviaryctl \(lastResort)")
    }

    private var missingProgress: Outage {
        if isInstalling {
            return Outage(
                .installingSnapshot, cause: "this server is receiving a snapshot from another one",
                remedy: "wait; snapshot_taking_done_bytes shows the progress")
        }
        if mode == .electing {
            return Outage(
                .electing, cause: "no leader is known",
                remedy: "if this lasts, check the network between the servers, and their logs")
        }
        return Outage(
            .lagging, cause: "this server is behind the leader, or the leader has no confirmed quorum",
            remedy: "if this lasts, check this server's disk and the log of server \(serverID(of: leader))")
    }
}
