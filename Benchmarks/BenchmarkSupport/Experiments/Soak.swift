import ToolOutput

/// Loads a three-server aviaryd cluster for a long time, through snapshots and failovers, and looks for drift.
///
/// Server 1 is never killed, because a restart would hide a leak. Memory, disk and descriptors are sampled there.
package struct Soak {
    /// A sampled quantity, and the bound on its ratio between the last and the second quarter of the run.
    private struct Series {
        var name: String
        var unit: Figure.Unit
        var limit: Goal.Limit?
        var values: [Double] = []
    }

    private enum Event: String {
        case snapshot
        case failover = "leader killed"
    }

    private let experiment: Experiment
    private let workload: Workload
    private let eventInterval: Int

    /// Each of the experiment's rounds is one sample.
    ///
    /// - Parameter eventInterval: the number of samples per event. Snapshots and failovers alternate.
    package init(_ experiment: Experiment, workload: Workload, eventInterval: Int) {
        (self.experiment, self.workload, self.eventInterval) = (experiment, workload, eventInterval)
    }

    package func run() throws -> Findings {
        try experiment.withServers(for: [workload]) { comparison, findings in
            try comparison.servers[0].labelingErrors { try observe(comparison, &findings) }
        }
    }

    private func observe(_ comparison: ServerComparison, _ findings: inout Findings) throws {
        let (server, sampleCount) = (comparison.servers[0], experiment.options.roundCount)
        var series = [
            Series(name: "rate", unit: .perSecond, limit: .atLeast(0.9)),
            Series(name: "p99", unit: .nanoseconds, limit: .atMost(1.5)),
            Series(name: "anonymous memory", unit: .bytes, limit: .atMost(1.2)),
            Series(name: "disk", unit: .bytes, limit: .atMost(1.25)),
            Series(name: "descriptors", unit: .count, limit: .atMost(1.25)),
            // The generator does not age, so this series indicates changes in the machine's speed.
            Series(name: "generator CPU each", unit: .nanoseconds),
        ]
        var (times, marks, noise, pause) = ([Double](), [Chart.Mark](), [Double](), 0 as UInt64)
        var counters = try settledCounters(server)
        var totals = ["zk_checkpoint_count": 0.0, "zk_snap_count": 0, "zk_scrub_count": 0]
        let startedAt = monotonicNanoseconds()
        var elapsed: Double { Double(monotonicNanoseconds() - startedAt) }
        for sample in 1...sampleCount {
            let (number, rest) = sample.quotientAndRemainder(dividingBy: eventInterval)
            let event: Event? = rest != 0 ? nil : number.isMultiple(of: 2) ? .failover : .snapshot
            let processes = server.processes
            let round = try measure(comparison, sample: sample, event) { happened in
                marks.append(Chart.Mark(name: happened.rawValue, x: elapsed, isMinor: happened == .snapshot))
            }
            let later = try settledCounters(server, znodeCount: counters[0]["zk_znode_count"])
            for index in later.indices {
                let earlier = processes[index] == server.processes[index] ? counters[index] : [:]
                for name in totals.keys { totals[name, default: 0] += (later[index][name] ?? 0) - (earlier[name] ?? 0) }
            }
            counters = later
            let values = [
                round.value(.rate), round.value(.p99), Double(ProcessUsage(processes: [processes[0]]).anonymousBytes),
                Double(ScratchDirectory.byteCount(server.dataDirectory())),
                Double(ScratchDirectory.names(in: "/proc/\(processes[0])/fd").count),
                Double(round.generator.processorNanoseconds) / Double(max(1, round.result.latencies.count)),
            ]
            for index in series.indices { series[index].values.append(values[index]) }
            times.append(elapsed)
            pause = max(pause, round.result.pauseNanosecondsMax)
            // A killed process takes its CPU time with it.
            if event != .failover { noise.append(round.otherCores) }
            let shown = zip(series, values).map { "\($0.name) \($0.unit.text($1))" }
            ProgressReporter.step("sample \(sample)/\(sampleCount): \(shown.joined(separator: ", "))")
        }
        for one in series { report(one, of: server.name, times, marks, &findings) }
        let failoverCount = Double(marks.count { !$0.isMinor })
        for (name, count) in [
            ("failovers", failoverCount), ("checkpoints", totals["zk_checkpoint_count"]),
            ("snapshots", totals["zk_snap_count"]), ("scrubs", totals["zk_scrub_count"]),
        ] {
            findings.add("whole run", server.name, name, .count, [count ?? 0])
            if count == 0 { findings.warn("the soak run had no \(name); increase --samples or --seconds") }
        }
        findings.add("whole run", server.name, "longest pause", .nanoseconds, [Double(pause)])
        for quarter in Self.comparedQuarters(of: noise) where !quarter.isEmpty { findings.checkNoise(quarter) }
    }

    /// Runs the load of one sample with new sessions. An event starts a tenth of the way in.
    private func measure(_ comparison: ServerComparison, sample: Int, _ event: Event?, mark: (Event) -> Void) throws
        -> RoundResult
    {
        let server = comparison.servers[0]
        let victim = try event == .failover ? killableLeader(of: server) : nil
        let place = try server.place(nil).enumerated().filter { $0.offset != victim }.map(\.element)
        var plan = try comparison.plan(server, workload, at: place)
        plan.seed &+= UInt64(sample)
        guard plan.mix != nil else { throw BenchmarkError("a soak run needs a workload file") }
        let meter = RoundMeter(server)
        // The load lasts for the plan's duration or until the event is over, whichever is later.
        let (duration, timer, stop) = (exchange(&plan.durationNanoseconds, with: 0), try PreciseTimer(), StopFlag())
        let load = try LoadRun(plan, stop: stop, atStart: meter.start)
        let startedAt = monotonicNanoseconds()
        let outcome = Result {
            guard let event else { return }
            timer.wait(until: startedAt + duration / 10)
            mark(event)
            guard let victim else { return try server.takeSnapshot() }
            server.kill(victim)
            // A start after a crash also schedules a scrub.
            try server.relaunch(victim)
            try server.waitUntilReady()
        }
        timer.wait(until: startedAt + duration)
        stop.raise()
        let result = Result { try load.finish(atEnd: meter.stop) }
        try outcome.get()
        try server.check(result.get())
        return meter.round(try result.get())
    }

    /// Returns the index of the leader, after transferring leadership away from server 1.
    private func killableLeader(of server: MeasuredServer) throws -> Int {
        var failure: any Error = BenchmarkError("it was elected again")
        for attempt in 0..<10 {
            let leader = try server.leaderIndex()
            if leader != 0 { return leader }
            do {
                try server.runControlTool(["cluster", "leader", server.dataDirectory(), "--to", "\(2 + attempt % 2)"])
            } catch { failure = error }
        }
        throw BenchmarkError("server 1 did not transfer its leadership", failure)
    }

    /// Returns each replica's counters after it has applied all writes. Throws if a replica is not intact.
    private func settledCounters(_ server: MeasuredServer, znodeCount: Double? = nil) throws -> [[String: Double]] {
        try server.synchronize()
        return try server.addresses.enumerated().map { index, address in
            let counters = try server.counters(at: address)
            let expectations = [
                ("zk_znode_count", znodeCount), ("zk_scrub_findings", 0), ("zk_snapshot_error_count", 0),
                ("zk_store_repairs", 0),
            ]
            for case (let name, let expected?) in expectations where counters[name, default: 0] != expected {
                throw BenchmarkError(
                    "server \(index + 1) reports \(name) \(Int(counters[name, default: 0])) instead of \(Int(expected))"
                )
            }
            return counters
        }
    }

    private func report(
        _ series: Series, of server: String, _ times: [Double], _ marks: [Chart.Mark], _ findings: inout Findings
    ) {
        findings.add("\(workload)", server, series.name, series.unit, series.values)
        findings.charts.append(
            Chart(
                title: "\(workload): \(series.name) over time", x: Chart.Axis("time", .nanoseconds),
                y: Chart.Axis(series.name, series.unit, isLogarithmic: series.unit == .nanoseconds),
                lines: [Chart.Line(name: server, x: times, y: series.values)], marks: marks))
        let medians = Self.comparedQuarters(of: series.values).map { Spread($0).median }
        let title = "drift: \(series.name), last quarter / second quarter"
        if let limit = series.limit {
            findings.evaluate(title, of: [medians[1]], to: [medians[0]], limit)
        } else {
            findings.notes.append("\(title): \(Format.ratio(medians[1] / max(1, medians[0])))")
        }
    }

    /// The second and the last quarter. The first is warm-up: the log and the snapshots grow to their steady size.
    private static func comparedQuarters(of values: [Double]) -> [[Double]] {
        let count = values.count / 4
        return [Array(values[count..<2 * count]), values.suffix(count)]
    }
}
