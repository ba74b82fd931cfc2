import ToolOutput

/// A steady load of uniformly random sets.
private struct SteadyLoad {
    let name: String
    /// Nil for as many as the server takes.
    let rate: Int?

    static let all = [
        SteadyLoad(name: "light", rate: 100), SteadyLoad(name: "moderate", rate: 2_000),
        SteadyLoad(name: "full", rate: nil),
    ]
    static let saturating = Workload(.set, 16, 128)
}

extension Experiment {
    /// Measures the bytes that a server writes for each byte of sets, and the space that it takes, at three loads.
    ///
    /// A light load needs hours to reach its steady state. Only the log is therefore measured at the real rate. Tables and
    /// snapshots are measured at full speed, with a checkpoint after as many sets as that load has in a minute.
    package func writes(_ recipe: ServerRecipe, znodeCount: Int) throws -> Findings {
        var findings = Findings()
        for load in SteadyLoad.all {
            let count = min((load.rate ?? .max / 60) * 60, 250_000)
            let found = try LoadedTree.measure(recipe.setting("snapCount", to: count), znodeCount: znodeCount, of: self)
            {
                try $0.fill(content: .random)
                try $0.overwrite(load, setsPerCheckpoint: count)
            }
            findings.add(found)
        }
        findings.notes.append(
            "log, tables and total are bytes written per byte of values; the total includes snapshots and new segments")
        return findings
    }
}

extension LoadedTree {
    private struct Totals {
        var sets = 0.0
        var log = 0.0
        var tables = 0.0
        var snapshots = 0.0
        var process = 0.0
    }

    fileprivate func overwrite(_ load: SteadyLoad, setsPerCheckpoint: Int) throws {
        let phase = load.rate.map { "\(load.name) (\($0)/s)" } ?? load.name
        // A delta can exceed its limit by the sets in flight.
        let fast = Workload(.set, 16, min(max(setsPerCheckpoint / 400, 1), SteadyLoad.saturating.outstandingCount))
        // The first pass fills the runs and the history.
        _ = try totals(of: fast, setCount: keys.keyCount * 3 / 4)
        let (store, disk) = (Peak(), Peak())
        let (path, directory) = (storePath, server.directory)
        let steady = try store.watch({ ScratchDirectory.byteCount(path) }) {
            try disk.watch({ ScratchDirectory.byteCount(directory) }) {
                try totals(of: fast, setCount: keys.keyCount * 3 / 2)
            }
        }
        let paced = try load.rate.map { try totals(of: Workload(.set, 16, 8).at($0), setCount: 1) } ?? steady
        let valueByteCount = Double(max(options.valueByteCount, 1))
        let log = paced.log / paced.sets / valueByteCount
        // Snapshots and new segments follow the log's size on disk, so their share grows with it.
        let others = max(steady.process - steady.tables - steady.log, 0) / steady.log
        let tables = steady.tables / steady.sets / valueByteCount
        add(phase, "log", .count, log)
        add(phase, "tables", .count, tables)
        add(phase, "total", .count, tables + log * (1 + others))
        add(phase, "snapshots", .count, steady.snapshots)
        add(phase, "live", .bytes, server.counters()["zk_store_live_bytes"] ?? .nan)
        add(phase, "peak store", .bytes, Double(store.value))
        add(phase, "peak disk", .bytes, Double(disk.value))
    }

    /// Runs rounds of a workload until it has done `setCount` sets.
    private func totals(of workload: Workload, setCount: Int) throws -> Totals {
        let counters = server.counters()
        let usage = server.usage()
        var totals = Totals()
        var progress = ProgressReporter()
        while totals.sets < Double(max(setCount, 1)) {
            var plan = try plan(workload, on: keys, round: Int(monotonicNanoseconds() >> 20))
            plan.content = .random
            totals.sets += Double(try server.run(plan).completedCount)
            progress.note(
                "\(workload) on \(subject())", UInt64(min(Int(totals.sets), setCount)), of: UInt64(setCount), "sets")
        }
        let later = server.counters()
        func increase(_ name: String) -> Double { (later[name] ?? .nan) - (counters[name] ?? .nan) }
        totals.log = increase("zk_log_written_bytes")
        totals.tables = increase("zk_store_written_bytes")
        totals.snapshots = increase("zk_snap_count")
        totals.process = Double(server.usage().since(usage).writtenBytes)
        return totals
    }
}
