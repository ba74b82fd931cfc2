internal import CBenchmark
import Glibc

/// A running load generator, with its open sessions and worker threads.
///
/// Sessions are opened sequentially before the first request, and closed afterwards with an acknowledged
/// `closeSession`. Neither step is measured, and no session is left to expire during a later round.
package final class LoadRun {
    /// The result of one thread. Only that thread writes it, and the thread is joined before it is read.
    private final class Outcome {
        var result: Result<LoadResult, any Error> = .failure(BenchmarkError("the worker did not run"))
    }

    private let plan: LoadPlan
    private var transports: [Transport] = []
    private var threads: [WorkerThread] = []
    private var outcomes: [Outcome] = []

    private init(_ plan: LoadPlan) { self.plan = plan }

    deinit { for transport in transports { transport.close() } }

    /// Opens the sessions and starts the threads.
    ///
    /// - Parameter versions: for each key, the highest version acknowledged; must stay valid until `finish`.
    package static func start(
        _ plan: LoadPlan, versions: UnsafeMutablePointer<Int32>? = nil, stop: StopFlag? = nil,
        atStart: () -> Void = {}
    ) throws -> LoadRun {
        guard plan.connectionCount >= 1, plan.outstandingCount >= 1, plan.threadCount >= 1, !plan.addresses.isEmpty
        else { throw BenchmarkError("a load needs at least one server, connection, outstanding request and thread") }
        guard plan.mix == nil else { throw BenchmarkError("this command does not support workload files") }
        let run = LoadRun(plan)
        _ = benchmark_raise_file_limit()
        try run.openSessions()
        atStart()
        try run.startThreads(versions, stop)
        return run
    }

    /// Runs a plan to completion.
    package static func run(_ plan: LoadPlan) throws -> LoadResult { try start(plan).finish() }

    private func openSessions() throws {
        for index in 0..<plan.connectionCount {
            let address = plan.addresses[index % plan.addresses.count]
            let socket = try Socket(connectingTo: address)
            socket.setTimeout(milliseconds: 30_000)
            try socket.sendAll(SessionFrames.connect(timeoutMilliseconds: 40_000))
            _ = try SessionGrant(try socket.receiveFrame())
            transports.append(socket.release())
        }
    }

    private func startThreads(_ versions: UnsafeMutablePointer<Int32>?, _ stop: StopFlag?) throws {
        let count = min(plan.threadCount, plan.connectionCount)
        for number in 0..<count {
            let first = plan.connectionCount * number / count
            let end = plan.connectionCount * (number + 1) / count
            let mine = Array(transports[first..<end])
            let outcome = Outcome()
            outcomes.append(outcome)
            let plan = self.plan
            threads.append(
                try WorkerThread {
                    outcome.result = Result {
                        var worker = try LoadWorker(
                            plan, transports: mine, firstIndex: first, versions: versions, stop: stop)
                        return try worker.run()
                    }
                })
        }
    }

    /// Waits for the threads, closes the sessions, and returns the merged results.
    package func finish(atEnd: () -> Void = {}) throws -> LoadResult {
        for thread in threads { thread.join() }
        threads = []
        atEnd()
        var total = LoadResult()
        for outcome in outcomes { total.merge(try outcome.result.get()) }
        if !total.wasDisconnected { try closeSessions() }
        return total
    }

    private func closeSessions() throws {
        for descriptor in transports.map(\.descriptor) {
            _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL, 0) & ~O_NONBLOCK)
        }
        var open = transports
        transports = []
        while let transport = open.popLast() {
            let socket = Socket(adopting: transport)
            socket.setTimeout(milliseconds: Int(plan.stallSeconds) * 1_000)
            do {
                try socket.sendAll(SessionFrames.close(xid: .max))
                _ = try socket.receiveFrame()
            } catch {
                for other in open { other.close() }
                throw BenchmarkError("closing a session", error)
            }
        }
    }
}
