internal import Clustering
internal import CoreTypes
public import Logging
internal import ReplicaEngine

/// The members of a cluster, and the number of the replica that this store runs.
///
/// ```swift
/// let cluster = ClusterConfiguration(
///     replica: 1,
///     members: [
///         .init(number: 1, host: "10.0.0.1", peerPort: 2888),
///         .init(number: 2, host: "10.0.0.2", peerPort: 2888),
///         .init(number: 3, host: "10.0.0.3", peerPort: 2888),
///     ],
///     secret: .init(bytes))
/// let store = try await MetadataStore.open("data", cluster: cluster)
/// ```
///
/// Give every replica the same members. After the first start, the cluster's stored membership is authoritative, and a
/// configuration that lists different voters is rejected. Use `Cluster` to change the members. After such a change, the
/// cluster's own server list applies. The configuration then only supplies this replica's listen address and the
/// initial addresses of its peers.
public struct ClusterConfiguration: Sendable {
    /// One replica of the cluster.
    public struct Member: Hashable, Sendable {
        /// The replica's permanent server ID: 0 or more. IDs from 1 to 254 can be combined freely; for others, see
        /// `docs/reference/configuration.md`.
        public var number: Int
        /// The host name or IP address that peers connect to. The in-process transport ignores it.
        public var host: String
        /// The TCP port on which the replica listens for peers. The in-process transport ignores it.
        public var peerPort: Int
        /// Whether the replica is an observer, which replicates the tree and serves reads but does not vote.
        public var isObserver: Bool

        /// Creates a member that is reachable over the network.
        public init(number: Int, host: String, peerPort: Int, isObserver: Bool = false) {
            self.number = number
            self.host = host
            self.peerPort = peerPort
            self.isObserver = isObserver
        }
    }

    /// The shared secret with which replicas authenticate each other. The secret itself is never transmitted.
    public struct Secret: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
        let bytes: [UInt8]

        /// Creates a secret from 16 to 4096 random bytes.
        public init(_ bytes: [UInt8]) { self.bytes = bytes }

        /// A description that omits the secret, to keep it out of logs.
        public var description: String { "a secret of \(bytes.count) bytes" }
        /// A debug description that omits the secret.
        public var debugDescription: String { description }
        /// An empty mirror, so that reflection does not reveal the secret.
        public var customMirror: Mirror { Mirror(self, children: []) }
    }

    /// The transport between replicas.
    public enum Transport: Sendable {
        /// TCP. The shared secret, or `tls`, authenticates and encrypts the connections.
        case network
        /// An in-process transport for tests, which uses no sockets or ports.
        case inProcess(InProcessNetwork)
    }

    /// The stages of a rolling migration from the shared secret to TLS. Move every replica to one stage before moving
    /// any replica to the next.
    public enum TLSUse: Sendable {
        /// Accepts connections with TLS or the secret, and connects to peers with the secret.
        case accepted
        /// Accepts connections with TLS or the secret, and connects to peers with TLS.
        case preferred
        /// Uses only TLS.
        case required
    }

    /// The number of the member that this store runs.
    public var replica: Int
    /// All replicas, including this one. Writes need a majority of the voters, so an odd number of voters is best.
    public var members: [Member]
    /// The shared secret, which must be identical on all replicas. It is required unless `tls` is set or every member
    /// has a loopback address (127.0.0.1 or ::1).
    public var secret: Secret?
    /// The certificates with which replicas authenticate each other and encrypt their traffic. See
    /// `docs/operating/tls.md`.
    public var tls: TLSFiles?
    /// Whether `tls` is required, preferred or only accepted.
    public var tlsUse = TLSUse.required
    /// The transport between replicas.
    public var transport = Transport.network
    /// How long `open` waits for this replica to start serving, in milliseconds. A cluster's first start needs all
    /// voters. Later starts need a majority.
    public var openTimeoutMilliseconds = 60_000
    /// The timeout of the store's built-in session, in milliseconds. The session's ephemeral znodes are deleted this
    /// long after the process is killed or partitioned from the cluster. A value below 1,000 is raised to that.
    public var sessionTimeoutMilliseconds = 10_000
    /// The logger for peer connections and unreachable peers, or nil for no logging.
    public var logger: Logger?

    /// Creates the configuration of a cluster that communicates over the network.
    public init(replica: Int, members: [Member], secret: Secret? = nil) {
        self.replica = replica
        self.members = members
        self.secret = secret
    }

    /// Creates the configuration of an in-process cluster for tests. The replicas are numbered 1 to `count`, and all of
    /// them vote.
    public init(replica: Int, of count: Int, in network: InProcessNetwork) {
        self.replica = replica
        members = (1...min(max(count, 1), Limits.replicaNumberMax + 1)).map {
            Member(number: $0, host: "", peerPort: 0)
        }
        transport = .inProcess(network)
    }
}

/// Connects stores in one process into a cluster without sockets, for testing programs that embed a cluster.
///
/// ```swift
/// let network = InProcessNetwork()
/// async let first = MetadataStore.open("1", cluster: .init(replica: 1, of: 3, in: network))
/// async let second = MetadataStore.open("2", cluster: .init(replica: 2, of: 3, in: network))
/// async let third = MetadataStore.open("3", cluster: .init(replica: 3, of: 3, in: network))
/// ```
///
/// Messages are delivered immediately and in order. If more than 96 MiB is queued for a slow replica, its connection is
/// closed and reopened, as on a real network. This class is thread-safe.
public final class InProcessNetwork: Sendable {
    let peers = InProcessPeers()

    /// Creates a network with no replicas.
    public init() {}

    /// Partitions a replica from all other replicas.
    ///
    /// - Parameter replica: the replica's number. The replica does not have to be open yet.
    public func isolate(_ replica: Int) {
        if let id = ServerID(exactly: replica) { peers.isolate(id.replica) }
    }

    /// Reconnects an isolated replica.
    public func rejoin(_ replica: Int) {
        if let id = ServerID(exactly: replica) { peers.rejoin(id.replica) }
    }
}
