import ToolOutput

/// Creates the znodes that a workload needs.
package enum TreePreparation {
    /// The concurrency used for setup and verification.
    static let shape = (connections: 8, outstanding: 64)

    /// Creates a tree in the fastest way that the server supports. A running server gets no multis, because they
    /// would delay its other clients.
    static func create(_ tree: TreeShape, on server: MeasuredServer) throws {
        guard server.recipe.checksContent else { return }
        ProgressReporter.step("creating \(tree.keys.keyCount) znodes on \(server.name) at \(server.addresses[0])")
        if server.recipe.isEtcd {
            try EtcdLoader.load(tree, on: server)
        } else if !tree.fitsTemplates {
            try createVaried(tree, on: server)
        } else if server.recipe.isManagedZnodeServer {
            try BulkChange.create(
                tree.keys, valueByteCount: tree.valueByteCounts.lowerBound, content: tree.content, on: server)
        } else {
            try fill(tree.keys, on: server, valueByteCount: tree.valueByteCounts.lowerBound)
        }
    }

    private static func createVaried(_ tree: TreeShape, on server: MeasuredServer) throws {
        try makeDirectories(tree.keys, count: 0, on: server)
        let session = try PipelinedSession<Operation>(server.addresses[0])
        let (batchCount, window) = server.recipe.isExternal ? (1, 512) : (1000, 4)
        var (content, batch, progress) = (MixContent(tree, owner: ""), WriteBatch(), ProgressReporter())
        func send(leaving limit: Int) throws {
            try Interruption.check()
            let request = batch.take()
            session.enqueue(request.operation, request.operation) { $0.append(raw: request.body) }
            try session.wait(leaving: limit) { operation, reply in
                let code = WriteBatch.error(in: reply, to: operation)
                guard code == 0 else {
                    throw ErrorNumber.refusal(of: "creating \(tree.keys.parent)/\(tree.keys.root)", code)
                }
            }
        }
        func add(_ path: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) throws {
            if batch.count == batchCount || !batch.fits(value.count) { try send(leaving: window) }
            batch.add(.create, path: path, value: value)
        }
        for key in 0..<tree.keys.keyCount {
            if key.isMultiple(of: tree.keys.childCount) {
                try add(ArraySlice(tree.keys.directoryPath(key / tree.keys.childCount).utf8), [])
                progress.note("creating on \(server.name)", UInt64(key), of: UInt64(tree.keys.keyCount), "znodes")
            }
            let request = tree.creation(of: key)
            try add(content.path(request), content.value(request))
        }
        try send(leaving: 0)
        try session.close()
        try server.synchronize()
    }

    /// Creates the keys of `keySpace` with their values.
    package static func fill(_ keySpace: KeySpace, on server: MeasuredServer, valueByteCount: Int) throws {
        try makeDirectories(keySpace, count: keySpace.directoryCount, on: server)
        var plan = LoadPlan(addresses: server.addresses, keySpace: keySpace, choice: .pass(.create))
        plan.connectionCount = min(shape.connections, keySpace.keyCount)
        plan.outstandingCount = shape.outstanding
        plan.valueByteCount = valueByteCount
        plan.checksContent = server.recipe.checksContent
        plan.stallSeconds = server.addresses[0].timeoutSeconds
        plan.pingsWhenStalled = server.recipe.isExternal
        _ = try server.run(plan)
    }

    /// Creates the first `count` directories of `keySpace` and their ancestors.
    static func makeDirectories(_ keySpace: KeySpace, count: Int, on server: MeasuredServer) throws {
        guard let address = server.addresses.first else { return }
        let client = try SimpleClient(address)
        for path in keySpace.ancestors { try client.ensure(path) }
        for directory in 0..<count where !Interruption.isPending {
            try client.ensure(keySpace.directoryPath(directory))
        }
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
