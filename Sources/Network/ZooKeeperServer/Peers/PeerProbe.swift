import Clustering
import Consensus
import CoreTypes
package import Logging
package import NIOCore
import PeerTransport
import PeerWire
import ReplicaEngine

/// Authenticates with the probes of all other configured servers, without a replica. That proves the host names, routes,
/// secrets and certificates of a cluster that has not started yet.
///
/// Thread: confined to its event loop.
package final class PeerProbe {
    /// Logged when every peer has connected.
    package static let successMessage = "all peer links work"

    private let delegate: Delegate
    private let transport: PeerTransport

    /// - Parameter portOffset: added to every peer port, because another program may need that port.
    package static func start(
        _ settings: ClusterSettings, protection: Protection, portOffset: Int, on eventLoop: any EventLoop,
        logger: Logger
    ) async throws -> NIOLoopBound<PeerProbe> {
        try await eventLoop.flatSubmit {
            let probe = PeerProbe(settings, protection, portOffset: portOffset, on: eventLoop, logger: logger)
            let bound = NIOLoopBound(probe, eventLoop: eventLoop)
            return probe.transport.start().map { bound }
        }.get()
    }

    private init(
        _ settings: ClusterSettings, _ protection: Protection, portOffset: Int, on eventLoop: any EventLoop,
        logger: Logger
    ) {
        var peers: [ReplicaID: PeerAddress] = [:]
        for member in settings.addressedMembers {
            peers[member.replica] = PeerAddress(host: member.host, port: (member.peerPort &+ portOffset) & 0xFFFF)
        }
        let own = peers.removeValue(forKey: settings.ownReplica) ?? PeerAddress(host: "127.0.0.1", port: 0)
        delegate = Delegate(settings, logger: logger)
        transport = PeerTransport(
            eventLoop: eventLoop, ownReplica: settings.ownReplica, listenAddress: own, peers: peers,
            secret: settings.secret?.bytes, tls: protection.peers, logger: logger, delegate: delegate)
        if let secret = settings.secret { transport.setSecrets(secret.bytes, accepted: secret.acceptedBytes) }
    }
}

private final class Delegate: PeerTransportDelegate {
    let memberships: [ScheduledMembership] = []
    private let own: PeerInfo
    private let logger: Logger
    private var missing: Set<ReplicaID>

    /// No real cluster has this ID, so its members refuse a probe.
    private static let cluster = Identifier128(high: 0, low: 1)

    init(_ settings: ClusterSettings, logger: Logger) {
        self.logger = logger
        missing = Set(settings.members.map(\.replica)).subtracting([settings.ownReplica])
        own = PeerInfo(
            cluster: Self.cluster,
            identity: ReplicaIdentity(replica: settings.ownReplica, incarnation: ClusterBootstrap.unknownIncarnation),
            serverID: settings.ownID, voters: settings.members.filter { !$0.isObserver }.map(\.replica),
            versions: .own(commands: ReplicaEngine.commandVersionMax))
    }

    func localPeerInfo() -> PeerInfo { own }

    func peerConnected(_ facts: PeerInfo) -> String? {
        guard facts.cluster == own.cluster else { return "a server is already running at this address" }
        guard facts.voters == own.voters else { return "the two configurations list different voters" }
        missing.remove(facts.identity.replica)
        if missing.isEmpty { logger.notice("\(PeerProbe.successMessage)") }
        return nil
    }

    // Probes exchange no messages.
    func peerDisconnected(_ replica: ReplicaID) {}
    func peerReceived(_ body: RawSpan, from identity: ReplicaIdentity) {}
    func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {}
    func peerReadComplete() {}
}
