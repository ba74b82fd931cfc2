extension Experiment {
    /// The p99.9 of aviaryd's sets while checkpoints and snapshots follow each other, and right after the last of them.
    ///
    /// A closed loop has no time without a checkpoint. So the load is an open one, slow and short enough to need none.
    /// At five times the rate a virtual disk was seen to pause by itself, which hid what snapshots cost.
    ///
    /// The floor is `BareStore`, which has checkpoints of as many keys and no snapshots.
    func snapshots() throws -> Findings {
        let ratePerSecond = 1000
        let workload = Workload(.set, 16, 8).at(ratePerSecond)
        let scratch = "\(directory)/lmdb-floor"
        defer { ScratchDirectory.remove(scratch) }
        let lmdb = try LMDBFloor(
            .path, directory: scratch, keyCount: options.keyCount, rowByteCount: options.valueByteCount + 40)
        _ = try lmdb.load()
        let bare = BareStore(directory: directory, lmdb: lmdb)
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
                let result = try server.blamed { try isBusy ? duringSnapshots(plan, server) : server.run(plan) }
                _ = server.waitUntilIdle()
                let tail = Double(result.latencies.percentile(0.999))
                Progress.say("\(workload) \(subject): p99.9 \(Figures.time(tail))")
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

    /// The load lasts until the last snapshot that was begun in its time is done.
    private func duringSnapshots(_ plan: LoadPlan, _ server: MeasuredServer) throws -> LoadResult {
        var endless = plan
        endless.durationNanoseconds = 0
        let stop = StopFlag()
        let load = try LoadRun.start(endless, stop: stop)
        let end = monotonicNanoseconds() + plan.durationNanoseconds
        let taken = Result { repeat { try server.takeSnapshot() } while monotonicNanoseconds() < end }
        stop.raise()
        let result = try load.finish()
        try taken.get()
        return result
    }
}
