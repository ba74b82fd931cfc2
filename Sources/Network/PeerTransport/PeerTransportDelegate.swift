package import Consensus
package import CoreTypes
package import PeerWire
package import ReplicaEngine

/// Receives a transport's events. The delegate is the engine, and runs on the transport's event loop.
///
/// The transport never calls it from within `PeerTransport/send(_:to:)` or `PeerTransport/flush()`, or after
/// `PeerTransport/stop()`. The delegate may use the transport from any callback.
package protocol PeerTransportDelegate: AnyObject {
    /// Returns this replica's description for the next handshake. If it changes, see `PeerTransport/greetAgain()`.
    func localPeerInfo() -> PeerInfo

    /// The cluster's memberships, which the transport uses to decide which of two connections with the same server ID
    /// to keep; see `ReplicaIdentity.replacesConnection`.
    var memberships: [ScheduledMembership] { get }

    /// The ID under which a replica appears in the server log.
    func serverID(of replica: ReplicaID) -> ServerID

    /// Called when a peer has authenticated.
    ///
    /// The transport has checked that the peer's ID is valid and, if both replicas are bootstrapped, that they belong
    /// to the same cluster. Bodies sent to the peer during this call are delivered only if it is admitted.
    ///
    /// - Returns: nil to admit the peer. Otherwise the reason for closing the connection, which both servers log.
    func peerConnected(_ facts: PeerInfo) -> String?

    /// Called when an authenticated peer is refused, because another one is connected with the same server ID.
    func peerRefused(asDuplicate identity: ReplicaIdentity)

    /// Called when a connection that `peerConnected` admitted has ended. Messages that the peer has not answered may or
    /// may not have reached it.
    func peerDisconnected(_ replica: ReplicaID)

    /// Delivers one frame body. Bodies arrive in the order of transmission, without duplicates or gaps.
    ///
    /// - Parameter body: valid only during the call.
    /// - Throws: if the body is malformed. The transport then closes the connection.
    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) throws(PeerWireError)

    /// Called for each part of a large message that is received or sent, except the last. It tells the engine that the
    /// message is still in transit.
    func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID)

    /// Called after all messages from one socket read have been delivered, if there was at least one.
    func peerReadComplete()
}

extension PeerTransportDelegate {
    package func serverID(of replica: ReplicaID) -> ServerID { ServerID(replica) }

    package func peerRefused(asDuplicate identity: ReplicaIdentity) {}
}
