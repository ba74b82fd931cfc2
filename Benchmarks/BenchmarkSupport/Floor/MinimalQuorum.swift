import Glibc

/// The minimum work that a leader and one follower must do for an unbatched write.
///
/// Three threads block on loopback TCP. The leader forwards the request, both replicas write and sync it concurrently,
/// and the leader replies after the follower's acknowledgement. There is no third replica, no protocol and no log
/// thread.
package enum MinimalQuorum {
    private static let message = [UInt8](repeating: 7, count: LoopbackBaseline.messageByteCount)

    /// Returns the latencies from request to response.
    package static func measure(directory: String, nanoseconds: UInt64, delays: AddedDelays = AddedDelays()) throws
        -> LatencyHistogram
    {
        let logs = try ["leader", "follower"].map { try MinimalLog(path: "\(directory)/bare-\($0)") }
        let (clients, peers) = (try Link(), try Link(delayMicroseconds: delays.linkMicroseconds))
        let timers = try logs.map { _ in try PreciseTimer() }
        func write(_ replica: Int) throws {
            let delay = UInt64(delays.syncMicroseconds) * 1000
            if delay > 0 { timers[replica].wait(until: monotonicNanoseconds() + delay) }
            try logs[replica].write()
        }
        var failures: [(any Error)?] = [nil, nil]
        let stop = StopFlag()
        var histogram = LatencyHistogram()
        let outcome = try failures.withUnsafeMutableBufferPointer { failures in
            let failures = failures
            var threads: [WorkerThread] = []
            defer {
                stop.raise()
                clients.end()
                peers.end()
                for thread in threads { thread.join() }
            }
            let steps = [
                {
                    try clients.far.awaitMessage()
                    try peers.near.sendAll(message)
                    try write(0)
                    try peers.near.awaitMessage()
                    try clients.far.sendAll(message)
                },
                {
                    try peers.far.awaitMessage()
                    try write(1)
                    try peers.far.sendAll(message)
                },
            ]
            for (index, step) in steps.enumerated() {
                threads.append(
                    try WorkerThread {
                        do { while true { try step() } } catch { if !stop.isRaised { failures[index] = error } }
                        // Unblock the client, which may be waiting for this thread.
                        stop.raise()
                        clients.end()
                    })
            }
            return Result { try histogram.record(for: nanoseconds) { try clients.roundTrip() } }
        }
        if let failure = failures[0] ?? failures[1] { throw failure }
        try outcome.get()
        return histogram
    }

    /// Both ends of a connection.
    private final class Link {
        let near: Socket
        let far: Socket

        init(delayMicroseconds: Int = 0) throws {
            let (listener, port) = try Listener.open(port: 0)
            defer { close(listener) }
            let relay =
                try delayMicroseconds > 0 ? DelayedLink(to: port, roundTripMicroseconds: delayMicroseconds) : nil
            defer { extendLifetime(relay) }
            let connected = try Socket(connectingTo: ServerAddress(host: "127.0.0.1", port: relay?.port ?? port))
            let descriptor = accept(listener, nil, nil)
            guard descriptor >= 0 else { throw BenchmarkError.system("accept on", "127.0.0.1:\(port)") }
            Socket.disableDelay(descriptor)
            near = connected
            far = Socket(adopting: descriptor)
        }

        func roundTrip() throws {
            try near.sendAll(message)
            try near.awaitMessage()
        }

        /// Shuts the connection down, so that blocked reads at either end fail.
        func end() { shutdown(far.descriptor, Int32(SHUT_RDWR)) }
    }
}

extension Socket {
    fileprivate func awaitMessage() throws { _ = try receive(exactly: LoopbackBaseline.messageByteCount) }
}
