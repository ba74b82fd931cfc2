package import CoreTypes

/// Formats the outcomes of a comparison as text or JSON.
package struct ComparisonReport {
    let names: [String]
    /// The index of the server that the others are compared with: the first aviaryd, or else the first server.
    package let primary: Int
    private let recipes: [ServerRecipe]

    package init(_ recipes: [ServerRecipe]) {
        self.recipes = recipes
        names = recipes.map(\.name)
        primary = recipes.firstIndex(where: \.isAviary) ?? 0
    }

    /// The pairs of servers whose ratios are reported. The primary and the first TLS server are each compared with
    /// every other server.
    private var pairs: [(server: Int, reference: Int)] {
        let secure = recipes.firstIndex { $0.tls != nil }.flatMap { $0 == primary ? nil : $0 }
        return [primary, secure].compactMap { $0 }.flatMap { server in
            names.indices.filter { $0 != server }.map { (server, $0) }
        }
    }

    /// Returns the result table, bar chart and ratios of one workload.
    package func text(_ outcome: ServerComparison.Outcome) -> String {
        var table = TextTable([
            outcome.workload.description, "rate", "+-", "p50", "p99", "p99.9", "max", "slowest 0.1 s", "server CPU",
            "generator CPU", "other CPU", "RSS",
        ])
        for (index, rounds) in outcome.rounds.enumerated() {
            let (rate, usage) = (rounds.spread(.rate), rounds.compactMap(\.server))
            var row = [names[index], Format.rate(rate.median), "\(Format.decimal(rate.relativeHalfWidth * 100, 0)) %"]
            row += [.p50, .p99, .p999, .max].map { Format.time(rounds.median($0)) }
            row += [
                Format.rate(rounds.median(.slowest)),
                usage.isEmpty ? "-" : Format.decimal(rounds.median(.serverCPU), 2),
                Format.decimal(rounds.median(.generatorCPU), 2),
                Format.decimal(rounds.median(.othersCPU) + rounds.median(.stolenCPU), 2),
                usage.last.map { Format.bytes(Double($0.residentBytes)) } ?? "-",
            ]
            table.add(row)
        }
        return
            ([table.text, "  tree: \(outcome.tree)"] + ratioLines(outcome) + costLines(outcome) + counterLines(outcome))
            .joined(separator: "\n")
    }

    private func ratioLines(_ outcome: ServerComparison.Outcome) -> [String] {
        var lines: [String] = []
        let highest = outcome.rounds.map { $0.median(.rate) }.max() ?? 0
        let width = names.map(\.count).max() ?? 0
        for (index, rounds) in outcome.rounds.enumerated() {
            let rate = rounds.median(.rate)
            let name = names[index] + String(repeating: " ", count: width - names[index].count)
            lines.append("  \(name) \(Format.bar(rate, of: highest, width: 50)) \(Format.rate(rate))")
        }
        for (server, index) in pairs {
            let parts = [RoundResult.Metric.rate, .p50, .p99].map { metric in
                "\(metric.rawValue) \(outcome.ratio(metric, of: server, to: index).text(Format.ratio))"
            }
            lines.append("  \(names[server]) / \(names[index]): \(parts.joined(separator: ", "))")
        }
        return lines + (outcome.backgroundWork + notes(outcome)).map { "  note: \($0)" }
    }

    /// Returns warnings about conditions that make the results unreliable.
    func notes(_ outcome: ServerComparison.Outcome) -> [String] {
        var lines: [String] = []
        for (name, rounds) in zip(names, outcome.rounds) where rounds.contains(where: { $0.result.unsent.count > 0 }) {
            lines.append("\(name) could not sustain the request rate, so its latencies are lower bounds")
        }
        for (index, count) in outcome.repeatCounts.enumerated() where count > 0 {
            lines.append("\(count) rounds of \(names[index]) were repeated because of other CPU load")
        }
        for (index, count) in outcome.stallCounts.enumerated() where count > 0 {
            lines.append("\(names[index]) stopped replying \(count) times; those runs were repeated")
        }
        for (index, rounds) in outcome.rounds.enumerated() {
            let others = Spread(rounds.map(\.otherCores)).median
            if others > ServerComparison.Options().othersMax {
                lines.append(
                    "other load used \(Format.decimal(others, 2)) cores during the rounds of \(names[index]);"
                        + " repeat the run on an idle machine")
            }
        }
        for (index, warmUp) in outcome.warmUps.enumerated() where !warmUp.isSteady {
            lines.append(
                "\(names[index]) had no steady throughput after \(Format.decimal(warmUp.seconds, 0)) s of warm-up")
        }
        return lines
    }

    /// The counters of disk activity and background work. `mntr` does not say which of its metrics only grow.
    private static let reportedCounters = [
        "zk_checkpoint_count", "zk_checkpoint_failures", "zk_checkpoints_held", "zk_cnt_fsynctime", "zk_sum_fsynctime",
        "zk_log_group_count", "zk_log_segments_created", "zk_log_segments_recycled", "zk_cnt_snapshottime",
        "zk_sum_snapshottime", "zk_snapshot_error_count", "zk_snapshot_needs", "zk_snapshots_installed",
        "zk_snapshot_bytes_received", "zk_snapshot_bytes_sent",
    ]

    private func counterLines(_ outcome: ServerComparison.Outcome) -> [String] {
        outcome.rounds.indices.compactMap { index in
            guard case .aviaryd = recipes[index].program else { return nil }
            let rounds = outcome.rounds[index]
            let moved = Set(rounds.flatMap { $0.counters.keys }).intersection(Self.reportedCounters)
            guard !moved.isEmpty else { return nil }
            let parts = moved.sorted().map { name in
                let values = rounds.map { Format.decimal($0.counters[name] ?? 0, 0) }
                return "\(name) +\(values.joined(separator: "/"))"
            }
            return "  \(names[index]) counters, by round: \(parts.joined(separator: ", "))"
        }
    }

    /// Returns every round of a workload as JSON.
    package func json(of outcome: ServerComparison.Outcome) -> JSONValue {
        let servers = names.indices.map { index in
            JSONValue.object([
                ("name", .text(names[index])), ("warmUpSeconds", .rounded(outcome.warmUps[index].seconds)),
                ("isSteady", .flag(outcome.warmUps[index].isSteady)),
                ("repeatedRounds", .integer(outcome.repeatCounts[index])),
                ("stalledRuns", .integer(outcome.stallCounts[index])),
                ("rounds", .list(outcome.rounds[index].map(json))),
            ])
        }
        return .object([
            ("workload", .text(outcome.workload.description)), ("tree", .text(outcome.tree)),
            ("servers", .list(servers)), ("ratios", .list(pairs.map { ratios(outcome, of: $0, to: $1) })),
        ])
    }

    private func json(_ round: RoundResult) -> JSONValue {
        var members: [(String, JSONValue)] = RoundResult.Metric.allCases.map { metric in
            (metric.rawValue, .rounded(round.value(metric)))
        }
        members += [
            ("completed", .integer(round.result.completedCount)),
            ("unsent", .integer(round.result.unsent.count)),
            ("sampled", .integer(round.result.sampledCount)),
            ("notifications", .integer(round.result.notificationCount)),
            ("readP50", .integer(round.result.reads.percentile(0.5))),
            ("readP99", .integer(round.result.reads.percentile(0.99))),
            ("writeP50", .integer(round.result.writes.percentile(0.5))),
            ("writeP99", .integer(round.result.writes.percentile(0.99))),
        ]
        if let bytes = round.diskBytes { members.append(("diskBytes", .integer(bytes))) }
        if let server = round.server {
            members += [
                ("serverSwitches", .integer(server.switchCount)),
                ("serverWrittenBytes", .integer(server.writtenBytes)),
                ("serverResidentBytes", .integer(server.residentBytes)),
                ("serverAnonymousBytes", .integer(server.anonymousBytes)),
            ]
        }
        return .object(members + [("counters", .rounded(round.counters))])
    }

    private func ratios(_ outcome: ServerComparison.Outcome, of server: Int, to reference: Int) -> JSONValue {
        var members: [(String, JSONValue)] = [("of", .text(names[server])), ("to", .text(names[reference]))]
        for metric in [.rate, .p50, .p99, .p999] + RoundResult.Metric.costs {
            let ratio = outcome.ratio(metric, of: server, to: reference)
            let parts = [("median", ratio.median), ("lowest", ratio.lowest), ("highest", ratio.highest)]
            members.append((metric.rawValue, .object(parts.map { ($0, .rounded($1)) })))
        }
        return .object(members)
    }
}

