package import Consensus

extension ReplicaIdentity {
    /// Whether a new connection from this data directory replaces an established one with the same server ID.
    ///
    /// A newer connection from the same data directory replaces the older one, which may have broken unnoticed; the transport
    /// has already refused a copy. A directory that has a vote replaces one that has none, so a duplicate process cannot shut a voter out by
    /// connecting first.
    ///
    /// Any other connection must wait until the established one ends, which the kernel detects within seconds.
    /// Otherwise two processes with the same server ID would keep disconnecting each other, and the leader would
    /// reassign the healthy voter's vote to the duplicate.
    ///
    /// - Parameter memberships: see `ClusterMember.memberships`.
    package func replacesConnection(of established: ReplicaIdentity, in memberships: [ScheduledMembership]) -> Bool {
        func votes(_ identity: ReplicaIdentity) -> Bool {
            memberships.contains { $0.membership.voterIndex(of: identity) != nil }
        }
        return self == established || votes(self) && !votes(established)
    }
}
