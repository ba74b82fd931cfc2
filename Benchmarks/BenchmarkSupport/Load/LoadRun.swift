internal import CBenchmark

/// A running load generator, with its open sessions and worker threads.
///
/// Sessions are opened before the first request, and closed afterwards with an acknowledged
/// `closeSession`. Neither step is measured, and no session is left to expire during a later round.
package final class LoadRun {
    /// The number of overlapping handshakes, which fit in Java's default listen backlog of 50.
    private static let handshakeCountMax = 48

    private let plan: LoadPlan
    /// Each thread creates its own traffic, so that memory that it allocates shares no cache line with another's.
    private var jobs: [(firstNumber: Int, traffic: () -> any Traffic)] = []
    private var threads: [WorkerThread<LoadResult>] = []
    /// The sessions of `TemplateTraffic`.
    private var sessions: [Socket] = []
    private var mixes: [MixTraffic] = []

    /// Opens the sessions and starts the threads.
    ///
    /// - Parameter versions: for each key, the highest version acknowledged; must stay valid until `finish`.
    init(
        _ plan: LoadPlan, isEtcd: Bool = false, versions: UnsafeMutablePointer<Int32>? = nil, stop: StopFlag? = nil,
        atStart: () -> Void = {}
    ) throws {
        guard plan.connectionCount >= 1, plan.outstandingCount >= 1, plan.threadCount >= 1, !plan.addresses.isEmpty
        else { throw BenchmarkError("a load needs at least one server, connection, outstanding request and thread") }
        try Interruption.check()
        self.plan = plan
        _ = benchmark_raise_file_limit()
        let count = min(plan.threadCount, plan.connectionCount)
        for job in 0..<count {
            let numbers = plan.connectionCount * job / count..<plan.connectionCount * (job + 1) / count
            let first = numbers.lowerBound
            if let mix = plan.mix {
                let traffic = try MixTraffic(plan, mix, numbers, isEtcd: isEtcd)
                mixes.append(traffic)
                jobs.append((first, { traffic }))
            } else if isEtcd {
                let traffic = try EtcdTraffic(plan, numbers)
                jobs.append((first, { traffic }))
            } else {
                while sessions.count < numbers.upperBound {
                    let next = (sessions.count..<numbers.upperBound).prefix(Self.handshakeCountMax)
                    sessions += try Socket.sessions(at: next.map { plan.addresses[$0 % plan.addresses.count] })
                }
                let own = sessions[numbers].map(\.transport)
                jobs.append((first, { TemplateTraffic(plan, transports: own, firstNumber: first, versions: versions) }))
            }
        }
        atStart()
        try startThreads(plan, stop: stop)
    }

    /// Runs a load in ZooKeeper's protocol to completion.
    package static func run(_ plan: LoadPlan) throws -> LoadResult { try LoadRun(plan).finish() }

    private func startThreads(_ plan: LoadPlan, stop: StopFlag?) throws {
        threads = try jobs.map { job in
            try WorkerThread {
                var worker = LoadWorker(plan, job.traffic(), firstNumber: job.firstNumber, stop: stop)
                return try worker.run()
            }
        }
    }

    private func joinThreads(then atEnd: () -> Void = {}) throws -> LoadResult {
        for thread in threads { thread.join() }
        atEnd()
        return try threads.reduce(into: LoadResult()) { $0.merge(try $1.value()) }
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
        try Interruption.check()
        return total
    }

    private func closeSessions() throws {
        defer { sessions = [] }
        do {
            for socket in sessions {
                socket.setBlocking()
                socket.setTimeout(milliseconds: Int(plan.stallSeconds) * 1_000)
                try socket.sendAll(SessionFrames.close(xid: .max))
            }
            for socket in sessions { _ = try socket.receiveFrame() }
        } catch {
            throw BenchmarkError("closing a session", error)
        }
    }
}