/// Reports the cost of each request in CPU time, system calls and disk writes.
extension ComparisonReport {
    private static let titles: [RoundResult.Metric: String] = [
        .timePerWrite: "CPU", .switchesPerWrite: "switches", .readCallsPerWrite: "read calls",
        .writeCallsPerWrite: "write calls", .bytesPerWrite: "charged B", .diskBytesPerWrite: "disk B",
        .syncsPerWrite: "log syncs",
    ]

    /// Returns the cost table. It covers only the servers that this tool started.
    func costLines(_ outcome: ServerComparison.Outcome) -> [String] {
        let request = outcome.workload.writes ? "write" : "read"
        let kind = outcome.workload.kind
        let others = [.mixed, .zipf].contains(kind) ? " and its nine reads" : kind == .half ? " and its read" : ""
        let costs = RoundResult.Metric.costs
        var table = TextTable(
            ["per \(request)\(others)"] + costs.map { Self.titles[$0] ?? $0.rawValue } + ["\(request)s per log sync"])
        for (index, rounds) in outcome.rounds.enumerated() where rounds.contains(where: { $0.server != nil }) {
            let batches = rounds.filter { $0.syncCount > 0 }.map { $0.costDivisor / $0.syncCount }
            table.add(
                [names[index]] + costs.map { Self.text($0, rounds.median($0)) }
                    + [batches.isEmpty ? "-" : Format.decimal(Spread(batches).median, 1)])
        }
        return table.rows.isEmpty ? [] : ["", table.text]
    }

