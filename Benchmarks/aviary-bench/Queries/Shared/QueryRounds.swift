/// The time per operation of one store, in one round of a row.
struct QuerySample {
    let row: String
    let storeName: String
    let nanoseconds: Double
}

/// Measures a row in rounds that alternate between the stores.
struct QueryRounds {
    let count: Int
    /// The time for each store in each round.
    let duration: Duration

    /// The last workload must be Aviary's, because the pause for its background work follows the round.
    func measure<Workload: QueryWorkload>(_ row: Workload.Row, _ workloads: inout [Workload]) async throws
        -> [QuerySample]
    {
        var samples: [QuerySample] = []
        // Round 0 warms the caches for a read.
        for round in (row.isWrite ? 1 : 0)...count {
            for index in workloads.indices {
                let nanoseconds =
                    row.isOnMainActor
                    ? try await timeOnMainActor(row, &workloads[index], round: round)
                    : try await time(row, &workloads[index], round: round)
                try await workloads[index].checkLastWrite()
                guard round > 0 else { continue }
                samples.append(
                    QuerySample(row: row.rawValue, storeName: workloads[index].storeName, nanoseconds: nanoseconds))
            }
            if row.isWrite { try await pause() }
        }
        return samples
    }

    /// Waits after writes, so that Aviary's checkpoint does not slow the next store.
    func pause() async throws { try await Task.sleep(for: duration) }

    @MainActor
    private func timeOnMainActor<Workload: QueryWorkload>(_ row: Workload.Row, _ workload: inout Workload, round: Int)
        async throws -> Double
    {
        try await time(row, &workload, round: round)
    }

    private nonisolated(nonsending) func time<Workload: QueryWorkload>(
        _ row: Workload.Row, _ workload: inout Workload, round: Int
    ) async throws -> Double {
        // Each row has its own keys, so that it does not find the previous row's records in a cache.
        var random = KeyGenerator(seed: row.rawValue.utf8.reduce(0) { $0 + Int($1) } << 32 + round)
        let callCountMax = workload.callCountMax(of: row)
        var callCount = 0
        var elapsed = Duration.zero
        let start = ContinuousClock.now
        repeat {
            try await workload.perform(row, using: &random)
            callCount += 1
            elapsed = ContinuousClock.now - start
        } while elapsed < duration && callCount < callCountMax
        return elapsed / .nanoseconds(1) / Double(callCount * row.operationCount)
    }
}
