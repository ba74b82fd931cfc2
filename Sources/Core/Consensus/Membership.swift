package import CoreTypes

/// One replica of the cluster.
package struct Member: Hashable, Sendable {
    package var identity: ReplicaIdentity
    /// False for an observer: it learns and serves clients, and has no vote.
    package var isVoter: Bool

    package init(identity: ReplicaIdentity, isVoter: Bool) {
        self.identity = identity
        self.isVoter = isVoter
    }
}

/// The replicas of a cluster, which define its quorums.
///
/// Invariant: sorted by replica ID, without duplicates, with at most 64 members and at least one voter.
package struct Membership: Hashable, Sendable {
    package let members: [Member]
    /// Bit i is set when `members[i]` votes.
    package let voterMask: UInt64
    /// The size of a quorum: a majority of the voters.
    package let quorumCount: Int
    /// The duration of a read lease, or 0 if leases are disabled. It is part of the membership because the leader that
    /// proposes a slot must know it, just as it must know the voters.
    package var leaseMilliseconds: UInt16

    /// The maximum number of members, since sets of votes are 64-bit masks.
    package static let memberCountMax = 64

    /// Takes the members in any order. Returns nil if there is no voter, if a replica ID is duplicated or 0, or if
    /// there are too many members.
    package init?(_ members: [Member], leaseMilliseconds: UInt16 = 0) {
        let sorted = members.sorted { $0.identity.replica < $1.identity.replica }
        guard sorted.count <= Membership.memberCountMax, sorted.first?.identity.replica != ReplicaID.none else {
            return nil
        }
        var mask: UInt64 = 0
        for index in sorted.indices {
            if index > 0, sorted[index].identity.replica == sorted[index - 1].identity.replica { return nil }
            if sorted[index].isVoter { mask |= 1 << UInt64(index) }
        }
        guard mask != 0 else { return nil }
        self.members = sorted
        self.voterMask = mask
        self.leaseMilliseconds = leaseMilliseconds
        self.quorumCount = mask.nonzeroBitCount / 2 + 1
    }

    /// The IDs of the voters, in ascending order.
    package var voters: [ReplicaID] { members.filter(\.isVoter).map(\.identity.replica) }

    /// The index of a replica in `members`, regardless of its incarnation.
    package func index(of replica: ReplicaID) -> Int? {
        members.firstIndex { $0.identity.replica == replica }
    }

    /// The index in `members` of the voter with exactly this identity, or nil if its vote does not count.
    package func voterIndex(of identity: ReplicaIdentity) -> Int? {
        members.firstIndex { $0.isVoter && $0.identity == identity }
    }

    /// True when the set holds more than half of the voters.
    @inline(__always)
    package func isQuorum(_ set: UInt64) -> Bool { (set & voterMask).nonzeroBitCount >= quorumCount }

    /// The same membership with one replica under a new incarnation; nil when it has no such replica.
    package func readmitting(_ identity: ReplicaIdentity) -> Membership? {
        guard let index = index(of: identity.replica) else { return nil }
        var changed = members
        changed[index].identity = identity
        return Membership(changed, leaseMilliseconds: leaseMilliseconds)
    }
}

/// A membership and the slot in which it becomes active.
package struct ScheduledMembership: Hashable, Sendable {
    package var firstSlot: Slot
    package var membership: Membership

    package init(firstSlot: Slot, membership: Membership) {
        self.firstSlot = firstSlot
        self.membership = membership
    }
}
