package import Consensus
package import CoreTypes
import PosixIO
package import ReplicaEngine

/// A replica's end of the network, for one that has a thread of its own: it puts what comes in into the replica's queues,
/// and numbers the connections with each peer.
package protocol PeerEndpoint: AnyObject, Sendable {
    /// Begins to connect with peers, and to fill the queues. Blocks until that is so.
    ///
    /// - Parameter cluster: that of the replica; nil while it is of none.
    func start(_ queues: PeerQueues, as identity: ReplicaIdentity, serverID: ServerID, cluster: ClusterID?) throws

    /// The replica has become a member of a cluster.
    func founded(_ cluster: ClusterID)

    /// Other replicas are to be looked for, or elsewhere.
    func follow(_ addresses: [ReplicaID: PeerAddress])

    /// Sends what is meant for connections that stand, and drops the rest. Does not block.
    func carry(_ messages: OutgoingMessages)

    /// Ends a connection, unless it is gone.
    func disconnect(_ replica: ReplicaID, connection: UInt64, reason: String)

    /// The queues have room again, after they had none for a message.
    func queuesHaveRoom()

    /// Ends all connections. Nothing comes into the queues once this has returned. Blocks; once.
    func stop()
}

/// What leaves for peers at the end of a turn.
package struct OutgoingMessages: Sendable {
    package struct Item: Sendable {
        package var replica: ReplicaID
        /// The connection that it is meant for: it must not leave on a later one, whose other side may be another
        /// incarnation.
        package var connection: UInt64
        /// Its place in `bytes`.
        package var place: Range<Int>
    }

    package private(set) var items: [Item] = []
    package private(set) var bytes: [UInt8] = []

    package init() {}

    package var isEmpty: Bool { items.isEmpty }

    mutating func append(_ body: RawSpan, to replica: ReplicaID, connection: UInt64) {
        let start = bytes.count
        body.withUnsafeBytes { bytes.append(contentsOf: $0) }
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

    /// Forgets everything, and keeps the memory that is of use again.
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

    /// True when only this machine is meant: 127.0.0.0/8, ::1 or `localhost`.
    package var isLoopback: Bool { HostAddress(host)?.isLoopback ?? (host == "localhost") }
}
