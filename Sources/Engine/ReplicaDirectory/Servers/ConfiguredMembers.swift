internal import Consensus
package import CoreTypes

/// The members listed in one replica's configuration. The cluster's actual membership may differ.
package struct ConfiguredMembers: Hashable, Sendable {
    /// In ascending order, without duplicates, and never empty.
    package let voters: [ReplicaID]
    /// In ascending order, without duplicates, and disjoint from `voters`.
    package let observers: [ReplicaID]

    /// Accepts the IDs in any order. Returns nil if there is no voter, an ID is 0 or duplicated, or there are too many
    /// members.
    package init?(voters: [ReplicaID], observers: [ReplicaID]) {
        let all = (voters + observers).sorted()
        guard !voters.isEmpty, all.count <= Membership.memberCountMax, all.first != ReplicaID.none else { return nil }
        guard zip(all, all.dropFirst()).allSatisfy({ $0 < $1 }) else { return nil }
        self.voters = voters.sorted()
        self.observers = observers.sorted()
    }

    package func contains(_ replica: ReplicaID) -> Bool { voters.contains(replica) || observers.contains(replica) }
}
