internal import PeerWire

/// A replica's health, as far as another replica knows.
package enum ReplicaHealth: String, Sendable {
    /// Up to date with a leader.
    case current
    /// Catching up, without a known leader, or with a disk that has stopped syncing.
    case behind
    /// Disconnected or unresponsive.
    case away
}
