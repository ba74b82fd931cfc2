package import CoreTypes

/// The transport for an engine's messages to its peers: a network, or other engines in the same process.
///
/// Messages may be lost, duplicated, delayed and reordered, but never altered. The engine calls the outbox on the
/// driver's thread, and never from within a call that the outbox has made into the engine.
package protocol PeerOutbox: AnyObject {
    /// Queues a message encoded by `PeerWire`. The message is dropped if the peer is not connected.
    ///
    /// - Parameter body: copied.
    func send(_ body: RawSpan, to replica: ReplicaID)

    /// Queues a message that is not urgent. It may be delayed briefly if it is likely to share a write with another
    /// message.
    func sendUnhurried(_ body: RawSpan, to replica: ReplicaID)

    /// Queues a message for a peer whose response is not needed for a quorum. It is sent with the next other message,
    /// or after a short delay.
    func sendLater(_ body: RawSpan, to replica: ReplicaID)

    /// Sends the queued messages at the end of an event-loop iteration, with one write per peer.
    func flush()
}

extension PeerOutbox {
    package func sendUnhurried(_ body: RawSpan, to replica: ReplicaID) { send(body, to: replica) }
    package func sendLater(_ body: RawSpan, to replica: ReplicaID) { sendUnhurried(body, to: replica) }
}
