import Glibc

extension Experiment {
    /// Measures throughput over time. A third of the way into each round, a cluster loses its leader, or a standalone
    /// aviaryd takes a snapshot.
    ///
    /// Each round uses new servers. Only the last round is charted.
    package func timeline(_ workload: Workload) throws -> Findings {
        var all = Findings()
        for (round, index) in turns(of: recipes.count, roundCount: options.roundCount) {
            var alone = on([recipes[index]])
            alone.options.roundCount = 1
            let found = try alone.withServers(for: [workload]) { comparison, findings in
                let server = comparison.servers[0]
                let warmUp = try comparison.warmUp(server, workload)
                if !warmUp.isSteady {
                    all.notes.append("\(server.name) had no steady throughput before round \(round + 1)")
                }
                try findings.addFreshness(comparison)
                let place = try server.place(server.addresses.count > 1 ? .followers : nil)
                var chart = Chart(
                    title: "\(workload), \(server.name): throughput over time", x: Chart.Axis("time", .nanoseconds),
                    y: Chart.Axis("replies", .perSecond))
                let result = try server.labelingErrors {
                    try observe(server, comparison.plan(server, workload, at: place), &chart.marks)
                }
                for tenth in 0..<Int(options.roundNanoseconds / 100_000_000) {
                    let count = tenth < result.tenths.count ? result.tenths[tenth] : 0
                    chart.add(server.name, x: (Double(tenth) + 0.5) * 1e8, y: Double(count) * 10)
                }
                findings.charts = [chart]
                findings.add("\(workload)", server.name, "rate", .perSecond, [result.rate])
                findings.add(
                    "\(workload)", server.name, "longest pause", .nanoseconds, [Double(result.pauseNanosecondsMax)])
            }
            for figure in found.figures {
                all.add(figure.subject, figure.server, figure.name, figure.unit, figure.rounds)
            }
            all.addConditions(of: found)
            all.notes = (all.notes + found.notes).distinct
            if round == options.roundCount - 1 { all.charts += found.charts }
        }
        return all
    }

    /// Runs a load whose clients can reconnect with new sessions, because ZooKeeper disconnects all clients during a
    /// leader election.
    private func persist(_ plan: LoadPlan, since start: UInt64, reconnects: Bool, _ stop: StopFlag) throws -> LoadResult
    {
        var (plan, total) = (plan, LoadResult())
        (plan.originNanoseconds, plan.toleratesDisconnection) = (start, reconnects)
        while !stop.isRaised && monotonicNanoseconds() - start < plan.durationNanoseconds {
            let load: LoadRun
            do { load = try LoadRun(plan, stop: stop) } catch _ where reconnects {
                usleep(10_000)
                continue
            }
            total.merge(try load.finish())
        }
        return total
    }

    private func observe(_ server: MeasuredServer, _ plan: LoadPlan, _ marks: inout [Chart.Mark]) throws -> LoadResult {
        let isCluster = server.addresses.count > 1
        let (startedAt, ended) = (monotonicNanoseconds(), StopFlag())
        let load = try WorkerThread<LoadResult> { stop in
            defer { ended.raise() }
            return try persist(plan, since: startedAt, reconnects: isCluster, stop)
        }
        var elapsed: UInt64 { monotonicNanoseconds() - startedAt }
        var checkpointCount: Double?
        func watch(until end: UInt64) {
            while elapsed < end && !ended.isRaised {
                usleep(100_000)
                guard server.recipe.isAviary, let count = server.counters()["zk_checkpoint_count"] else { continue }
                if count > checkpointCount ?? count {
                    marks.append(Chart.Mark(name: "checkpoint done", x: Double(min(elapsed, end)), isMinor: true))
                }
                checkpointCount = count
            }
        }
        watch(until: plan.durationNanoseconds / 3)
        if isCluster {
            try server.kill(server.leaderIndex())
            marks.append(Chart.Mark(name: "leader killed", x: Double(elapsed)))
        } else if server.recipe.isAviary {
            marks.append(Chart.Mark(name: "snapshot, from and to", x: Double(elapsed)))
            try server.takeSnapshot()
            marks.append(Chart.Mark(name: "snapshot, from and to", x: Double(elapsed)))
        }
        // Replies that were in flight at the kill do not prove that the cluster has recovered.
        let settled = isCluster ? elapsed + 200_000_000 : 0
        watch(until: plan.durationNanoseconds)
        let result = try load.value()
        guard server.endedCount == (isCluster ? 1 : 0) else {
            throw BenchmarkError("a server process exited unexpectedly")
        }
        guard let span = result.replySpan, span.last > settled else {
            throw BenchmarkError("the server did not recover before the round ended; increase --seconds")
        }
        return result
    }
}
