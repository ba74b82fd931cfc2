package import Consensus
package import CoreTypes
import PosixIO
package import ReplicaEngine

/// The network endpoint of a replica that runs on its own thread. It puts incoming messages into the replica's queues,
/// and numbers the connections to each peer.
package protocol PeerEndpoint: AnyObject, Sendable {
    /// Starts connecting to peers and filling the queues. Blocks until the endpoint is running, or throws once `isGivenUp`.
    ///
    /// - Parameters:
    ///   - cluster: the replica's cluster ID; nil before the bootstrap.
    ///   - book: applies from the first connection on, whose greeting has its rank.
    func start(
        _ queues: PeerQueues, as identity: ReplicaIdentity, serverID: ServerID, cluster: ClusterID?,
        book: AddressBook, isGivenUp: () -> Bool) throws

    /// The replica has become a member of a cluster.
    func founded(_ cluster: ClusterID)

    /// Updates the set of peers and their addresses.
    func follow(_ addresses: AddressBook)

    /// Sends the messages whose connections are still open, and drops the rest. Does not block.
    func carry(_ messages: OutgoingMessages)

    /// Closes a connection if it is still open.
    func disconnect(_ replica: ReplicaID, connection: UInt64, reason: String)

    /// Called when the queues have space again after rejecting a message.
    func queuesHaveRoom()

    /// Closes all connections, and blocks until nothing more can enter the queues. Call it only once.
    func stop()
}

/// The messages to send to peers at the end of an event-loop iteration.
package struct OutgoingMessages: Sendable {
    package struct Item: Sendable {
        package var replica: ReplicaID
        /// The connection to send the message on. It must not be sent on a later connection, whose peer may be another
        /// incarnation.
        package var connection: UInt64
        /// The message's range in `bytes`.
        package var place: Range<Int>
    }

    package private(set) var items: [Item] = []
    package private(set) var bytes: [UInt8] = []

    package init() {}

    package var isEmpty: Bool { items.isEmpty }

    mutating func append(_ body: RawSpan, to replica: ReplicaID, connection: UInt64) {
        let start = bytes.count
        unsafe body.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
        items.append(Item(replica: replica, connection: connection, place: start..<bytes.count))
    }

    package mutating func append(_ other: OutgoingMessages) {
        let start = bytes.count
        bytes += other.bytes
        for var item in other.items {
            item.place = (item.place.lowerBound + start)..<(item.place.upperBound + start)
            items.append(item)
        }
    }

    /// Removes all messages, and keeps the buffers unless they have grown too large.
    mutating func removeAll() {
        items.removeAll(keepingCapacity: true)
        bytes.removeAll(keepingCapacity: bytes.capacity <= Limits.keptInboxByteCountMax)
    }
}

/// Where a replica listens for the others.
package struct PeerAddress: Hashable, Sendable, CustomStringConvertible {
    /// A name or an IP address.
    package var host: String
    package var port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Whether the host is a loopback address: 127.0.0.0/8, ::1 or `localhost`.
    package var isLoopback: Bool { HostAddress(host)?.isLoopback ?? (host == "localhost") }
}
