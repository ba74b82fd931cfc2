package import Consensus
internal import CoreTypes
package import ZnodeTree

/// Derives from a tree the memberships that consensus still needs (`RecoveredState.memberships`). They are in ascending
/// order of first slot, starting with the one that is active at the next slot.
package enum MembershipSchedule {
    /// - Parameter founding: the cluster's initial membership.
    /// - Returns: nil if the tree holds memberships that this version cannot read.
    package static func memberships(of tree: borrowing ZnodeTree, founding: Membership) -> [ScheduledMembership]? {
        guard let row = tree.membership else {
            return [ScheduledMembership(firstSlot: Slot(rawValue: 1), membership: founding)]
        }
        guard let previous = MembershipCodec.decode(row.previous), let newest = MembershipCodec.decode(row.newest)
        else { return nil }
        let scheduled = ScheduledMembership(firstSlot: row.firstSlot, membership: newest)
        if row.firstSlot <= tree.appliedSlot.next { return [scheduled] }
        return [ScheduledMembership(firstSlot: row.previousFirstSlot, membership: previous), scheduled]
    }

    /// The error message for a tree whose memberships cannot be read.
    package static func unreadable(in path: String) -> String {
        "\(path): the store holds the cluster's membership in an unknown format; use the version that wrote it"
    }
}

extension DirectoryIdentity {
    /// The lowest run number of this data directory. A run number counts process starts, and is part of every
    /// attachment ID.
    ///
    /// A directory that replaces a lost one may apply its predecessor's commands while it catches up, so it must not
    /// reuse the predecessor's attachment IDs. It therefore starts at a pseudo-random number in the upper half of the
    /// range. So does a learner, which may have the ID of the standalone server that has grown into its cluster. For an
    /// initial voter the result is 0, and its run numbers start at 1.
    package var firstRunNumber: UInt64 {
        if firstMembership.voterIndex(of: own) != nil { return 0 }
        let half = RunNumber.countInAttachments / 2
        return half + (incarnation.value.high ^ incarnation.value.low) % half
    }

    /// Whether this replica is the sole voter of a membership.
    package func isOnlyVoter(of membership: Membership) -> Bool {
        membership.quorumCount == 1 && membership.voterIndex(of: own) != nil
    }

    /// The initial membership: the one in the bootstrap record, or only this replica if it is standalone.
    package var firstMembership: Membership {
        if let initialMembers { return initialMembers }
        guard let membership = Membership([Member(identity: own, isVoter: true)]) else {
            invariantBroken("replica \(replica.rawValue) cannot be a member", #fileID, #line)
        }
        return membership
    }
}
