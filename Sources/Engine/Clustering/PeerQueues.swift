package import Consensus
package import CoreTypes
import PeerWire
package import ReplicaEngine
import Synchronization

/// The message queues between an embedded replica, which runs on its own thread, and its network endpoint. Incoming
/// messages wait here for the replica's thread. Outgoing messages are sent at the end of each iteration of that thread.
///
/// The messages of one connection arrive in order. A connection that overflows the inbox is closed and later reopened.
///
/// Threading: the endpoint may call from any thread. All other methods are for the thread that drives the member.
package final class PeerQueues: PeerNetwork, @unchecked Sendable {
    // Sendable because the inbox has its own lock, and only the member's thread accesses the other mutable state.
    private let inbox = Mutex(IncomingMessages())
    private let sharedMemberships = Mutex<[ScheduledMembership]>([])
    private let endpoint: any PeerEndpoint
    private let wake: @Sendable () -> Void
    private var taken = IncomingMessages()
    private var outgoing = OutgoingMessages()
    /// Indexed by replica number: the number of the peer's connection that was last reported to the `ClusterMember`; 0
    /// if there is none.
    private var connections = [UInt64](repeating: 0, count: 256)
    private var cluster: ClusterID?

    /// - Parameter wake: called when the replica's thread should call `deliver`; must not block.
    package init(_ endpoint: any PeerEndpoint, wake: @escaping @Sendable () -> Void) {
        self.endpoint = endpoint
        self.wake = wake
    }

    // MARK: The replica's thread

    /// Starts the endpoint for a prepared member. Blocks until peers can reach this replica.
    package func start(for member: ClusterMember, isGivenUp: () -> Bool = { false }) throws {
        cluster = member.cluster
        shareMemberships(of: member)
        try endpoint.start(
            self, as: member.identity, serverID: member.serverID, cluster: cluster, book: member.addresses,
            isGivenUp: isGivenUp)
    }

    /// Passes the queued incoming messages and connection events to the member.
    package func deliver(to member: ClusterMember) {
        var messages = IncomingMessages()
        swap(&messages, &taken)
        inbox.withLock { swap(&$0, &messages) }
        for item in messages.items {
            switch item {
            case .connected(let peer, let id, let connection, let version, let rank):
                connections[Int(peer.replica.rawValue)] = connection
                if let refusal = member.peerConnected(
                    peer, serverID: id, commandVersion: version, rank: rank)
                {
                    disconnect(peer.replica, reason: refusal)
                    connections[Int(peer.replica.rawValue)] = 0
                }
            case .disconnected(let replica):
                connections[Int(replica.rawValue)] = 0
                member.peerDisconnected(replica)
            case .refused(let peer): member.peerRefused(asDuplicate: peer)
            case .received(let peer, let place):
                // A refused peer may have sent something before its connection ended.
                guard connections[Int(peer.replica.rawValue)] > 0 else { continue }
                unsafe receive(messages.bytes.span.bytes.extracting(place), from: peer, member)
            case .transferProgressed(let direction, let replica):
                member.transferProgressed(direction, with: replica)
            }
        }
        member.followServers()
        shareMemberships(of: member)
        let wasOverfull = messages.isOverfull
        messages.removeAll()
        swap(&messages, &taken)
        if wasOverfull { endpoint.queuesHaveRoom() }
        if cluster == nil, let founded = member.cluster {
            cluster = founded
            endpoint.founded(founded)
        }
    }

    private func shareMemberships(of member: ClusterMember) {
        let memberships = member.memberships
        sharedMemberships.withLock { $0 = memberships }
    }

    private func receive(_ body: RawSpan, from peer: ReplicaIdentity, _ member: ClusterMember) {
        do throws(PeerWireError) {
            try member.peerReceived(body, from: peer)
        } catch {
            disconnect(peer.replica, reason: "\(error)")
        }
    }

    package func send(_ body: RawSpan, to replica: ReplicaID) {
        let connection = connections[Int(replica.rawValue)]
        guard connection > 0 else { return }
        outgoing.append(body, to: replica, connection: connection)
    }

    package func flush() {
        guard !outgoing.isEmpty else { return }
        endpoint.carry(outgoing)
        outgoing.removeAll()
    }

    package func disconnect(_ replica: ReplicaID, reason: String) {
        let connection = connections[Int(replica.rawValue)]
        if connection > 0 { endpoint.disconnect(replica, connection: connection, reason: reason) }
    }

    package func follow(_ addresses: AddressBook) { endpoint.follow(addresses) }

    /// Closes all connections, and blocks until they are closed.
    package func stop() { endpoint.stop() }

    // MARK: The endpoint

    /// A thread-safe copy of `ClusterMember.memberships`, as of the last call of `deliver`.
    package var memberships: [ScheduledMembership] { sharedMemberships.withLock { $0 } }

    /// - Parameter version: the highest command version that the peer supports.
    package func connected(
        _ peer: ReplicaIdentity, serverID: ServerID, connection: UInt64,
        commandVersion version: UInt16 = ReplicaEngine.commandVersionMax,
        rank: AddressRank? = nil
    ) {
        inbox.withLock {
            $0.append(
                .connected(
                    peer, serverID, connection: connection, commandVersion: version, rank: rank))
        }
    }

    package func disconnected(_ replica: ReplicaID) { inbox.withLock { $0.append(.disconnected(replica)) } }

    package func refused(asDuplicate peer: ReplicaIdentity) { inbox.withLock { $0.append(.refused(peer)) } }

    /// Queues an incoming message.
    ///
    /// - Returns: false if the inbox is full. The endpoint must then close the connection, and `queuesHaveRoom` is
    ///   called later.
    package func received(_ body: RawSpan, from peer: ReplicaIdentity) -> Bool {
        inbox.withLock { messages in
            guard messages.bytes.count < Limits.peerInboxByteCountMax else {
                messages.isOverfull = true
                return false
            }
            messages.append(body, from: peer)
            return true
        }
    }

    /// Part of a large message was sent to or received from a peer.
    package func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        inbox.withLock { $0.note(direction, with: replica) }
    }

    /// Wakes the replica's thread so that it calls `deliver`.
    package func announce() { wake() }
}

