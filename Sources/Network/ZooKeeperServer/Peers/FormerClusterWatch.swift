import Clustering
import Consensus
import CoreTypes
import Logging
package import NIOCore
import PeerTransport
import PeerWire
package import ReplicaEngine

/// Listens on the peer port of a server that starts with an empty data directory and a configuration that lists only
/// itself, to detect that it used to be a member of a cluster.
///
/// A server that started alone and grew into a cluster may still have its original configuration. After losing its disk
/// it would serve a second, empty tree, in which locks that clients hold in the real tree appear free. The only
/// evidence of the cluster is that the other members keep connecting to this server's peer port.
package final class FormerClusterWatch: Sendable {
    /// How long to wait for a member of a former cluster to connect. Members retry their connections within two
    /// seconds.
    private static let waitMilliseconds: Int64 = 3_000

    private let listener: NIOLoopBound<Listener>
    /// Succeeds with the reason why this server must not serve, or with nil when the watch is stopped.
    package let contact: EventLoopFuture<String?>

    private init(_ listener: Listener, on eventLoop: any EventLoop) {
        self.listener = NIOLoopBound(listener, eventLoop: eventLoop)
        contact = listener.contact.futureResult
    }

    /// - Throws: if the port cannot be used, or if no peer could authenticate with this configuration.
    package static func start(
        _ own: ConfiguredServer, secret: PeerSecret?, protection: Protection, on eventLoop: any EventLoop
    ) async throws -> FormerClusterWatch {
        try await eventLoop.flatSubmit {
            let listener = Listener(own.id, contact: eventLoop.makePromise())
            let transport = PeerTransport(
                eventLoop: eventLoop, ownReplica: own.replica,
                listenAddress: PeerAddress(host: own.host, port: own.peerPort),
                peers: [:], secret: secret?.bytes, tls: protection.peers,
                logger: Logger(label: "former-cluster") { _ in SwiftLogNoOpLogHandler() }, delegate: listener)
            listener.transport = transport
            if let secret { transport.setSecrets(secret.bytes, accepted: secret.acceptedBytes) }
            let watch = FormerClusterWatch(listener, on: eventLoop)
            let started = transport.start()
            started.whenFailure { _ in watch.listener.value.contact.succeed(nil) }
            return started.map { watch }
        }.get()
    }

    /// Waits long enough for a member of a former cluster to retry its connection to this server.
    ///
    /// - Returns: why this server must not serve; nil if no member has connected.
    package func awaitContact() async -> String? {
        let result = contact.eventLoop.makePromise(of: String?.self)
        let timer = contact.eventLoop.scheduleTask(in: .milliseconds(Self.waitMilliseconds)) { result.succeed(nil) }
        contact.cascade(to: result)
        defer { timer.cancel() }
        return try? await result.futureResult.get()
    }

    /// Releases the peer port, which a cluster of one needs for itself.
    package func releasePort() async {
        try? await contact.eventLoop.flatSubmit { [listener] in
            listener.value.transport?.stop() ?? listener.eventLoop.makeSucceededVoidFuture()
        }.get()
    }

    /// Continues to watch for members of a former cluster after this server has opened the peer port itself, as a
    /// cluster of one. Must be called on the event loop.
    func resume(on peers: ClusterPeers) { peers.reportOtherClusters(to: listener.value.note) }

    /// Ends the watch and releases the port.
    package func stop() async {
        await releasePort()
        try? await contact.eventLoop.submit { [listener] in listener.value.contact.succeed(nil) }.get()
    }
}

/// Refuses every peer, and reports the first one that belongs to a cluster.
private final class Listener: PeerTransportDelegate {
    let contact: EventLoopPromise<String?>
    var transport: PeerTransport?
    private let id: ServerID
    private var replica: ReplicaID { id.replica }

    init(_ id: ServerID, contact: EventLoopPromise<String?>) {
        self.id = id
        self.contact = contact
    }

    func localPeerInfo() -> PeerInfo {
        PeerInfo(
            cluster: nil, identity: ReplicaIdentity(replica: replica, incarnation: ClusterBootstrap.unknownIncarnation),
            serverID: id, voters: [replica], versions: .own(commands: ReplicaEngine.commandVersionMax))
    }

    let memberships: [ScheduledMembership] = []

    func peerConnected(_ facts: PeerInfo) -> String? {
        note(facts)
        return "the configuration of server \(id) names no other servers"
    }

    /// - Parameter facts: the greeting of an authenticated peer that dialled this server.
    func note(_ facts: PeerInfo) {
        guard let cluster = facts.cluster else { return }
        let voters = ServerIDTable([facts.serverID, id]).listed(facts.voters)
        contact.succeed(
            """
            this server must stop, or it would serve a second tree: the configuration lists only server \(id), but server \
            \(facts.serverID) knows it as a member of cluster \(cluster) with the voters \(voters); list all servers of \
            that cluster in the configuration, and move this data directory aside
            """)
    }

    // No peer is ever accepted.
    func peerDisconnected(_ replica: ReplicaID) {}
    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) {}
    func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {}
    func peerReadComplete() {}
}
