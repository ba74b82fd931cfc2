/// Creates the znodes that a workload needs.
package enum TreePreparation {
    /// The concurrency used for setup and verification.
    static let shape = (connections: 8, outstanding: 64)

    /// Creates the keys of `keySpace` with their values, and overwrites them if any already exist.
    package static func fill(_ keySpace: KeySpace, on server: MeasuredServer, valueByteCount: Int) throws {
        try makeDirectories(keySpace, count: keySpace.directoryCount, on: server)
        var plan = LoadPlan(addresses: server.addresses, keySpace: keySpace, choice: .pass(.create))
        plan.connectionCount = min(shape.connections, keySpace.keyCount)
        plan.outstandingCount = shape.outstanding
        plan.valueByteCount = valueByteCount
        plan.checksContent = server.recipe.checksContent
        plan.toleratesExisting = true
        let made = try server.run(plan)
        if made.existingCount > 0 {
            plan.choice = .pass(.set)
            _ = try server.run(plan)
        }
    }

    /// Creates the first `count` directories of `keySpace` and their ancestors. Does nothing for etcd, which has no
    /// directories.
    static func makeDirectories(_ keySpace: KeySpace, count: Int, on server: MeasuredServer) throws {
        guard !server.recipe.isEtcd, let address = server.addresses.first else { return }
        let client = try SimpleClient(address)
        for path in keySpace.ancestors { try client.ensure(path) }
        for directory in 0..<count { try client.ensure(keySpace.directoryPath(directory)) }
        try client.close()
    }

    /// Deletes the znodes that a growing workload created. Every delete must succeed, which verifies that every
    /// acknowledged create took effect.
    static func sweep(_ result: LoadResult, of plan: LoadPlan, run: (LoadPlan) throws -> LoadResult) throws
        -> LoadResult
    {
        var cleanup = plan
        cleanup.choice = .sweep(.delete, counts: result.createdCounts)
        cleanup.durationNanoseconds = 0
        let swept = try run(cleanup)
        let expected = result.createdCounts.reduce(0, +)
        guard Int(swept.completedCount) == expected else {
            throw BenchmarkError("\(expected) znodes were created, but \(swept.completedCount) were deleted")
        }
        let client = try SimpleClient(plan.addresses[0])
        for path in (plan.keySpace.ancestors + (0..<plan.connectionCount).map(plan.keySpace.directoryPath)).reversed() {
            try client.perform(.delete, path: path)
        }
        try client.close()
        return swept
    }
}
