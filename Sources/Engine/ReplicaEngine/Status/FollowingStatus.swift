internal import Consensus
package import CoreTypes

/// What a leader knows of the others.
package struct FollowingStatus: Sendable, Equatable {
    /// Voters in all, the leader among them.
    package var voterCount = 0
    /// Voters that follow: they were heard of lately.
    package var followerCount = 0
    package var observerCount = 0
    package var leadingMilliseconds: UInt64 = 0
}

extension ReplicaEngine {
    /// Members send something several times a second.
    private static let silenceMilliseconds: UInt64 = 2_000

    /// Nil unless this replica leads others.
    package var following: FollowingStatus? {
        guard isClustered, isProposing else { return nil }
        var status = FollowingStatus(leadingMilliseconds: now.rawValue - min(leadingSince.rawValue, now.rawValue))
        for member in members {
            if member.isVoter { status.voterCount += 1 }
            guard let heard = admission.lastContacts[member.identity.replica],
                now < heard.adding(milliseconds: Self.silenceMilliseconds)
            else { continue }
            if member.isVoter { status.followerCount += 1 } else { status.observerCount += 1 }
        }
        return status
    }

    /// How long ago the others were heard of, in milliseconds; known to a leader alone.
    package var silences: [ReplicaID: UInt64] {
        guard isLeading else { return [:] }
        return admission.lastContacts.mapValues { now.rawValue - min($0.rawValue, now.rawValue) }
    }
}
