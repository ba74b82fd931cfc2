import ControlSocket
import Gateway
package import Logging
package import NIOCore
import NIOPosix
import PeerTransport
import PosixIO
package import ReplicaEngine

/// A handle to a listening server, for use outside its event loop.
package final class RunningServer: Sendable {
    /// The addresses that the server listens on for clients, the plain port first.
    package var addresses: [SocketAddress] { listeners.compactMap(\.localAddress) }
    private let eventLoop: any EventLoop
    private let listeners: [any Channel]
    let server: NIOLoopBound<ZooKeeperServer>
    private let opening: NIOLoopBound<ServerOpening>
    /// The control socket for `aviaryctl`; nil if it could not be created.
    private let control: ControlListener?
    /// The admin and metrics ports.
    private let pages: HTTPPorts

    /// How long outstanding requests may take to be answered when the server stops.
    private static let drainSeconds: Int64 = 10

    private init(
        listeners: [any Channel], server: NIOLoopBound<ZooKeeperServer>,
        opening: NIOLoopBound<ServerOpening>, control: ControlListener?, pages: HTTPPorts
    ) {
        self.eventLoop = server.eventLoop
        self.listeners = listeners
        self.server = server
        self.opening = opening
        self.control = control
        self.pages = pages
    }

    /// Opens the engine on the event loop that will drive it, then listens for clients.
    ///
    /// While a cluster bootstraps, the server listens first: it waits for the other voters, and an orchestrator may
    /// start those only after this one responds. Cancelling the task ends that wait.
    ///
    /// - Parameters:
    ///   - eventLoop: serves the client connections and drives the engine; nothing else should run on it.
    ///   - cluster: the replica's cluster and the state of its data directory; nil for a standalone server.
    ///   - reread: reads the configuration for `aviaryctl reload`.
    ///   - openEngine: called on the event loop, which it may block for the whole replay. It receives the closure that
    ///     the engine's threads call to wake the event loop.
    /// - Throws: the error of `openEngine`, or the failure to listen on an address.
    package static func start(
        configuration: ServerConfiguration, protection: Protection,
        cluster: (settings: ClusterSettings, state: DirectoryState)? = nil,
        on eventLoop: any EventLoop, logger: Logger, reread: LiveSettings.Source? = nil,
        openEngine:
            @escaping @Sendable (ReplicationOptions?, _ wake: @escaping @Sendable () -> Void) throws ->
            ReplicaEngine
    ) async throws -> RunningServer {
        let opening = try await eventLoop.submit {
            let opening = try ServerOpening(
                configuration: configuration, protection: protection, cluster: cluster, eventLoop: eventLoop,
                logger: logger,
                openEngine: openEngine)
            opening.reload = reread.map { SettingsReload($0, opening.peers, secret: cluster?.settings.secret) }
            opening.growthGuard = cluster.flatMap { GrowthGuard($0.settings, reread: reread) }
            return NIOLoopBound(opening, eventLoop: eventLoop)
        }.get()
        // The HTTP ports open first, so that probes are answered while the server waits for its peers.
        let pages: HTTPPorts
        do {
            _ = try await eventLoop.submit { opening.value.pollSignal.channel }.get()?.get()
            pages = try await HTTPPorts(opening, configuration, protection, logger: logger)
        } catch {
            try? await eventLoop.flatSubmit { opening.value.stop() }.get()
            throw error
        }
        var listeners: [any Channel] = []
        do {
            let opened = try await eventLoop.submit { opening.value.open() }.get()
            if try await eventLoop.submit({ opening.value.isBootstrapping }).get() {
                listeners = try await listen(opening, configuration: configuration, on: eventLoop)
            }
            let server = try await withTaskCancellationHandler {
                try await opened.get()
            } onCancel: {
                eventLoop.execute { opening.value.peers?.giveUp() }
            }
            return try await serve(
                server, opening, listeners, pages, configuration, on: eventLoop)
        } catch {
            await pages.stop()
            for listener in listeners { try? await listener.close().get() }
            try? await eventLoop.flatSubmit { opening.value.stop() }.get()
            throw error
        }
    }

    private static func serve(
        _ server: NIOLoopBound<ZooKeeperServer>, _ opening: NIOLoopBound<ServerOpening>, _ early: [any Channel],
        _ pages: HTTPPorts, _ configuration: ServerConfiguration, on eventLoop: any EventLoop
    ) async throws -> RunningServer {
        eventLoop.execute { server.value.startTicks() }
        do {
            let listeners =
                early.isEmpty ? try await listen(opening, configuration: configuration, on: eventLoop) : early
            try await eventLoop.submit {
                server.value.clientAddresses = listeners.compactMap(\.localAddress)
                server.value.audit?.note(server: "serverStart")
            }.get()
            let control = try await listenForTools(server, on: eventLoop)
            return RunningServer(
                listeners: listeners, server: server, opening: opening,
                control: control,
                pages: pages)
        } catch {
            try? await eventLoop.submit {
                server.value.gateway.stopTicks()
                opening.value.forgetServer()
                try server.value.close()
            }.get()
            throw error
        }
    }

    private static func listen(
        _ opening: NIOLoopBound<ServerOpening>, configuration: ServerConfiguration, on eventLoop: any EventLoop
    ) async throws -> [any Channel] {
        var listeners: [any Channel] = []
        for place in configuration.clientEndpoints {
            do {
                listeners.append(try await listen(opening, at: place, configuration, on: eventLoop))
            } catch {
                for listener in listeners { try? await listener.close().get() }
                throw place.isSecure
                    ? SecurePortError(
                        description: "cannot listen on \(place.address):\(place.port): \(socketErrorText(error))")
                    : error
            }
        }
        return listeners
    }

    private static func listen(
        _ opening: NIOLoopBound<ServerOpening>, at place: ServerConfiguration.ClientEndpoint,
        _ configuration: ServerConfiguration,
        on eventLoop: any EventLoop
    ) async throws -> any Channel {
        let (loops, accept) = try await eventLoop.submit {
            (opening.value.clientLoops, opening.value.acceptor(atSecurePort: place.isSecure))
        }.get()
        for line in loops?.lines ?? [] { _ = try await line.started.get() }
        let longestSession = configuration.sessionTimeoutMilliseconds.upperBound
        return try await ServerBootstrap(group: eventLoop, childGroup: loops?.group ?? eventLoop)
            .serverChannelOption(.backlog, value: Int32(clamping: max(configuration.listenBacklog, 1)))
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            // The connections accepted per iteration. Fewer would take seconds to admit a failed server's clients under load.
            .serverChannelOption(.maxMessagesPerRead, value: 32)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try LinkWatchdog.postponeKernelTimeout(of: channel, beyondMilliseconds: longestSession)
                    if let loops { try channel.pipeline.syncOperations.addHandler(loops.arrivals) }
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(logger: opening.value.logger))
                }
            }
            // Accepted sockets inherit this option.
            .serverChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // A client may half-close right after it sends a four-letter word: see `ClientChannel`.
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            // Read each socket only once per event-loop iteration. The input is then processed immediately, and no
            // second system call is wasted on finding the socket empty.
            .childChannelOption(.maxMessagesPerRead, value: 1)
            // An idle connection keeps its first receive buffer.
            .childChannelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 1_024, maximum: 65_536)
            )
            .childChannelOption(.writeBufferWaterMark, value: ClientChannel.unreadMarks)
            .childChannelInitializer(accept)
            .bind(host: HostAddress.listening(on: place.address), port: place.port).get()
    }

    /// Stops accepting connections, answers the outstanding requests, closes the connections and closes the engine. The
    /// engine writes a checkpoint and records a clean shutdown.
    ///
    /// - Throws: if the engine could not shut down cleanly. No acknowledged write is lost in that case.
    package func stop() async throws {
        for listener in listeners { try? await listener.close().get() }
        await control?.stop()
        await pages.stop()
        let timeout = eventLoop.scheduleTask(in: .seconds(RunningServer.drainSeconds)) { [server] in
            server.value.gateway.cutOffAll("the server is stopping")
        }
        try await eventLoop.flatSubmit { [server] in server.value.drain() }.get()
        timeout.cancel()
        try await eventLoop.flatSubmit { [server] in server.value.depart() }.get()
        try? await eventLoop.flatSubmit { [opening] in opening.value.stop() }.get()
        try await eventLoop.submit { [server, opening] in
            server.value.gateway.stopTicks()
            opening.value.forgetServer()
            try server.value.close()
        }.get()
    }

    /// Closes all sockets at once, and leaves the engine open for the program that embeds it.
    func detach() async throws {
        for listener in listeners { try? await listener.close().get() }
        await control?.stop()
        await pages.stop()
        try await eventLoop.flatSubmit { [server] in
            server.value.gateway.stopTicks()
            server.value.gateway.cutOffAll("the store is closing")
            return server.value.drain()
        }.get()
        try await eventLoop.submit { [server, opening] in
            opening.value.forgetServer()
            server.value.stopServing()
        }.get()
        try await eventLoop.flatSubmit { [opening] in opening.value.stop() }.get()
    }

    /// Why the server is not ready; nil if it is. Read it on the event loop.
    package var outage: String? { server.value.engine.checkHealth().notReady?.description }

    /// The facts for the startup log line.
    package func startSummary() async throws -> StartSummary {
        try await eventLoop.submit { [server] in server.value.startSummary() }.get()
    }

    /// Waits until the engine stops because of a failure, or until `endWait` is called.
    ///
    /// - Returns: why the engine stopped; nil if it is still running.
    package func waitForEnd() async throws -> String? {
        try await eventLoop.flatSubmit { [server] in server.value.end.futureResult }.get()
    }

    /// Makes `waitForEnd` return when a member of the cluster that this server used to belong to connects.
    package func endWait(onContactWith watch: FormerClusterWatch) {
        watch.contact.whenSuccess { if $0 != nil { self.endWait() } }
        eventLoop.execute { [opening] in opening.value.peers.map(watch.resume) }
    }

    /// Makes `waitForEnd` return. Any thread may call it.
    package func endWait() {
        eventLoop.execute { [server] in server.value.endWait(nil) }
    }
}

/// A failure to listen on the TLS client port.
package struct SecurePortError: Error, CustomStringConvertible {
    package let description: String
}
