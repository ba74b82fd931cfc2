/// A loopback TCP connection whose far end is a thread that echoes small messages.
///
/// Without further work, its round trip is a lower bound for any server's latency.
final class LoopbackLink {
    private let message = [UInt8](repeating: 7, count: 128)
    private let socket: Socket
    private let echo: WorkerThread<Void>

    /// - Parameter work: what the far end does before each reply.
    init(delayMicroseconds: Int = 0, work: @escaping () throws -> Void = {}) throws {
        let listener = try Listener()
        let relay =
            try delayMicroseconds > 0 ? DelayedLink(to: listener.port, roundTripMicroseconds: delayMicroseconds) : nil
        defer { extendLifetime(relay) }
        socket = try Socket(connectingTo: ServerAddress(port: relay?.port ?? listener.port))
        let far = try listener.accept()
        echo = try WorkerThread { [message] in
            defer { far.shutDown() }
            while let request = try? far.receive(exactly: message.count) {
                try work()
                try far.sendAll(request)
            }
        }
    }

    deinit { socket.shutDown() }

    /// Sends a message, runs `meanwhile`, and waits for the reply. If the far end has failed, throws its error.
    func roundTrip(meanwhile: () throws -> Void = {}) throws {
        try socket.sendAll(message)
        try meanwhile()
        do { _ = try socket.receive(exactly: message.count) } catch {
            socket.shutDown()
            try echo.value()
            throw error
        }
    }

    /// Returns the latencies of consecutive round trips.
    func measure(nanoseconds: UInt64) throws -> LatencyHistogram {
        try LatencyHistogram(for: nanoseconds) { try roundTrip() }
    }
}
