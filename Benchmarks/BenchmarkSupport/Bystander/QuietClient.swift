import CBenchmark
import Glibc

/// A client on its own thread that sends one small request at a time, and pauses for a millisecond after each reply.
final class QuietClient {
    static let path = "/quiet"

    /// Only the client's thread accesses the results until `finish` returns.
    private(set) var latencies = LatencyHistogram()
    private(set) var failure: (any Error)?
    private let stop = StopFlag()
    private var thread: WorkerThread?

    init(_ operation: Operation, at address: ServerAddress) throws {
        let client = try SimpleClient(address, replyMilliseconds: 300_000)
        try client.sync()
        thread = try WorkerThread { [self] in run(operation, client, address) }
    }

    func finish() {
        stop.raise()
        thread.take()?.join()
    }

    /// If the connection is lost, the time to reconnect and repeat the request counts as part of the wait.
    private func run(_ operation: Operation, _ first: SimpleClient, _ address: ServerAddress) {
        // Otherwise the waits would include this thread's own wait for a CPU, which a remote client does not have.
        benchmark_shorten_time_slice()
        var client: SimpleClient? = first
        repeat {
            let startedAt = monotonicNanoseconds()
            repeat {
                do {
                    if client == nil { client = try SimpleClient(address, replyMilliseconds: 30_000) }
                    try client?.perform(operation, path: Self.path, value: [1])
                } catch {
                    (client, failure) = (nil, failure ?? error)
                    usleep(10_000)
                }
            } while client == nil && !stop.isRaised
            latencies.record(monotonicNanoseconds() - startedAt)
            usleep(1000)
        } while !stop.isRaised
        try? client?.close()
    }
}
