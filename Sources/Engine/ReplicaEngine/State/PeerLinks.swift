internal import Consensus
internal import CoreTypes
internal import PeerWire

/// The connections to the other replicas: which are open, which versions each peer supports, and how to send to them.
final class PeerLinks {
    /// The highest command version that a peer supports, and the ID under which it connected.
    struct Versions {
        var serverID: ServerID
        var commands: UInt16
        var rank: AddressRank?
        /// Nil until the peer has sent one on this connection.
        var profile: ServerProfile?
    }

    /// How soon a message must leave; see `PeerOutbox`.
    enum Urgency { case now, unhurried, later }

    /// Nil until the engine is connected. Messages are dropped meanwhile.
    weak var outbox: (any PeerOutbox)?
    /// One entry for each connected peer.
    private(set) var versions: [ReplicaID: Versions] = [:]
    /// The server ID with which each replica number was last connected or listed. It lets log and error messages
    /// identify servers that are no longer in the server list.
    private(set) var lastKnownIDs: [ReplicaID: ServerID] = [:]
    /// Set by a message, and by each tick for the sake of the work that the outbox does at a flush.
    @safe @exclusivity(unchecked) var isFlushDue = true
    /// A buffer in which a sender may build a payload.
    let scratch = ByteBuilder(capacity: 256)
    private let encoded = ByteBuilder()

    /// In ascending order.
    var connected: [ReplicaID] { versions.keys.sorted() }

    func isConnected(_ replica: ReplicaID) -> Bool { versions[replica] != nil }

    func peerConnected(_ replica: ReplicaID, _ versions: Versions) {
        (self.versions[replica], lastKnownIDs[replica]) = (versions, versions.serverID)
    }

    func peerDisconnected(_ replica: ReplicaID) { versions[replica] = nil }

    func note(_ profile: ServerProfile, of replica: ReplicaID) { versions[replica]?.profile = profile }

    func noteListed(_ id: ServerID) { lastKnownIDs[id.replica] = id }

    /// 0 if the peer is not connected.
    func commandVersion(of replica: ReplicaID) -> UInt16 { versions[replica]?.commands ?? 0 }

    func sendIfConnected(_ message: PeerMessage, to replica: ReplicaID) {
        if isConnected(replica) { send(message, to: replica) }
    }

    func send(_ message: PeerMessage, to replica: ReplicaID) { send(message, payload: RawSpan(), to: replica) }

    func send(_ message: PeerMessage, payload: RawSpan, to replica: ReplicaID, _ urgency: Urgency = .now) {
        guard let outbox else { return }
        isFlushDue = true
        let encoded = encoded
        encoded.removeAll()
        PeerWire.append(message, payload: payload, to: encoded)
        switch urgency {
        case .now: outbox.send(encoded.bytes, to: replica)
        case .unhurried: outbox.sendUnhurried(encoded.bytes, to: replica)
        case .later: outbox.sendLater(encoded.bytes, to: replica)
        }
    }

    func flush() { if exchange(&isFlushDue, with: false) { outbox?.flush() } }
}
