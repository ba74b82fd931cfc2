internal import Consensus
internal import CoreTypes

/// A leader's view of its followers.
package struct FollowingStatus: Sendable, Equatable {
    /// The total number of voters, including the leader.
    package var voterCount = 0
    /// The number of other voters with recent contact.
    package var followerCount = 0
    package var observerCount = 0
    package var leadingMilliseconds: UInt64 = 0
}

extension ReplicaEngine {
    /// A member without contact for this long is not counted. Members send messages several times a second.
    private static let silenceMilliseconds: UInt64 = 2_000

    /// The members whose transaction logs have stopped syncing.
    package var stalledServers: [ServerID] {
        members.map(\.identity.replica).filter(replication.reports.isLogStalled).map(serverID)
    }

    /// Whether the voters that are reachable and still sync are too few because of such a member.
    package var isQuorumStalled: Bool {
        let working = voters.count {
            !replication.reports.isLogStalled(of: $0) && replication.reports.health(of: $0) != .away
        }
        return working * 2 <= voters.count && voters.contains(where: replication.reports.isLogStalled)
    }

    /// Nil unless this replica is the leader of a cluster.
    package var following: FollowingStatus? {
        guard isClustered, consensus.isProposing else { return nil }
        var status = FollowingStatus(
            leadingMilliseconds: time.now.rawValue - min(consensus.leadingSince.rawValue, time.now.rawValue))
        for member in members {
            if member.isVoter { status.voterCount += 1 }
            guard let heard = membership.admission.lastContacts[Int(member.identity.replica.rawValue)],
                time.now < heard.adding(milliseconds: Self.silenceMilliseconds),
                !replication.reports.isLogStalled(of: member.identity.replica)
            else { continue }
            if member.isVoter { status.followerCount += 1 } else { status.observerCount += 1 }
        }
        return status
    }
}
