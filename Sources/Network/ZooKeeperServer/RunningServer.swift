import ControlSocket
package import Logging
package import NIOCore
import NIOPosix
import PeerTransport
package import ReplicaEngine

/// A server that listens, as everybody but its event loop sees it.
package final class RunningServer: Sendable {
    /// Where it listens: the plain port first.
    package var addresses: [SocketAddress] { listeners.compactMap(\.localAddress) }
    private let eventLoop: any EventLoop
    private let listeners: [any Channel]
    private let server: NIOLoopBound<ZooKeeperServer>
    private let ticker: RepeatedTask
    private let opening: NIOLoopBound<ServerOpening>
    /// Where tools on this machine ask; nil if there can be no socket.
    private let control: ControlListener?
    /// Where probes, monitoring and browsers ask.
    private let pages: HTTPPorts

    /// How often time is told to engine and connections.
    private static let tickMilliseconds: Int64 = 100
    /// The same for one of several replicas, which looks for a new leader within this.
    private static let clusterTickMilliseconds: Int64 = 10
    /// How long outstanding requests may take to be answered when the server stops.
    private static let drainSeconds: Int64 = 10

    private init(
        listeners: [any Channel], server: NIOLoopBound<ZooKeeperServer>, ticker: RepeatedTask,
        opening: NIOLoopBound<ServerOpening>, control: ControlListener?, pages: HTTPPorts
    ) {
        self.eventLoop = server.eventLoop
        self.listeners = listeners
        self.server = server
        self.ticker = ticker
        self.opening = opening
        self.control = control
        self.pages = pages
    }

    /// Opens the engine on the loop that will drive it, then listens. A first start of a cluster listens before: it waits
    /// for the other voters, and whoever starts them may wait for this one to answer. Cancelling ends that wait.
    ///
    /// - Parameters:
    ///   - eventLoop: carries the clients' connections and drives the engine; nothing else should run on it.
    ///   - cluster: the cluster that the replica is a member of, and its data directory; nil alone.
    ///   - openEngine: called on the loop, which it may hold up for as long as the replay takes. It is given what the
    ///     engine's threads call to wake the loop.
    /// - Throws: what `openEngine` throws, or why the address cannot be listened on.
    package static func start(
        configuration: ServerConfiguration, protection: Protection,
        cluster: (settings: ClusterSettings, state: DirectoryState)? = nil,
        on eventLoop: any EventLoop, logger: Logger,
        openEngine:
            @escaping @Sendable (ReplicationOptions?, _ wake: @escaping @Sendable () -> Void) throws ->
            ReplicaEngine
    ) async throws -> RunningServer {
        let opening = try await eventLoop.submit {
            let opening = try ServerOpening(
                configuration: configuration, protection: protection, cluster: cluster, eventLoop: eventLoop,
                logger: logger,
                openEngine: openEngine)
            return NIOLoopBound(opening, eventLoop: eventLoop)
        }.get()
        // First of all: a probe may ask while the other servers are waited for.
        let pages = try await HTTPPorts(opening, configuration, protection, logger: logger)
        var listeners: [any Channel] = []
        do {
            let opened = try await eventLoop.submit { opening.value.open() }.get()
            if try await eventLoop.submit({ opening.value.isForming }).get() {
                listeners = try await listen(opening, configuration: configuration, on: eventLoop)
            }
            let server = try await withTaskCancellationHandler {
                try await opened.get()
            } onCancel: {
                eventLoop.execute { opening.value.peers?.giveUp() }
            }
            return try await serve(
                server, opening, listeners, pages, configuration, isClustered: cluster != nil, on: eventLoop)
        } catch {
            await pages.stop()
            for listener in listeners { try? await listener.close().get() }
            try? await eventLoop.flatSubmit { opening.value.stop() }.get()
            throw error
        }
    }

    private static func serve(
        _ server: NIOLoopBound<ZooKeeperServer>, _ opening: NIOLoopBound<ServerOpening>, _ early: [any Channel],
        _ pages: HTTPPorts, _ configuration: ServerConfiguration, isClustered: Bool, on eventLoop: any EventLoop
    ) async throws -> RunningServer {
        let period = TimeAmount.milliseconds(isClustered ? clusterTickMilliseconds : tickMilliseconds)
        let ticker = eventLoop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in server.value.tick() }
        do {
            let listeners =
                early.isEmpty ? try await listen(opening, configuration: configuration, on: eventLoop) : early
            try await eventLoop.submit { server.value.audit?.note(server: "serverStart") }.get()
            let control = try await listenForTools(server, on: eventLoop)
            return RunningServer(
                listeners: listeners, server: server, ticker: ticker, opening: opening,
                control: control,
                pages: pages)
        } catch {
            ticker.cancel()
            try? await eventLoop.submit {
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
        for place in configuration.clientPlaces {
            do {
                listeners.append(try await listen(opening, at: place, configuration, on: eventLoop))
            } catch {
                for listener in listeners { try? await listener.close().get() }
                throw place.isSecure
                    ? SecurePortError(description: "\(place.address):\(place.port) cannot be listened on: \(error)")
                    : error
            }
        }
        return listeners
    }

    private static func listen(
        _ opening: NIOLoopBound<ServerOpening>, at place: ServerConfiguration.ClientPlace,
        _ configuration: ServerConfiguration,
        on eventLoop: any EventLoop
    ) async throws -> any Channel {
        let (loops, accept) = try await eventLoop.submit {
            (opening.value.clientLoops, opening.value.acceptor(atSecurePort: place.isSecure))
        }.get()
        for line in loops?.lines ?? [] { _ = try await line.started.get() }
        return try await ServerBootstrap(group: eventLoop, childGroup: loops?.group ?? eventLoop)
            .serverChannelOption(.backlog, value: Int32(clamping: max(configuration.listenBacklog, 1)))
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let loops { try channel.pipeline.syncOperations.addHandler(loops.arrivals) }
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(logger: opening.value.logger))
                }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            // Whoever asks with a four-letter word may close its side at once: see `ClientConnection`.
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            // One read a turn: what came is taken at once, and no read is spent on finding that there is no more.
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(.writeBufferWaterMark, value: ClientConnection.unreadMarks)
            .childChannelInitializer(accept)
            .bind(host: place.address, port: place.port).get()
    }

    /// Stops accepting, answers what is outstanding, ends the connections and closes the engine: a checkpoint, and the
    /// mark of a clean end.
    ///
    /// - Throws: why the engine could not end cleanly; nothing acknowledged is lost by that.
    package func stop() async throws {
        for listener in listeners { try? await listener.close().get() }
        await control?.stop()
        await pages.stop()
        let timeout = eventLoop.scheduleTask(in: .seconds(RunningServer.drainSeconds)) { [server] in
            server.value.cutOffAll("the server stops")
        }
        try await eventLoop.flatSubmit { [server] in server.value.drain() }.get()
        timeout.cancel()
        try await eventLoop.flatSubmit { [server] in server.value.resign() }.get()
        try await eventLoop.flatSubmit { [server] in server.value.awaitRelease() }.get()
        try? await eventLoop.flatSubmit { [opening] in opening.value.stop() }.get()
        ticker.cancel()
        try await eventLoop.submit { [server, opening] in
            opening.value.forgetServer()
            try server.value.close()
        }.get()
    }

    /// The text that a four-letter word is answered with.
    package func answer(to word: FourLetterWord) async throws -> String {
        try await eventLoop.submit { [server] in server.value.answer(to: word) }.get()
    }

    /// What is to be said of the start.
    package func startSummary() async throws -> StartSummary {
        try await eventLoop.submit { [server] in server.value.startSummary() }.get()
    }

    /// Waits until the engine stopped by itself, or `endWait` was called.
    ///
    /// - Returns: why the engine stopped; nil if it did not.
    package func waitForEnd() async throws -> String? {
        try await eventLoop.flatSubmit { [server] in server.value.end.futureResult }.get()
    }

    /// Ends the wait when a member of this server's former cluster connects.
    package func endWait(onContactWith watch: FormerClusterWatch) {
        watch.contact.whenSuccess { if $0 != nil { self.endWait() } }
        eventLoop.execute { [opening] in opening.value.peers.map(watch.resume) }
    }

    /// Lets `waitForEnd` return. From any thread.
    package func endWait() {
        eventLoop.execute { [server] in server.value.endWait(nil) }
    }
}

/// Why the port for TLS is not to be had.
package struct SecurePortError: Error, CustomStringConvertible {
    package let description: String
}
