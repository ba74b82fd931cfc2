internal import Clustering
internal import Consensus
internal import CoreTypes
internal import ReplicaEngine

/// A replica's current view of its cluster.
public struct ClusterStatus: Hashable, Sendable {
    /// The role of a replica.
    public enum Role: Hashable, Sendable {
        /// The replica orders the cluster's writes.
        case leader
        /// The replica votes, and forwards writes to the leader.
        case follower
        /// The replica follows the leader but does not vote.
        case observer
        /// The replica knows of no leader. Writes and `sync` wait.
        case electing
    }

    /// The number of this replica.
    public var replica: Int
    /// The current role of this replica.
    public var role: Role
    /// The number of the leader, or nil if no leader is known.
    public var leader: Int?
    /// The numbers of the connected peers, in ascending order.
    public var connectedReplicas: [Int]
    /// The approximate staleness of local reads, in milliseconds.
    ///
    /// A quorum regularly confirms that the leader still leads. This value is the age of the latest such confirmation
    /// that this replica has caught up with, meaning that it has applied all writes made before the confirmation. A
    /// read may miss writes made through other replicas since then. If the value exceeds a session's timeout, the
    /// cluster may have expired that session.
    public var stalenessMilliseconds: Int
}

extension ClusterStatus {
    init(_ engine: ReplicaEngine, _ member: ClusterMember) {
        let leader = engine.leader
        let role: Role =
            switch engine.mode {
            case .leader: .leader
            case .follower: .follower
            case .observer: .observer
            case .electing, .standalone: .electing
            }
        self.init(
            replica: engine.identity.serverID.rawValue, role: role,
            leader: leader == .none ? nil : engine.serverID(of: leader).rawValue,
            connectedReplicas: member.connectedReplicas.map { engine.serverID(of: $0).rawValue }.sorted(),
            stalenessMilliseconds: Int(clamping: engine.unconfirmedMilliseconds ?? 0))
    }
}
