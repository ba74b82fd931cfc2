import Glibc
import ToolOutput

extension Experiment {
    /// Measures the size of the store under a steady load with scrubs and snapshots, and after nine tenths of the
    /// znodes are deleted.
    ///
    /// - Parameter quietSeconds: how long the store must keep its size before it counts as no longer shrinking.
    package func space(_ recipe: ServerRecipe, znodeCount: Int, workload: Workload, quietSeconds: Double) throws
        -> Findings
    {
        try LoadedTree.measure(recipe, znodeCount: znodeCount, of: self) { tree in
            try tree.fill(content: .random)
            try tree.churn(workload)
            try tree.shrink(quietNanoseconds: UInt64(quietSeconds * 1e9))
        }
    }
}

extension LoadedTree {
    /// Each round begins with a crash, because the server scrubs its files 30 seconds after one.
    fileprivate func churn(_ workload: Workload) throws {
        let phase = "scrubs and snapshots"
        let path = storePath
        let directory = server.directory
        let (file, disk) = (Peak(), Peak())
        var (scrubCount, snapshotCount) = (0.0, 0.0)
        for round in 0..<options.roundCount {
            try server.restart()
            let plan = try self.plan(workload, on: keys, round: round)
            let result = try file.watch({ ScratchDirectory.byteCount(path) }) {
                try disk.watch({ ScratchDirectory.byteCount(directory) }) {
                    try server.sustain(plan) { try takeSnapshots() }
                }
            }
            add("\(workload)", client: result)
            let counters = server.counters()
            scrubCount += counters["zk_scrub_count"] ?? 0
            snapshotCount += counters["zk_snap_count"] ?? 0
        }
        let compacted = try compactedByteCount(label: "full")
        add(phase, "peak store file", .bytes, Double(file.value))
        add(phase, "compacted", .bytes, compacted)
        add(phase, "peak disk", .bytes, Double(disk.value))
        add(phase, "scrubs", .count, scrubCount)
        add(phase, "snapshots", .count, snapshotCount)
        evaluate(phase, "peak store file / compacted", of: [Double(file.value)], to: [compacted], .atMost(2))
        findings.goals.append(
            Goal("\(subject(phase)), \(server.name): completed scrubs", Spread([scrubCount]), .atLeast(1)))
        if scrubCount == 0 {
            findings.notes.append("\(subject(phase)): \(server.name) completed no scrub; increase --seconds")
        }
    }

    /// Takes snapshots for the duration of a round, with a twelfth of that duration before each.
    private func takeSnapshots() throws {
        let end = monotonicNanoseconds() + options.roundNanoseconds
        repeat {
            usleep(UInt32(clamping: options.roundNanoseconds / 12_000))
            try server.takeSnapshot()
            let size = Format.bytes(Double(ScratchDirectory.byteCount(storePath)))
            ProgressReporter.step("\(server.name) took a snapshot; its store has \(size)")
        } while monotonicNanoseconds() < end
    }

    fileprivate func shrink(quietNanoseconds: UInt64) throws {
        let phase = "90 % deleted"
        let path = storePath
        var steady = try plan(Self.steadyClient, on: hotKeys)
        steady.durationNanoseconds = min(options.roundNanoseconds, 10_000_000_000)
        _ = server.waitUntilIdle(seconds: 60)
        let usual = try server.run(steady)
        add("steady client alone", client: usual)
        let before = ScratchDirectory.byteCount(path)
        let deleting = try server.sustain(steady) { try BulkChange.deleteNineTenths(keys, on: server) }
        let hasShrunkEarly = ScratchDirectory.byteCount(path) < before
        let shrinking = try server.sustain(steady) { waitUntilShrunk(quietNanoseconds: quietNanoseconds) }
        add("steady client during the deletes", client: deleting)
        add("steady client after the deletes", client: shrinking)
        let after = Double(ScratchDirectory.byteCount(path))
        let compacted = try compactedByteCount(label: "deleted")
        add(phase, "store file before", .bytes, Double(before))
        add(phase, "store file after", .bytes, after)
        add(phase, "compacted", .bytes, compacted)
        evaluate(phase, "store file / compacted", of: [after], to: [compacted], .atMost(2))
        evaluate(
            phase, "longest pause / usual p99",
            of: [Double(max(hasShrunkEarly ? deleting.latencies.maximum : 0, shrinking.latencies.maximum))],
            to: [Double(usual.latencies.percentile(0.99))], .atMost(10))
    }

    /// Waits until the store has stopped shrinking, and no file that could replace it is growing.
    ///
    /// Metrics cannot show the end: the steady client causes further merges, and some runs stay unmerged.
    private func waitUntilShrunk(quietNanoseconds: UInt64) {
        let path = storePath
        let folder = "\(server.dataDirectory())/store"
        var (smallest, othersMax) = (Int.max, 0)
        var changedAt = monotonicNanoseconds()
        while monotonicNanoseconds() - changedAt < quietNanoseconds, server.isRunning {
            let size = ScratchDirectory.byteCount(path)
            let others = ScratchDirectory.byteCount(folder) - size
            if size < smallest || others > othersMax { changedAt = monotonicNanoseconds() }
            if size < smallest {
                ProgressReporter.step("the store of \(server.name) has \(Format.bytes(Double(size)))")
                (smallest, othersMax) = (size, 0)
            }
            othersMax = max(othersMax, others)
            usleep(100_000)
        }
    }

    /// Returns the size of a store that is restored from a new snapshot. The server's own store is not affected.
    ///
    /// The files stay until the server's directory is removed, because deleting them would delay its syncs.
    private func compactedByteCount(label: String) throws -> Double {
        ProgressReporter.step("restoring a snapshot of \(server.name) to find its compacted size")
        let (copy, restored) = ("\(server.directory)/snapshot-\(label)", "\(server.directory)/restored-\(label)")
        try server.runControlTool(["snapshot", server.dataDirectory(), "--to", copy])
        try server.runControlTool(["restore", copy, restored])
        return Double(ScratchDirectory.byteCount(Self.storePath(in: restored)))
    }
}
