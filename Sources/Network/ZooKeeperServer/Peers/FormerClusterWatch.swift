import Clustering
import Consensus
import CoreTypes
import Logging
package import NIOCore
import PeerTransport
import PeerWire
package import ReplicaEngine

/// Listens on the peer port of a server that starts with an empty directory and a configuration that names only itself.
///
/// The first server of a cluster that has grown may still have that configuration. With an empty disk it would serve a second,
/// empty tree, in which held locks are free. The other members keep dialling it, and that is the only evidence.
package final class FormerClusterWatch: Sendable {
    /// Members redial within two seconds.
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
            let listener = Listener(own.replica, contact: eventLoop.makePromise())
            let transport = PeerTransport(
                eventLoop: eventLoop, ownReplica: own.replica,
                listenAddress: PeerAddress(host: own.host, port: own.peerPort),
                peers: [:], secret: secret?.bytes, tls: protection.peers,
                logger: Logger(label: "former-cluster") { _ in SwiftLogNoOpLogHandler() }, delegate: listener)
            listener.transport = transport
            let watch = FormerClusterWatch(listener, on: eventLoop)
            let started = transport.start()
            started.whenFailure { _ in watch.listener.value.contact.succeed(nil) }
            return started.map { watch }
        }.get()
    }

    /// Waits as long as a member needs to redial.
    ///
    /// - Returns: why this server must not serve; nil if no member has connected.
    package func awaitContact() async -> String? {
        let result = contact.eventLoop.makePromise(of: String?.self)
        let timer = contact.eventLoop.scheduleTask(in: .milliseconds(Self.waitMilliseconds)) { result.succeed(nil) }
        contact.cascade(to: result)
        defer { timer.cancel() }
        return try? await result.futureResult.get()
    }

    /// Releases the port.
    package func stop() async {
        try? await contact.eventLoop.flatSubmit { [listener] in
            listener.value.contact.succeed(nil)
            return listener.value.transport?.stop() ?? listener.eventLoop.makeSucceededVoidFuture()
        }.get()
    }
}

/// Refuses every peer, and reports the first one that belongs to a cluster.
private final class Listener: PeerTransportDelegate {
    let contact: EventLoopPromise<String?>
    var transport: PeerTransport?
    private let replica: ReplicaID

    init(_ replica: ReplicaID, contact: EventLoopPromise<String?>) {
        self.replica = replica
        self.contact = contact
    }

    func ownFacts() -> PeerFacts {
        PeerFacts(
            cluster: nil, identity: ReplicaIdentity(replica: replica, incarnation: Formation.unknownIncarnation),
            voters: [replica], versions: .own(commands: ReplicaEngine.commandVersionMax))
    }

    func peerConnected(_ facts: PeerFacts) -> String? {
        let own = replica.rawValue
        if let cluster = facts.cluster {
            contact.succeed(
                "the configuration names only server \(own), but server \(facts.identity.replica.rawValue) knows it as a member "
                    + "of cluster \(cluster) with the voters \(facts.voters.listed), and it would serve a second tree; list all "
                    + "servers of that cluster in the configuration, and move this data directory aside")
        }
        return "the configuration of server \(own) names no other servers"
    }

    // No peer is ever welcomed.
    func peerDisconnected(_ replica: ReplicaID) {}
    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) {}
    func transferGotOn(_ direction: TransferDirection, with replica: ReplicaID) {}
    func peerReadComplete() {}
}
