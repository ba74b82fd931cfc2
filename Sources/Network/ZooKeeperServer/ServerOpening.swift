import Clustering
import Logging
import NIOCore
import ReplicaEngine
internal import TLS

/// A server that may not have its replica yet: the first start of a cluster waits for the other voters.
///
/// Thread: confined to the event loop that will drive the engine.
final class ServerOpening {
    /// The replica's part in its cluster; nil alone.
    let peers: ClusterPeers?
    let configuration: ServerConfiguration
    private let eventLoop: any EventLoop
    let logger: Logger
    private let protection: Protection
    let clientLoops: ClientLoops?
    private let waker: Waker
    private let openEngine: (ReplicationOptions?) throws -> ReplicaEngine
    private(set) var server: ZooKeeperServer?
    /// For somebody who asked over HTTP.
    var isTakingSnapshot = false
    /// Connections that came before there was a server, and are still there.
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
    }

    /// Opens the engine: at once, or when the cluster is formed.
    func open() -> EventLoopFuture<NIOLoopBound<ZooKeeperServer>> {
        let engine =
            peers?.start()
            ?? eventLoop.makeCompletedFuture { NIOLoopBound(try openEngine(nil), eventLoop: eventLoop) }
        return engine.assumeIsolated().map { self.serve($0.value) }.nonisolated()
    }

    /// The server is about to close: nobody may ask it any more.
    func forgetServer() {
        server = nil
        waker.connect(to: nil)
    }

    /// Whether there is no replica before others were heard of.
    var isForming: Bool { peers?.isForming ?? false }

    private func serve(_ engine: ReplicaEngine) -> NIOLoopBound<ZooKeeperServer> {
        let server = ZooKeeperServer(
            engine: engine, configuration: configuration, protection: protection, eventLoop: eventLoop, logger: logger)
        server.clientLoops = clientLoops
        waker.connect(to: server)
        peers?.connect { [unowned server] in server.peersSpoke() }
        self.server = server
        return NIOLoopBound(server, eventLoop: eventLoop)
    }

    /// What prepares the channels that are accepted at a port, each on its own loop.
    func acceptor(atSecurePort: Bool) -> @Sendable (any Channel) -> EventLoopFuture<Void> {
        let keys = atSecurePort || configuration.security.unifiesClientPort ? protection.clientKeys : nil
        let opening = NIOLoopBound(self, eventLoop: eventLoop)
        return { [clientLoops] channel in
            func addTLS(heard: (() -> EventLoopFuture<Void>)?) throws {
                guard let keys else { return }
                try channel.pipeline.syncOperations.acceptTLS(keys, allowsPlain: !atSecurePort, heard: heard)
            }
            if let clientLoops { return clientLoops.relay(channel, tls: addTLS) { try opening.value.accept($0) } }
            return channel.eventLoop.makeCompletedFuture {
                try addTLS(heard: nil)
                try opening.value.accept(channel)
            }
        }
    }

    /// Ends what was begun here but the server.
    func stop() -> EventLoopFuture<Void> {
        let peers = peers?.stop() ?? eventLoop.makeSucceededVoidFuture()
        return eventLoop.makeFutureWithTask { [clientLoops] in
            await clientLoops?.stop()
            try await peers.get()
        }
    }

    private func accept(_ channel: any Channel) throws {
        guard let server else {
            // Nobody looks at the files before there is a server.
            protection.clientKeys?.lookSoon(logger: logger)
            guard earlyCount < configuration.security.strangersPerAddressMax else {
                throw ChannelError.operationUnsupported
            }
            earlyCount += 1
            channel.closeFuture.assumeIsolated().whenComplete { _ in self.earlyCount -= 1 }
            return try channel.pipeline.syncOperations.addHandler(EarlyConnection(configuration))
        }
        guard server.admits(channel) else { throw ChannelError.operationUnsupported }
        try channel.pipeline.syncOperations.addHandler(
            ClientConnection(server: server, address: channel.remoteAddress, now: server.now))
    }
}