    private static func text(_ metric: RoundResult.Metric, _ value: Double) -> String {
        switch metric {
        case .rate: Format.rate(value)
        case .p50, .p99, .p999, .timePerWrite: Format.time(value)
        case .bytesPerWrite, .diskBytesPerWrite: Format.bytes(value)
        case .syncsPerWrite where value == 0: "-"
        default: Format.decimal(value, value < 0.1 ? 4 : value < 10 ? 2 : 0)
        }
    }
}

/// Summarizes all workloads of a run in one table.
extension ComparisonReport {
    /// Compares the primary server with ZooKeeper, using the best ZooKeeper variant for each metric. Returns nil if the
    /// run has no ZooKeeper.
    package func summary(_ outcomes: [ServerComparison.Outcome]) -> String? {
        let references = names.indices.filter { $0 != primary && names[$0].hasPrefix("zookeeper") }
        guard !references.isEmpty else { return nil }
        let title = references.count == 1 ? names[references[0]] : "zookeeper"
        let metrics: [RoundResult.Metric] = [.rate, .p50, .p99]
        var table = TextTable(
            ["workload"] + metrics.flatMap { ["\(names[primary]) \($0.rawValue)", title, "ratio"] })
        for outcome in outcomes {
            let cells = metrics.flatMap { metric in
                let own = outcome.rounds[primary].median(metric)
                let best = references.map { outcome.rounds[$0].median(metric) }
                let reference = (metric.isSmallerBetter ? best.min() : best.max()) ?? 0
                let ratio = outcome.worstRatio(metric, of: primary, to: references) ?? 0
                return [Self.text(metric, own), Self.text(metric, reference), Format.ratio(ratio)]
            }
            table.add([outcome.workload.description] + cells)
        }
        return table.text
    }
}
