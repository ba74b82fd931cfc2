internal import DurableLog
internal import ZnodeTree

/// A replica's mode, as ZooKeeper reports it.
package enum ReplicaMode: String, Sendable {
    case standalone
    case leader
    case follower
    case observer
    /// The replica knows of no leader, and clients wait.
    case electing = "leaderelection"
}
