import ToolOutput

/// Measures rows on one server or cluster, with a tree of random values on modeled volumes.
final class VolumeTrial {
    let server: MeasuredServer
    let keys: KeySpace
    var findings = Findings()
    private let valueByteCount: Int
    /// Each load has its own seed, so that it repeats neither the keys nor the values of an earlier one.
    private var seed: UInt64 = 1

    /// Creates the tree.
    init(_ server: MeasuredServer, _ setup: VolumeRow.Setup) throws {
        self.server = server
        keys = try KeySpace(keyCount: setup.znodeCount)
        valueByteCount = setup.valueByteCount
        findings.notes = server.notes
        try BulkChange.create(keys, valueByteCount: valueByteCount, content: .random, on: server)
        _ = server.waitUntilIdle(seconds: 60)
    }

    /// Adds a row to `findings`, and reports it as progress.
    func measure(_ row: VolumeRow, seconds: Double) throws {
        let tree = "\(row.workload), \(Format.count(keys.keyCount)) znodes of \(valueByteCount) B"
        findings.label(row.rawValue, tree: tree)
        ProgressReporter.step("\(row.rawValue), \(server.name): \(tree)")
        let nanoseconds = UInt64(seconds * 1e9)
        switch row {
        case .crash, .restart: try restartCold(row, timeoutNanoseconds: nanoseconds)
        case .overload: try measureSets(row) { try overload(nanoseconds: nanoseconds) }
        default: try measureSets(row) { try server.run(plan(row, nanoseconds: nanoseconds)) }
        }
        let texts = findings.figures.filter { $0.subject == row.rawValue }.map {
            "\($0.name) \($0.unit.text($0.spread.median))"
        }
        ProgressReporter.step("\(row.rawValue), \(server.name): \(texts.joined(separator: ", "))")
    }

    func plan(_ row: VolumeRow, nanoseconds: UInt64) throws -> LoadPlan {
        seed += 1
        var plan = try row.workload.plan(addresses: server.addresses, keySpace: keys)
        plan.valueByteCount = valueByteCount
        plan.content = .random
        plan.durationNanoseconds = nanoseconds
        plan.seed = seed
        plan.stallSeconds = 120
        plan.pingsWhenStalled = server.recipe.mayStall
        return plan
    }

    func add(_ row: VolumeRow, _ name: String, _ unit: Figure.Unit, _ value: Double) {
        findings.add(row.rawValue, server.name, name, unit, [value])
    }

    func note(_ row: VolumeRow, _ predicate: String) {
        findings.notes.append("\(row.rawValue): \(server.name) \(predicate)")
    }

    private func measureSets(_ row: VolumeRow, load: () throws -> LoadResult) throws {
        let purge = try server.recipe.isZooKeeper ? ZooKeeperPurge.start(on: server) : nil
        defer { purge?.join() }
        let startedAt = monotonicNanoseconds()
        let before = try VolumeWork(of: server)
        let result = try load()
        let after = try VolumeWork(of: server)
        let seconds = Double(monotonicNanoseconds() - startedAt) / 1e9
        func increase(_ count: KeyPath<VolumeWork, Double>) -> Double { after[keyPath: count] - before[keyPath: count] }

        let latencies = result.latencies
        let setCount = Double(max(1, result.writes.count))
        let byteCount = increase(\.readBytes) + increase(\.writtenBytes)
        add(row, "rate", .perSecond, result.rate)
        add(row, "p50", .nanoseconds, Double(latencies.percentile(0.5)))
        add(row, "p99.9", .nanoseconds, Double(latencies.percentile(0.999)))
        add(row, "max", .nanoseconds, Double(latencies.maximum))
        add(row, "device operations", .perSecond, increase(\.operations) / seconds)
        add(row, "device bytes per second", .bytes, byteCount / seconds)
        add(row, "operations per set", .count, increase(\.operations) / setCount)
        add(row, "written per set", .bytes, increase(\.writtenBytes) / setCount)
        add(row, "read per set", .bytes, increase(\.readBytes) / setCount)
        add(row, "snapshots", .count, increase(\.snapshots))
        if server.recipe.isAviary { add(row, "merge steps", .count, increase(\.mergeSteps)) }

        if result.unsent.count > 0 {
            note(row, "could not sustain the request rate, so its latencies are lower bounds")
        }
        guard row != .single else { return }
        if increase(\.snapshots) == 0 {
            note(row, "completed no snapshot; use a longer run")
        } else if server.recipe.isAviary, increase(\.mergeSteps) == 0 {
            note(row, "completed no merge; use a longer run or a larger tree")
        }
    }
}
