internal import CBenchmark
import Glibc

/// A running load generator, with its open sessions and worker threads.
///
/// Sessions are opened sequentially before the first request, and closed afterwards with an acknowledged
/// `closeSession`. Neither step is measured, and no session is left to expire during a later round.
package final class LoadRun {
    /// One thread and its connections.
    private final class Job {
        let firstNumber: Int
        /// Called on the job's thread, so that memory that it allocates shares no cache line with another job's.
        let traffic: () -> any Traffic
        var thread: WorkerThread?
        /// Only the thread writes it, and the thread is joined before it is read.
        var result: Result<LoadResult, any Error> = .failure(BenchmarkError("the worker did not run"))

        init(_ firstNumber: Int, _ traffic: @escaping () -> any Traffic) {
            (self.firstNumber, self.traffic) = (firstNumber, traffic)
        }
    }

    private let plan: LoadPlan
    private var jobs: [Job] = []
    /// The sessions of `TemplateTraffic`.
    private var transports: [Transport] = []
    private var mixes: [MixTraffic] = []

    /// Opens the sessions and starts the threads.
    ///
    /// - Parameter versions: for each key, the highest version acknowledged; must stay valid until `finish`.
    init(
        _ plan: LoadPlan, isEtcd: Bool, versions: UnsafeMutablePointer<Int32>? = nil, stop: StopFlag? = nil,
        atStart: () -> Void = {}
    ) throws {
        guard plan.connectionCount >= 1, plan.outstandingCount >= 1, plan.threadCount >= 1, !plan.addresses.isEmpty
        else { throw BenchmarkError("a load needs at least one server, connection, outstanding request and thread") }
        self.plan = plan
        _ = benchmark_raise_file_limit()
        let count = min(plan.threadCount, plan.connectionCount)
        for job in 0..<count {
            let numbers = plan.connectionCount * job / count..<plan.connectionCount * (job + 1) / count
            let first = numbers.lowerBound
            if let mix = plan.mix {
                let traffic = try MixTraffic(plan, mix, numbers, isEtcd: isEtcd)
                mixes.append(traffic)
                jobs.append(Job(first) { traffic })
            } else if isEtcd {
                let traffic = try EtcdTraffic(plan, numbers)
                jobs.append(Job(first) { traffic })
            } else {
                for number in numbers { try openSession(at: plan.addresses[number % plan.addresses.count]) }
                let own = Array(transports[numbers])
                jobs.append(
                    Job(first) { TemplateTraffic(plan, transports: own, firstNumber: first, versions: versions) })
            }
        }
        atStart()
        try startThreads(plan, stop: stop)
    }

    deinit { for transport in transports { transport.close() } }

    /// Starts a load of fixed-size requests in ZooKeeper's protocol.
    package static func start(
        _ plan: LoadPlan, versions: UnsafeMutablePointer<Int32>? = nil, stop: StopFlag? = nil
    ) throws -> LoadRun {
        guard plan.mix == nil else { throw BenchmarkError("this command does not support workload files") }
        return try LoadRun(plan, isEtcd: false, versions: versions, stop: stop)
    }

    /// Runs such a load to completion.
    package static func run(_ plan: LoadPlan) throws -> LoadResult { try start(plan).finish() }

    private func openSession(at address: ServerAddress) throws {
        let socket = try Socket(connectingTo: address)
        socket.setTimeout(milliseconds: 30_000)
        try socket.sendAll(SessionFrames.connect(timeoutMilliseconds: 40_000))
        _ = try SessionGrant(try socket.receiveFrame())
        transports.append(socket.release())
    }

    private func startThreads(_ plan: LoadPlan, stop: StopFlag?) throws {
        for job in jobs {
            job.thread = try WorkerThread {
                var worker = LoadWorker(plan, job.traffic(), firstNumber: job.firstNumber, stop: stop)
                job.result = Result { try worker.run() }
            }
        }
    }

    private func joinThreads(then atEnd: () -> Void = {}) throws -> LoadResult {
        for job in jobs { exchange(&job.thread, with: nil)?.join() }
        atEnd()
        return try jobs.reduce(into: LoadResult()) { $0.merge(try $1.result.get()) }
    }

    /// Waits for the threads, closes the sessions, and returns the merged results.
    ///
    /// It deletes the znodes that a workload file has created, which verifies that every acknowledged create took effect.
    package func finish(atEnd: () -> Void = {}) throws -> LoadResult {
        let total = try joinThreads(then: atEnd)
        if plan.mix != nil {
            var cleanup = plan
            (cleanup.durationNanoseconds, cleanup.ratePerSecond) = (0, nil)
            for mix in mixes { mix.deletes = true }
            try startThreads(cleanup, stop: nil)
            _ = try joinThreads()
            for mix in mixes { try mix.close() }
        }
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
