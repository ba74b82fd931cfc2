import ToolOutput

extension Experiment {
    /// Measures the p99.9 of aviaryd's sets during back-to-back checkpoints and snapshots, and directly after the last
    /// one.
    ///
    /// Under a closed loop, a checkpoint is always running. The load is therefore an open loop, slow and short enough
    /// to need no checkpoint. At five times this rate, a virtual disk can pause on its own and hide the cost of
    /// snapshots.
    ///
    /// The baseline is `MinimalStore`, which checkpoints the same number of keys but takes no snapshots.
    func snapshots() throws -> Findings {
        let ratePerSecond = 1000
        let workload = Workload(.set, 16, 8).at(ratePerSecond)
        let bare = try MinimalStore(
            directory: directory, keyCount: options.keyCount, valueByteCount: options.valueByteCount)
        return try withServers(for: [workload]) { comparison, findings in
            let server = comparison.servers[0]
            _ = try comparison.warmUp(server, workload)
            var checkpointCount: Double { server.counters()["zk_checkpoint_count"] ?? 0 }
            for (_, index) in turns(of: 2, roundCount: options.roundCount) {
                let (isBusy, subject) = index == 0 ? (false, "without snapshots") : (true, "with snapshots")
                try server.takeSnapshot()
                _ = server.waitUntilIdle()
                let before = checkpointCount
                var plan = try comparison.plan(server, workload, at: server.addresses)
                plan.durationNanoseconds = min(options.roundNanoseconds, 10_000_000_000)
                let result = try server.labelingErrors { try isBusy ? duringSnapshots(plan, server) : server.run(plan) }
                _ = server.waitUntilIdle()
                let tail = Double(result.latencies.percentile(0.999))
                ProgressReporter.step("\(workload) \(subject): p99.9 \(Format.time(tail))")
                findings.add(subject, server.name, "p99", .nanoseconds, [Double(result.latencies.percentile(0.99))])
                findings.add(subject, server.name, "p99.9", .nanoseconds, [tail])
                findings.add(subject, server.name, "checkpoints", .count, [checkpointCount - before])
                let times = try bare.steadyWriter(
                    ratePerSecond: ratePerSecond, hasCheckpoints: isBusy, nanoseconds: plan.durationNanoseconds)
                findings.add(subject, "floor", "p99", .nanoseconds, [Double(times.percentile(0.99))])
                findings.add(subject, "floor", "p99.9", .nanoseconds, [Double(times.percentile(0.999))])
            }
        }
    }

    /// Runs the load until the last snapshot started within the plan's duration has finished.
    private func duringSnapshots(_ plan: LoadPlan, _ server: MeasuredServer) throws -> LoadResult {
        try server.sustain(plan) {
            let end = monotonicNanoseconds() + plan.durationNanoseconds
            repeat { try server.takeSnapshot() } while monotonicNanoseconds() < end
        }
    }
}
