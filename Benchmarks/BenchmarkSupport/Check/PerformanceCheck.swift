import ToolOutput

/// Measures one server or cluster at rising loads, and finds its bottlenecks.
package struct PerformanceCheck {
    private struct Series {
        let name: String
        let workload: Workload
        /// The highest rate of a check that must not saturate the servers.
        let lightRate: Int
    }

    private static let percents = [10, 25, 50, 75, 100]
    private static let terms = [
        "a ping reaches only the client's server; a sync request is ZooKeeper's sync call, which also crosses the links "
            + "between the servers; a disk sync is the server's own fsync of its transaction log",
        "a disk sync is a mean, and the other single requests are medians, so a few slow syncs can make it the longest",
    ]
    private static let lockClientCounts = [1, 4, 16]

    private let comparison: ServerComparison
    private let server: MeasuredServer
    private let saturates: Bool
    private let single: WriteLatency
    private let stepCount: Int
    private var stepNumber = 0
    /// Nil if the servers kept up with the writes.
    private var highestWriteRate: Double?
    private var conclusions: [String] = []
    package private(set) var findings = Findings()
    /// The bottleneck of each series, or nil if the servers kept up with it.
    package private(set) var bottlenecks: [(series: String, found: Bottleneck?)] = []

    /// The limit on the throughput of writes if the check reached it, and otherwise on their latency.
    package var limit: Bottleneck { throughputLimit ?? latencyLimit }
    private var throughputLimit: Bottleneck? { bottlenecks.first { $0.series == "writes" }?.found }
    package var latencyLimit: Bottleneck { .ofLatency(single) }

    /// Runs the check on the experiment's only server, and removes its data.
    package init(_ experiment: Experiment, saturates: Bool) throws {
        let all = [
            Series(name: "reads", workload: Workload(.get, 16, 8), lightRate: 4000),
            Series(name: "writes", workload: Workload(.set, 16, 8), lightRate: 1000),
            Series(name: "lists", workload: try Workload(parsing: "list/16x8"), lightRate: 1000),
        ]
        self.saturates = saturates
        stepCount = all.count * Self.percents.count + Self.lockClientCounts.count
        let comparison = try ServerComparison(experiment, workloads: all.map(\.workload))
        defer { comparison.stop() }
        self.comparison = comparison
        let server = comparison.servers[0]
        self.server = server
        let probes = try server.labelingErrors { try Self.probe(server, experiment.options) }
        single = WriteLatency(probes)
        for series in all { try measure(series) }
        try server.labelingErrors { try measureLocks() }
        record(probes)
        let tree = try comparison.label(all[0].workload)
        findings.notes +=
            comparison.notes + [
                "tree: \(tree), with values of \(experiment.options.valueByteCount) bytes"
                    + (tree.hasSuffix("hot keys") ? "; hot keys means that it fits in every cache" : ""),
                "16 connections have up to 8 requests in flight each, and a list has 100 children",
                "the clients of a lock release it at once; its latency is the time to acquire it",
            ]
        findings.notes += Set(probes.compactMap(\.release)).sorted().map { "server version: \($0)" } + Self.terms
        let latency = "Write latency is limited by \(latencyLimit.resource.text). \(latencyLimit.evidence)"
        let keptUp = bottlenecks.contains { $0.found == nil }
        let advice = keptUp ? ["To find the highest rates, add --saturate, which slows down other clients."] : []
        let queueing =
            "A saturated step keeps a fixed number of requests in flight, and the other steps are shares of its rate. Its latency omits the queueing that they include, so it can be lower than theirs."
        findings.conclusions = [headline, verdict, latency] + conclusions + (saturates ? [queueing] : []) + advice
    }

    private var headline: String {
        let single = "A single write takes \(Format.time(single.total))"
        guard let rate = highestWriteRate else { return "\(single), limited by \(limit.resource.text)" }
        return "\(single), and writes reach \(Format.rate(rate)), limited by \(limit.resource.text)"
    }

    /// Locks and elections take a few writes in a row.
    private var verdict: String {
        switch single.total {
        case ..<10e6: "That write latency is good: below 10 ms, locks and leader elections are quick."
        case ..<100e6: "That write latency is usable, but above 10 ms, contended locks are slow."
        default: "That write latency is poor: above 100 ms, clients are likely to time out under load."
        }
    }

    private static func probe(_ server: MeasuredServer, _ options: ServerComparison.Options) throws -> [WriteLatency
        .Probe]
    {
        _ = server.waitUntilIdle()
        return try server.addresses.map { address in
            ProgressReporter.step("timing single requests at \(address)")
            return try WriteLatency.Probe(
                of: server, at: address, valueByteCount: options.valueByteCount,
                nanoseconds: options.roundNanoseconds / 8)
        }
    }

    private mutating func record(_ probes: [WriteLatency.Probe]) {
        for (address, probe) in zip(server.addresses, probes) {
            let name = "\(address)" + (probe.status.role.map { " (\($0))" } ?? "")
            let times = [
                ("ping", probe.ping), ("sync request", probe.syncRequest), ("write", probe.write),
                ("disk sync", probe.diskSync),
            ]
            for case (let figure, let time?) in times {
                findings.add("single requests", name, figure, .nanoseconds, [time])
            }
        }
        if probes.allSatisfy({ $0.diskSync == nil }) {
            findings.notes.append("mntr reports no sync times, so the disk's time is inferred from the requests alone")
        }
        if !single.separatesLinks {
            findings.warn("the disk's time includes the links, because only the leader was given; list a follower too")
        }
    }

    private func run(_ workload: Workload, share: Double = 1) throws -> RoundResult {
        let nanoseconds = UInt64(share * Double(comparison.options.roundNanoseconds))
        return try comparison.measureAtOnce(server, workload, nanoseconds: nanoseconds, seed: monotonicNanoseconds())
    }

    private mutating func measure(_ series: Series) throws {
        let lastStep = stepNumber + Self.percents.count
        defer { stepNumber = lastStep }
        // A warm-up.
        _ = try run(saturates ? series.workload : series.workload.at(series.lightRate / 10), share: 0.4)
        findings.charts.append(Self.chart(series.name, over: Chart.Axis("requests scheduled", .perSecond)))
        let saturated = try saturates ? saturate(series) : approach(series)
        if stepNumber < lastStep { ProgressReporter.step("\(series.name) fell behind; skipping the higher rates") }
        let found = saturated.map { Bottleneck.ofThroughput(.init($0, of: series.workload), single) }
        bottlenecks.append((series.name, found))
        let title = series.name.prefix(1).uppercased() + series.name.dropFirst()
        if let saturated, let found {
            if series.workload.writes { highestWriteRate = saturated.result.rate }
            findings.checkNoise([saturated.otherCores])
            conclusions.append(
                "\(title) reach \(Format.rate(saturated.result.rate)), limited by \(found.resource.text). \(found.evidence)"
            )
        } else {
            conclusions.append(
                "\(title) keep up with \(Format.rate(Double(series.lightRate))), the highest rate tried.")
        }
    }

    /// Finds the highest rate with a closed loop, and then measures fractions of it. Returns the closed loop.
    private mutating func saturate(_ series: Series) throws -> RoundResult {
        ProgressReporter.step("finding the highest rate of \(series.name)")
        let highest = try run(series.workload)
        for percent in Self.percents.dropLast() {
            let rate = max(1, Int(highest.result.rate) * percent / 100)
            let result = try run(series.workload.at(rate)).result
            record("\(series.name), \(percent) % load", rate: result.rate, result.latencies, x: rate)
        }
        record("\(series.name), saturated", rate: highest.result.rate, highest.result.latencies)
        return highest
    }

    /// Raises the rate up to the light one. Stops at a step in which the servers fall behind, and returns it.
    private mutating func approach(_ series: Series) throws -> RoundResult? {
        let alone = series.workload.writes ? single.total : single.client
        for rate in Self.percents.map({ series.lightRate * $0 / 100 }) {
            let round = try run(series.workload.at(rate))
            record("\(series.name) at \(rate)/s", rate: round.result.rate, round.result.latencies, x: rate)
            // Only a queue that lasts for most of the step raises the median so far.
            if round.value(.p50) > Bottleneck.batchingFactor * alone + 50e6 { return round }
            // A short step ends sooner. By Little's law, it already needs more requests in flight than it may have.
            let inFlightCountMax = series.workload.connectionCount * series.workload.outstandingCount
            if Double(rate) * round.value(.p50) / 1e9 > Double(inFlightCountMax) { return round }
        }
        return nil
    }

    private mutating func measureLocks() throws {
        findings.charts.append(Self.chart("locks", over: Chart.Axis("clients of one lock", .count)))
        for count in Self.lockClientCounts {
            let crowd = try Crowd(count, at: server.addresses, timeoutMilliseconds: 40_000)
            for member in crowd.members { member.keptByteCount = .max }
            let lock = LockRecipe(root: server.recipe.root)
            let rate = try lock.run(crowd, nanoseconds: comparison.options.roundNanoseconds)
            try crowd.close()
            record("locks, \(count) client\(count == 1 ? "" : "s")", rate: rate, lock.waits, x: count)
            guard count == Self.lockClientCounts.last else { continue }
            conclusions.append("A lock with \(count) clients is handed over at \(Format.rate(rate)).")
        }
    }

    private static func chart(_ name: String, over axis: Chart.Axis) -> Chart {
        Chart(title: "Latency of \(name)", x: axis, y: Chart.Axis("latency", .nanoseconds, isLogarithmic: true))
    }

    /// Adds a step to the progress and the table, and at `x` to the last chart.
    private mutating func record(_ subject: String, rate: Double, _ latencies: LatencyHistogram, x: Int? = nil) {
        stepNumber += 1
        var progress = "\(stepNumber)/\(stepCount) \(subject): \(Format.rate(rate))"
        findings.add(subject, server.name, "rate", .perSecond, [rate])
        for (name, share) in [("p50", 0.5), ("p99", 0.99)] {
            let time = Double(latencies.percentile(share))
            findings.add(subject, server.name, name, .nanoseconds, [time])
            if let x { findings.charts[findings.charts.count - 1].add(name, x: Double(x), y: time) }
            progress += ", \(name) \(Format.time(time))"
        }
        findings.add(subject, server.name, "max", .nanoseconds, [Double(latencies.maximum)])
        ProgressReporter.step(progress)
    }
}
