import Glibc

/// The least that a leader and one follower must do for a lonely write: three threads that block on loopback TCP. The leader
/// passes the request on, both write it durably at the same time, and the leader answers when it has heard from the follower.
/// There is no third replica, no protocol, and no thread for a log.
package enum BareQuorum {
    private static let message = [UInt8](repeating: 7, count: LoopbackFloor.messageByteCount)

    /// The times from request to answer.
    package static func measure(directory: String, nanoseconds: UInt64) throws -> LatencyHistogram {
        let logs = try ["leader", "follower"].map { try BareLog(path: "\(directory)/bare-\($0)") }
        let (clients, peers) = (try Link(), try Link())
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
                    try logs[0].write()
                    try peers.near.awaitMessage()
                    try clients.far.sendAll(message)
                },
                {
                    try peers.far.awaitMessage()
                    try logs[1].write()
                    try peers.far.sendAll(message)
                },
            ]
            for (index, step) in steps.enumerated() {
                threads.append(
                    try WorkerThread {
                        do { while true { try step() } } catch { if !stop.isRaised { failures[index] = error } }
                        // Whoever waits for this thread ends, too.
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

        init() throws {
            let (listener, port) = try Listener.open(port: 0)
            defer { close(listener) }
            let connected = try Socket(connectingTo: ServerAddress(host: "127.0.0.1", port: port))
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

        /// Wakes whoever waits at either end, with an error.
        func end() { shutdown(far.descriptor, Int32(SHUT_RDWR)) }
    }
}

extension Socket {
    fileprivate func awaitMessage() throws { _ = try receive(exactly: LoopbackFloor.messageByteCount) }
}
