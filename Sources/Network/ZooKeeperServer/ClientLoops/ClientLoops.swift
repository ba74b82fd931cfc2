import NIOCore
import NIOPosix
import PosixIO
import Synchronization

/// Event loops that take the clients' sockets and their TLS off the engine's loop (article *0015*).
///
/// A connection has two ends then: a `SocketEnd` on one of these loops, and a `RelayedChannel` on the engine's. They share nothing,
/// and tell each other everything in order, by the `Relay` of each direction.
final class ClientLoops: Sendable {
    /// Between one of these loops and the engine's.
    final class Line: Sendable {
        let toEngine: Relay<RelayedChannel>
        let toSockets: Relay<SocketEnd>

        /// The pipes of both.
        let started: EventLoopFuture<(any Channel, any Channel)>

        init(sockets: any EventLoop, engine: any EventLoop) throws {
            toEngine = try Relay(from: sockets, to: engine)
            toSockets = try Relay(from: engine, to: sockets)
            started = toEngine.start().and(toSockets.start())
        }
    }

    /// None unless two of them, the engine, the log and the maintenance have processors to spare; more than four would wait for the
    /// engine's loop.
    static var usualCount: Int {
        let processorCount = min(DedicatedThread.processorCount, System.coreCount)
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

    /// Prepares a channel that was accepted; on its loop.
    ///
    /// - Parameters:
    ///   - tls: adds the handlers of TLS, if any; it is given a way to wait until the engine's loop has heard all events so far.
    ///   - accept: prepares the channel that stands for it, or refuses it; on the engine's loop.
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

    /// How often messages went from one loop to another.
    var crossingCount: UInt64 {
        lines.reduce(0) {
            $0 + $1.toEngine.crossingCount.load(ordering: .relaxed)
                + $1.toSockets.crossingCount.load(ordering: .relaxed)
        }
    }

    /// Lets leave what the engine's loop has written; on that loop.
    func flush() { for line in lines { line.toSockets.flush() } }

    /// Ends the loops, with the connections that they still have; behind the listeners, and before the engine's loop.
    func stop() async {
        for end in (try? await engine.submit { self.arrivals.ends }.get()) ?? [] { try? await end.get() }
        for line in lines { _ = try? await line.started.get() }
        try? await group.shutdownGracefully()
        for line in lines { try? await line.started.get().0.close() }
    }
}
