import NIOCore
import NIOPosix
import PosixIO
import Synchronization

/// Event loops that move the clients' socket I/O and TLS off the engine's event loop (article *0015*).
///
/// Each connection then has two ends: a `SocketEnd` on one of these loops, and a `RelayedChannel` on the engine's. The
/// ends share no state. They exchange ordered messages through one `Relay` per direction.
final class ClientLoops: Sendable {
    /// The two relays between one client loop and the engine's loop.
    final class Line: Sendable {
        let toEngine: Relay<RelayedChannel>
        let toSockets: Relay<SocketEnd>

        /// The pipe channels of both relays.
        let started: EventLoopFuture<(any Channel, any Channel)>

        init(sockets: any EventLoop, engine: any EventLoop) throws {
            toEngine = try Relay(from: sockets, to: engine)
            toSockets = try Relay(from: engine, to: sockets)
            started = toEngine.start().and(toSockets.start())
        }
    }

    /// The default number of client loops. It is zero unless there are enough CPUs for two client loops, the engine,
    /// the transaction log and maintenance. It is at most four, because beyond that the engine's event loop is the
    /// bottleneck.
    static var usualCount: Int {
        let processorCount = DedicatedThread.processorCount
        return processorCount < 6 ? 0 : min(processorCount / 2 - 1, 4)
    }

    let group: MultiThreadedEventLoopGroup
    let lines: [Line]
    let arrivals = Arrivals()
    private let engine: any EventLoop

    init?(count: Int, engine: any EventLoop) throws {
        guard count > 0 else { return nil }
        group = MultiThreadedEventLoopGroup(numberOfThreads: count)
        self.engine = engine
        lines = try group.makeIterator().map { try Line(sockets: $0, engine: engine) }
    }

    /// Sets up an accepted channel. Call it on that channel's event loop.
    ///
    /// - Parameters:
    /// - tls: adds the TLS handlers, if any. It receives a function whose future completes when the engine's loop has
    ///   processed all of the connection's events so far.
    ///   - accept: sets up the proxy channel, or throws to reject the connection. It runs on the engine's loop.
    func relay(
        _ channel: any Channel, tls: (_ heard: @escaping () -> EventLoopFuture<Void>) throws -> Void,
        accept: @escaping @Sendable (RelayedChannel) throws -> Void
    ) -> EventLoopFuture<Void> {
        channel.eventLoop.makeCompletedFuture {
            guard let line = lines.first(where: { $0.toEngine.source === channel.eventLoop }) else {
                throw ChannelError.inappropriateOperationForState
            }
            let end = try SocketEnd(channel, line)
            try tls(end.heard)
            return try end.attach()
        }
        .flatMap { (relayed: RelayedChannel) in
            self.engine.submit {
                try relayed.open(accept)
                self.arrivals.remove(channel)
            }
        }
    }

    /// The number of message batches passed between event loops.
    var crossingCount: UInt64 {
        lines.reduce(0) {
            $0 + $1.toEngine.crossingCount.load(ordering: .relaxed)
                + $1.toSockets.crossingCount.load(ordering: .relaxed)
        }
    }

    /// Sends the engine loop's pending messages to the client loops. Call it on the engine's loop.
    func flush() { for line in lines { line.toSockets.flush() } }

    /// Shuts down the client loops and their remaining connections. Call it after the listeners have closed, and before
    /// the engine's loop stops.
    func stop() async {
        for end in (try? await engine.submit { self.arrivals.ends }.get()) ?? [] { try? await end.get() }
        for line in lines { _ = try? await line.started.get() }
        try? await group.shutdownGracefully()
        for line in lines { try? await line.started.get().0.close() }
    }
}
