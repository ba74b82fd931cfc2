import Consensus
import CoreTypes
import Logging
import NIOCore
import PeerWire

@testable import PeerTransport

/// A replica without an engine: a transport, and a delegate that records its callbacks.
///
/// Confined to its event loop. Tests access it through `RunningEndpoint`.
final class Endpoint: PeerTransportDelegate {
    enum Event: Equatable {
        case connected(UInt8)
        case disconnected(UInt8)
    }

    var facts: PeerInfo
    var memberships: [ScheduledMembership] = []
    var events: [Event] = []
    var received: [UInt8: [[UInt8]]] = [:]
    var seen: [PeerInfo] = []
    var readCompleteCount = 0
    /// The number of progress reports for large bodies, by direction.
    var progress: [TransferDirection: Int] = [:]
    var isInCall = false
    /// If set, every peer is refused with this reason.
    var refusal: String?
    /// Sent to every peer as soon as it is connected.
    var greetings: [[UInt8]] = []
    /// Whether to echo every received body.
    var echoes = false
    /// Set right after `init`.
    var transport: PeerTransport?

    init(facts: PeerInfo) { self.facts = facts }

    func localPeerInfo() -> PeerInfo { facts }

    func peerConnected(_ facts: PeerInfo) -> String? {
        check()
        seen.append(facts)
        if let refusal { return refusal }
        events.append(.connected(facts.identity.replica.rawValue))
        for body in greetings { send(body, to: facts.identity.replica) }
        flush()
        return nil
    }

    func peerDisconnected(_ replica: ReplicaID) {
        check()
        events.append(.disconnected(replica.rawValue))
    }

    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) throws(PeerWireError) {
        check()
        let bytes = array(body)
        if bytes == Array("malformed".utf8) { throw PeerWireError(.badPayload, offset: 0) }
        received[identity.replica.rawValue, default: []].append(bytes)
        if echoes { send(bytes, to: identity.replica) }
    }

    func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        check()
        progress[direction, default: 0] += 1
    }

    func peerReadComplete() {
        check()
        readCompleteCount += 1
        flush()
    }

    /// Checks that the transport does not call the delegate from within `send` or `flush`.
    private func check() { invariant(!isInCall, "the transport called back from within a call") }

    func send(_ body: [UInt8], to replica: ReplicaID) {
        isInCall = true
        transport?.send(body.span.bytes, to: replica)
        isInCall = false
    }

    func sendUnhurried(_ body: [UInt8], to replica: ReplicaID) {
        isInCall = true
        transport?.sendUnhurried(body.span.bytes, to: replica)
        isInCall = false
    }

    func sendLater(_ body: [UInt8], to replica: ReplicaID) {
        isInCall = true
        transport?.sendLater(body.span.bytes, to: replica)
        isInCall = false
    }

    func flush() {
        isInCall = true
        transport?.flush()
        isInCall = false
    }

    func isConnected(to replicas: UInt8...) -> Bool {
        replicas.allSatisfy { transport?.isConnected(to: number($0)) == true }
    }

    var counters: PeerTransportCounters { transport?.counters ?? PeerTransportCounters() }
}
