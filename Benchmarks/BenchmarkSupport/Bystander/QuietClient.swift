import CBenchmark
import Glibc

/// A client on its own thread that sends one small request at a time, and pauses for a millisecond after each reply.
enum QuietClient {
    typealias Waits = (latencies: LatencyHistogram, failure: (any Error)?)

    static let path = "/bench-quiet"

    /// If the connection is lost, the time to reconnect and repeat the request counts as part of the wait.
    static func start(_ operation: Operation, at address: ServerAddress, root: String = "") throws -> WorkerThread<
        Waits
    > {
        var client: SimpleClient? = try SimpleClient(address, replyMilliseconds: 300_000)
        try client?.sync()
        return try WorkerThread { stop in
            // Otherwise the waits would include this thread's own wait for a CPU, which a remote client does not have.
            benchmark_shorten_time_slice()
            var waits: Waits = (LatencyHistogram(), nil)
            repeat {
                let startedAt = monotonicNanoseconds()
                repeat {
                    do {
                        if client == nil { client = try SimpleClient(address) }
                        try client?.perform(operation, path: root + path, value: [1])
                    } catch {
                        (client, waits.failure) = (nil, waits.failure ?? error)
                        usleep(10_000)
                    }
                } while client == nil && !stop.isRaised
                waits.latencies.record(monotonicNanoseconds() - startedAt)
                usleep(1000)
            } while !stop.isRaised
            try? client?.close()
            return waits
        }
    }
}
