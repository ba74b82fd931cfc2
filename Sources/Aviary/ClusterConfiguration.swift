internal import Clustering
internal import CoreTypes
public import Logging
internal import ReplicaEngine

/// The cluster that a store is a replica of: who is in it, and which one this store is.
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
/// The members are the same on each of them. What counts after the first start is what the cluster was founded with: a
/// configuration that names other voters is refused. `Cluster` changes the members; from then on the cluster's own list counts, and
/// the configuration says where this replica listens, and where to begin to look for the others.
public struct ClusterConfiguration: Sendable {
    /// One replica.
    public struct Member: Hashable, Sendable {
        /// Its server ID, which never changes: 0 or more. IDs from 1 to 254 can be combined freely; for others, see
        /// `docs/reference/configuration.md`.
        public var number: Int
        /// The name or address that the others reach it by. Not used in a process.
        public var host: String
        /// The TCP port that it listens on for the others. Not used in a process.
        public var peerPort: Int
        /// It follows and can be read, and has no vote.
        public var isObserver: Bool

        /// A replica that is reached over the network.
        public init(number: Int, host: String, peerPort: Int, isObserver: Bool = false) {
            self.number = number
            self.host = host
            self.peerPort = peerPort
            self.isObserver = isObserver
        }
    }

    /// What all replicas know and nobody else: they prove it to each other, and never send it.
    public struct Secret: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
        let bytes: [UInt8]

        /// From random bytes, 16 to 4 096 of them.
        public init(_ bytes: [UInt8]) { self.bytes = bytes }

        /// Not the secret, which must not get into logs.
        public var description: String { "a secret of \(bytes.count) bytes" }
        /// The same.
        public var debugDescription: String { description }
        /// Nothing.
        public var customMirror: Mirror { Mirror(self, children: []) }
    }

    /// How replicas reach each other.
    public enum Transport: Sendable {
        /// Over TCP. Without `tls`, a connection is authenticated at its start and not encrypted.
        case network
        /// Within this process, for tests: no sockets, and no ports.
        case inProcess(InProcessNetwork)
    }

    /// The steps by which a cluster that serves goes from its secret to TLS; every replica takes one before any takes the next.
    public enum TLSUse: Sendable {
        /// Others may connect with TLS or the secret; this one connects with the secret.
        case answered
        /// Others may connect with either; this one connects with TLS.
        case preferred
        /// Nothing but TLS.
        case required
    }

    /// The number of this store among the members.
    public var replica: Int
    /// All replicas, this one among them. Of those with a vote more than half must be up for writes, so their number is
    /// best odd.
    public var members: [Member]
    /// The same for all. Needed without `tls`, unless every member is on this machine (127.0.0.1 or ::1).
    public var secret: Secret?
    /// With these the replicas are known by their certificates, and what they send is encrypted: see `docs/operating/tls.md`.
    public var tls: TLSFiles?
    /// How far `tls` is used.
    public var tlsUse = TLSUse.required
    /// How replicas reach each other.
    public var transport = Transport.network
    /// How long opening waits, in milliseconds, until the cluster is there and this replica serves. The very first start
    /// of a cluster waits for all voters, later ones for more than half.
    public var openTimeoutMilliseconds = 60_000
    /// How long the ephemerals of the store's own session outlive a process that was killed, or that was cut off from the
    /// others, in milliseconds.
    public var sessionTimeoutMilliseconds = 10_000
    /// Is told who connects and who is missing; nil for nobody.
    public var logger: Logger?

    /// A cluster over the network.
    public init(replica: Int, members: [Member], secret: Secret? = nil) {
        self.replica = replica
        self.members = members
        self.secret = secret
    }

    /// A cluster within this process, for tests: its replicas are 1 to `count`, all with a vote.
    public init(replica: Int, of count: Int, in network: InProcessNetwork) {
        self.replica = replica
        members = (1...min(max(count, 1), Limits.replicaNumberMax + 1)).map {
            Member(number: $0, host: "", peerPort: 0)
        }
        transport = .inProcess(network)
    }
}

/// Joins stores of one process to a cluster, without sockets: for tests of programs that embed a cluster.
///
/// ```swift
/// let network = InProcessNetwork()
/// async let first = MetadataStore.open("1", cluster: .init(replica: 1, of: 3, in: network))
/// async let second = MetadataStore.open("2", cluster: .init(replica: 2, of: 3, in: network))
/// async let third = MetadataStore.open("3", cluster: .init(replica: 3, of: 3, in: network))
/// ```
///
/// Messages arrive in order and at once. What a replica is sent faster than it takes in is bounded to 96 MiB; beyond,
/// its connection is ended and made anew, as a network would do it. May be used from any thread.
public final class InProcessNetwork: Sendable {
    let peers = InProcessPeers()

    /// A network that nobody is connected to.
    public init() {}

    /// Cuts a replica off from all others, as a broken cable would.
    ///
    /// - Parameter replica: its number; it need not be there yet.
    public func isolate(_ replica: Int) {
        if let id = ServerID(exactly: replica) { peers.isolate(id.replica) }
    }

    /// Connects a replica again that was cut off.
    public func rejoin(_ replica: Int) {
        if let id = ServerID(exactly: replica) { peers.rejoin(id.replica) }
    }
}
