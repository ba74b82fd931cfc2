import Glibc
import ToolOutput

extension Experiment {
    /// Measures the size of the store file under a steady load with scrubs and snapshots, and after nine tenths of the
    /// znodes are deleted.
    ///
    /// - Parameter quietSeconds: how long the store must keep its size before it counts as no longer shrinking.
    package func space(_ recipe: ServerRecipe, znodeCount: Int, workload: Workload, quietSeconds: Double) throws
        -> Findings
    {
        var findings = Findings()
        try LoadedTree.with(recipe, znodeCount: znodeCount, of: self) { tree in
            try tree.fill(isIncompressible: true)
            try churn(tree, workload, &findings)
            try shrink(tree, quietNanoseconds: UInt64(quietSeconds * 1e9), &findings)
        }
        return findings
    }

    /// Each round begins with a crash, because the server scrubs its files 30 seconds after one.
    private func churn(_ tree: LoadedTree, _ workload: Workload, _ findings: inout Findings) throws {
        let (server, subject) = (tree.server, "\(tree.subject), scrubs and snapshots")
        let (path, directory) = (LoadedTree.storeFile(in: server.dataDirectory()), server.directory)
        let (file, disk) = (Peak(), Peak())
        var (scrubCount, snapshotCount) = (0.0, 0.0)
        for round in 0..<options.roundCount {
            server.kill()
            try server.launch()
            try server.waitUntilReady()
            let plan = try tree.plan(workload, on: tree.keys, round: round)
            let result = try file.watch({ ScratchDirectory.byteCount(path) }) {
                try disk.watch({ ScratchDirectory.byteCount(directory) }) {
                    try server.sustain(plan) { try takeSnapshots(server, storeFile: path) }
                }
            }
            findings.add("\(tree.subject), \(workload)", server.name, client: result)
            let counters = server.counters()
            scrubCount += counters["zk_scrub_count"] ?? 0
            snapshotCount += counters["zk_snap_count"] ?? 0
        }
        let compacted = try compactedByteCount(server, label: "full")
        findings.add(subject, server.name, "peak store file", .bytes, [Double(file.value)])
        findings.add(subject, server.name, "compacted", .bytes, [compacted])
        findings.add(subject, server.name, "peak disk", .bytes, [Double(disk.value)])
        findings.add(subject, server.name, "scrubs", .count, [scrubCount])
        findings.add(subject, server.name, "snapshots", .count, [snapshotCount])
        findings.evaluate(
            "\(subject), \(server.name): peak store file / compacted", of: [Double(file.value)], to: [compacted],
            .atMost(2))
        findings.goals.append(Goal("\(subject), \(server.name): completed scrubs", Spread([scrubCount]), .atLeast(1)))
        if scrubCount == 0 {
            findings.notes.append("\(subject): \(server.name) completed no scrub; increase --seconds")
        }
    }

    /// Takes snapshots for the duration of a round, with a twelfth of that duration before each.
    private func takeSnapshots(_ server: MeasuredServer, storeFile: String) throws {
        let end = monotonicNanoseconds() + options.roundNanoseconds
        repeat {
            usleep(UInt32(clamping: options.roundNanoseconds / 12_000))
            try server.takeSnapshot()
            let size = Format.bytes(Double(ScratchDirectory.byteCount(storeFile)))
            ProgressReporter.step("\(server.name) took a snapshot; its store file has \(size)")
        } while monotonicNanoseconds() < end
    }

    private func shrink(_ tree: LoadedTree, quietNanoseconds: UInt64, _ findings: inout Findings) throws {
        let (server, subject) = (tree.server, "\(tree.subject), 90 % deleted")
        let path = LoadedTree.storeFile(in: server.dataDirectory())
        var steady = try tree.plan(Self.steadyClient, on: tree.hotKeys)
        steady.durationNanoseconds = min(options.roundNanoseconds, 10_000_000_000)
        _ = server.waitUntilIdle(seconds: 60)
        let usual = try server.run(steady)
        findings.add("\(tree.subject), steady client alone", server.name, client: usual)
        let before = ScratchDirectory.byteCount(path)
        let deleting = try server.sustain(steady) { try BulkChange.deleteNineTenths(tree.keys, on: server) }
        let hasShrunkEarly = ScratchDirectory.byteCount(path) < before
        let shrinking = try server.sustain(steady) { waitUntilShrunk(server, quietNanoseconds: quietNanoseconds) }
        findings.add("\(tree.subject), steady client during the deletes", server.name, client: deleting)
        findings.add("\(tree.subject), steady client after the deletes", server.name, client: shrinking)
        let after = Double(ScratchDirectory.byteCount(path))
        let compacted = try compactedByteCount(server, label: "deleted")
        findings.add(subject, server.name, "store file before", .bytes, [Double(before)])
        findings.add(subject, server.name, "store file after", .bytes, [after])
        findings.add(subject, server.name, "compacted", .bytes, [compacted])
        findings.evaluate(
            "\(subject), \(server.name): store file / compacted", of: [after], to: [compacted], .atMost(2))
        findings.evaluate(
            "\(subject), \(server.name): longest pause / usual p99",
            of: [Double(max(hasShrunkEarly ? deleting.latencies.maximum : 0, shrinking.latencies.maximum))],
            to: [Double(usual.latencies.percentile(0.99))], .atMost(10))
    }

    /// Waits until the store file has stopped shrinking, and no file that could replace it is growing.
    private func waitUntilShrunk(_ server: MeasuredServer, quietNanoseconds: UInt64) {
        let (path, folder) = (LoadedTree.storeFile(in: server.dataDirectory()), "\(server.dataDirectory())/store")
        var (smallest, othersMax) = (Int.max, 0)
        var changedAt = monotonicNanoseconds()
        while monotonicNanoseconds() - changedAt < quietNanoseconds, server.isRunning {
            let size = ScratchDirectory.byteCount(path)
            let others = ScratchDirectory.byteCount(folder) - size
            if size < smallest || others > othersMax { changedAt = monotonicNanoseconds() }
            if size < smallest {
                ProgressReporter.step("the store file of \(server.name) has \(Format.bytes(Double(size)))")
                (smallest, othersMax) = (size, 0)
            }
            othersMax = max(othersMax, others)
            usleep(100_000)
        }
    }

    /// Returns the size of a store file that is restored from a new snapshot. The server's own store is not affected.
    ///
    /// The files stay until the server's directory is removed, because deleting them would delay its syncs.
    private func compactedByteCount(_ server: MeasuredServer, label: String) throws -> Double {
        ProgressReporter.step("restoring a snapshot of \(server.name) to find its compacted size")
        let (copy, restored) = ("\(server.directory)/snapshot-\(label)", "\(server.directory)/restored-\(label)")
        try server.runControlTool(["snapshot", server.dataDirectory(), "--to", copy])
        try server.runControlTool(["restore", copy, restored])
        return Double(ScratchDirectory.byteCount(LoadedTree.storeFile(in: restored)))
    }
}