/// The messages and connection events that wait for the replica's thread, in order of arrival.
struct IncomingMessages: Sendable {
    enum Item: Sendable {
        /// A peer has connected. The connection number is at least 1, and higher than that of any earlier connection to
        /// the peer.
        case connected(
            ReplicaIdentity, ServerID, connection: UInt64, commandVersion: UInt16, rank: AddressRank?)
        case disconnected(ReplicaID)
        /// A peer was refused, because another one is connected with the same server ID.
        case refused(ReplicaIdentity)
        /// A message, given as its range in `bytes`.
        case received(ReplicaIdentity, Range<Int>)
        /// Part of a large message was sent or received.
        case transferProgressed(TransferDirection, with: ReplicaID)
    }

    private(set) var items: [Item] = []
    private(set) var bytes: [UInt8] = []
    /// A message was dropped because the inbox was full.
    var isOverfull = false

    mutating func append(_ item: Item) { items.append(item) }

    /// Records progress of a large message. Consecutive identical reports are merged.
    mutating func note(_ direction: TransferDirection, with replica: ReplicaID) {
        if case .transferProgressed(direction, with: replica)? = items.last { return }
        items.append(.transferProgressed(direction, with: replica))
    }

    mutating func append(_ body: RawSpan, from peer: ReplicaIdentity) {
        let start = bytes.count
        unsafe body.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
        items.append(.received(peer, start..<bytes.count))
    }

    /// Removes all items, and keeps the buffers unless they have grown too large.
    mutating func removeAll() {
        items.removeAll(keepingCapacity: true)
        bytes.removeAll(keepingCapacity: bytes.capacity <= Limits.keptInboxByteCountMax)
        isOverfull = false
    }
}
