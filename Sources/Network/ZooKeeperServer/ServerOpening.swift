import Clustering
import CoreTypes
import Gateway
import Logging
import NIOCore
import ReplicaEngine
internal import TLS

/// A server that is starting and may have no replica yet, because a bootstrapping cluster waits for all voters.
///
/// Thread: confined to the event loop that will drive the engine.
final class ServerOpening {
    /// The connections to the other servers; nil for a standalone server.
    let peers: ClusterPeers?
    let configuration: ServerConfiguration
    private let eventLoop: any EventLoop
    let logger: Logger
    private let protection: Protection
    let clientLoops: ClientLoops?
    private let waker: Waker
    let pollSignal: PollSignal
    private let openEngine: (ReplicationOptions?) throws -> ReplicaEngine
    private(set) var server: ZooKeeperServer?
    var reload: SettingsReload?
    var growthGuard: GrowthGuard?
    let snapshots = HTTPSnapshots()
    /// The number of open connections that were accepted before `server` existed.
    private var earlyCount = 0

    init(
        configuration: ServerConfiguration, protection: Protection,
        cluster: (settings: ClusterSettings, state: DirectoryState)?,
        eventLoop: any EventLoop, logger: Logger,
        openEngine: @escaping (ReplicationOptions?, _ wake: @escaping @Sendable () -> Void) throws -> ReplicaEngine
    ) throws {
        let waker = Waker(eventLoop: eventLoop)
        let open: (ReplicationOptions?) throws -> ReplicaEngine = { try openEngine($0) { waker.wake() } }
        self.configuration = configuration
        self.eventLoop = eventLoop
        self.logger = logger
        self.waker = waker
        self.protection = protection
        self.openEngine = open
        peers = try cluster.map { settings, state in
            try ClusterPeers(
                settings: settings, tls: protection.peers, isReconfigurable: configuration.isReconfigurable,
                state: state,
                eventLoop: eventLoop, logger: logger, openEngine: open)
        }
        clientLoops = try ClientLoops(count: configuration.clientLoopCount, engine: eventLoop)
        pollSignal = try PollSignal(on: eventLoop)
    }

    /// Opens the engine. In a new cluster this completes only after the bootstrap.
    func open() -> EventLoopFuture<NIOLoopBound<ZooKeeperServer>> {
        let engine =
            peers?.start()
            ?? eventLoop.makeCompletedFuture { NIOLoopBound(try openEngine(nil), eventLoop: eventLoop) }
        return engine.assumeIsolated().map { self.serve($0.value) }.nonisolated()
    }

    /// Drops the references to the server before it closes, so that no further call reaches it.
    func forgetServer() {
        server = nil
        waker.connect(to: nil)
        pollSignal.close()
    }

    /// Whether the replica cannot open until the other servers have been contacted.
    var isBootstrapping: Bool { peers?.isBootstrapping ?? false }

    /// The servers that a bootstrap is waiting for, and the remedy; nil at any other time.
    var bootstrapOutage: HealthCondition? {
        guard server == nil, isBootstrapping, let missing = peers?.missingVoters else { return nil }
        let cause = "waiting for the other servers to bootstrap the cluster"
        if missing.isEmpty, peers?.isJoining == true {
            return HealthCondition(
                .bootstrapping,
                cause:
                    "\(cause): no configured server has a cluster, and --join or db.autocreate=false forbids a new one",
                remedy:
                    "mount the data volumes, or restore a backup if all data is lost; for a new cluster, restart one "
                    + "voter with --initialize")
        }
        return HealthCondition(
            .bootstrapping, cause: cause,
            remedy: "start " + (missing.isEmpty ? "all configured servers" : "server \(missing.listed)")
                + ", or check the network and the server logs")
    }

    private func serve(_ engine: ReplicaEngine) -> NIOLoopBound<ZooKeeperServer> {
        let server = ZooKeeperServer(
            engine: engine, configuration: configuration, protection: protection, eventLoop: eventLoop,
            clientLoops: clientLoops, pollSignal: pollSignal, logger: logger)
        server.reload = reload
        server.growthGuard = growthGuard
        server.peers = peers
        waker.connect(to: server.gateway)
        peers?.connect { [unowned server] in server.peerInput($0) }
        self.server = server
        return NIOLoopBound(server, eventLoop: eventLoop)
    }

    /// Returns the initializer for channels accepted on a client port. It runs on each channel's own event loop.
    func acceptor(atSecurePort: Bool) -> @Sendable (any Channel) -> EventLoopFuture<Void> {
        let keys = atSecurePort || configuration.security.unifiesClientPort ? protection.clientKeys : nil
        let opening = NIOLoopBound(self, eventLoop: eventLoop)
        return { [clientLoops, pacer = protection.handshakes] channel in
            // `heard` completes once the engine's event loop has admitted a connection of a client loop.
            func addTLS(heard: (() -> EventLoopFuture<Void>)?) throws {
                guard let keys else { return }
                try channel.pipeline.syncOperations.acceptTLS(keys, allowsPlain: !atSecurePort, separatesMessages: true)
                {
                    guard let heard else { return pacer.delay(channel) }
                    return heard().flatMap { pacer.delay(channel) ?? channel.eventLoop.makeSucceededVoidFuture() }
                }
            }
            if let clientLoops { return clientLoops.relay(channel, tls: addTLS) { try opening.value.accept($0) } }
            return channel.eventLoop.makeCompletedFuture {
                try addTLS(heard: nil)
                try opening.value.accept(channel)
            }
        }
    }

    /// Stops the peer connections and the client loops, but not the server.
    func stop() -> EventLoopFuture<Void> {
        pollSignal.close()
        let peers = peers?.stop() ?? eventLoop.makeSucceededVoidFuture()
        return eventLoop.makeFutureWithTask { [clientLoops] in
            await clientLoops?.stop()
            try await peers.get()
        }
    }

    private func accept(_ channel: any Channel) throws {
        guard let server else {
            // Before the server exists, nothing else checks the TLS files for changes.
            protection.clientKeys?.scheduleReload(logger: logger)
            guard earlyCount < configuration.security.unauthenticatedPerAddressMax else {
                throw ChannelError.operationUnsupported
            }
            earlyCount += 1
            channel.closeFuture.assumeIsolated().whenComplete { _ in self.earlyCount -= 1 }
            return try channel.pipeline.syncOperations.addHandler(EarlyConnection(self))
        }
        guard server.admits(channel) else { throw ChannelError.operationUnsupported }
        try channel.pipeline.syncOperations.addHandler(ClientChannel(server: server, address: channel.remoteAddress))
    }
}
