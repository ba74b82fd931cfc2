/// Measures a row in rounds that alternate between the stores.
struct QueryRounds {
    let count: Int
    /// The time for each store in each round.
    let duration: Duration
    /// The numbers of tasks for the rows that `isParallel`.
    let taskCounts: [Int]

    /// The last workload must be Aviary's, because the pause for its background work follows the round.
    func measure<Workload: QueryWorkload>(_ row: Workload.Row, _ workloads: inout [Workload]) async throws
        -> [QuerySample]
    {
        var samples: [QuerySample] = []
        // The other tasks keep their connections, so that those stay warm too.
        let otherCount = row.isParallel ? (taskCounts.max() ?? 1) - 1 : row.background == nil ? 0 : 1
        let readers = try workloads.map { workload in try (0..<otherCount).map { _ in try workload.reader() } }
        // Round 0 warms the caches for a read.
        for round in (row.isWrite ? 1 : 0)...count {
            for taskCount in row.isParallel ? taskCounts : [1] {
                for index in workloads.indices {
                    let others = row.isParallel ? Array(readers[index].prefix(taskCount - 1)) : readers[index]
                    let nanoseconds = try await time(row, &workloads[index], beside: others, round: round)
                    try await workloads[index].checkLastWrite()
                    guard round > 0 else { continue }
                    samples.append(
                        QuerySample(row, taskCount: taskCount, of: workloads[index], nanoseconds: nanoseconds))
                }
            }
            if row.isWrite { try await pause() }
        }
        return samples
    }

    /// Waits after writes, so that Aviary's checkpoint does not slow the next store.
    func pause() async throws { try await Task.sleep(for: duration) }

    private func time<Workload: QueryWorkload>(
        _ row: Workload.Row, _ workload: inout Workload, beside others: [Workload], round: Int
    ) async throws -> Double {
        let start = ContinuousClock.now
        let (callCount, elapsed) = try await withThrowingTaskGroup(of: Int.self) { group in
            for (task, other) in zip(1..., others) {
                group.addTask {
                    var other = other
                    return try await run(row.background ?? row, &other, from: start, seed: round << 16 + task)
                }
            }
            let own =
                row.isOnMainActor
                ? try await runOnMainActor(row, &workload, from: start, seed: round << 16)
                : try await run(row, &workload, from: start, seed: round << 16)
            let elapsed = ContinuousClock.now - start
            let more = try await group.reduce(0, +)
            return (row.background == nil ? own + more : own, elapsed)
        }
        return elapsed / .nanoseconds(1) / Double(callCount * row.operationCount)
    }

    @MainActor
    private func runOnMainActor<Workload: QueryWorkload>(
        _ row: Workload.Row, _ workload: inout Workload, from start: ContinuousClock.Instant, seed: Int
    ) async throws -> Int {
        try await run(row, &workload, from: start, seed: seed)
    }

    /// Returns the number of calls.
    private nonisolated(nonsending) func run<Workload: QueryWorkload>(
        _ row: Workload.Row, _ workload: inout Workload, from start: ContinuousClock.Instant, seed: Int
    ) async throws -> Int {
        // Each row has its own keys, so that it does not find the previous row's records in a cache.
        var random = KeyGenerator(seed: row.rawValue.utf8.reduce(0) { $0 + Int($1) } << 32 + seed)
        let callCountMax = workload.callCountMax(of: row)
        let end = start + duration
        var callCount = 0
        repeat {
            try await workload.perform(row, using: &random)
            callCount += 1
            // Otherwise the tasks beyond the number of cores would never run.
            if row.isParallel, callCount.isMultiple(of: 1_024) { await Task.yield() }
        } while callCount < callCountMax && .now < end
        return callCount
    }
}
