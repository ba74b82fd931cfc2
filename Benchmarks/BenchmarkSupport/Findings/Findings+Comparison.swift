import Glibc

/// Converts the outcomes of load comparisons into findings.
extension Findings {
    /// Adds the results of one workload on all servers, and any warnings about their reliability.
    package mutating func add(_ outcome: ServerComparison.Outcome, of recipes: [ServerRecipe], as subject: String) {
        for (recipe, rounds) in zip(recipes, outcome.rounds) { add(subject, recipe.name, rounds) }
        let doubts = ComparisonReport(recipes).notes(outcome)
        if !doubts.isEmpty { notes.append("\(subject): \(doubts.joined(separator: "; "))") }
    }

    /// Adds the results of one server. Costs are per write, or per read for a read-only workload. Unknown values are
    /// omitted.
    mutating func add(_ subject: String, _ server: String, _ rounds: [RoundResult]) {
        var metrics: [(String, RoundResult.Metric, Figure.Unit)] = [
            ("rate", .rate, .perSecond), ("p50", .p50, .nanoseconds), ("p99", .p99, .nanoseconds),
            ("p99.9", .p999, .nanoseconds),
        ]
        let usage = rounds.compactMap(\.server)
        if !usage.isEmpty {
            metrics.append(("CPU each", .timePerWrite, .nanoseconds))
            if rounds.allSatisfy({ $0.diskBytes != nil }) {
                metrics.append(("written each", .diskBytesPerWrite, .bytes))
            }
        }
        if rounds.contains(where: { !$0.counters.isEmpty }) { metrics.append(("syncs each", .syncsPerWrite, .count)) }
        for (name, metric, unit) in metrics { add(subject, server, name, unit, rounds.map { $0.value(metric) }) }
        if !usage.isEmpty { add(subject, server, "memory", .bytes, usage.map { Double($0.residentBytes) }) }
    }

    package static let freshnessSubject = "set, then get elsewhere"

    package mutating func add(_ freshness: [Freshness], of recipes: [ServerRecipe]) {
        for (recipe, found) in zip(recipes, freshness) where found.readCount > 0 {
            add(Self.freshnessSubject, recipe.name, "old values", .share, [found.staleShare])
        }
    }

    /// Measures and adds the stale-read rate of every server that is a cluster.
    package mutating func addFreshness(_ comparison: ServerComparison) throws {
        guard comparison.servers.contains(where: { $0.addresses.count > 1 }) else { return }
        add(
            try comparison.freshness(readCount: 600 * comparison.options.roundCount),
            of: comparison.servers.map(\.recipe))
    }

    /// Charts the latency percentiles of all rounds combined, up to the highest percentile that the sample size
    /// supports.
    package mutating func plotPercentiles(
        _ outcome: ServerComparison.Outcome, of recipes: [ServerRecipe], as subject: String
    ) {
        var chart = Chart(
            title: "\(subject): latency percentiles", x: Chart.Axis("percentile", .nines),
            y: Chart.Axis("latency", .nanoseconds, isLogarithmic: true))
        for (recipe, rounds) in zip(recipes, outcome.rounds) {
            let all = rounds.reduce(into: LatencyHistogram()) { $0.merge($1.result.latencies) }
            for nines in stride(from: 0, through: min(5, log10(Double(max(1, all.count)))), by: 0.1) {
                chart.add(recipe.name, x: nines, y: Double(all.percentile(1 - pow(10, -nines))))
            }
        }
        charts.append(chart)
    }
}
