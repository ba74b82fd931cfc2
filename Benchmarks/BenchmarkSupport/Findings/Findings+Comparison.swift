import Glibc

/// Converts the outcomes of load comparisons into findings.
extension Findings {
    /// Adds the results of one workload on all servers, and any warnings about their reliability.
    package mutating func add(_ outcome: ServerComparison.Outcome, of recipes: [ServerRecipe], as subject: String) {
        for (recipe, rounds) in zip(recipes, outcome.rounds) { add(subject, recipe.name, rounds) }
        label(subject, tree: outcome.tree)
        for (recipe, warmUp) in zip(recipes, outcome.warmUps) where recipe.needsLongWarmUp && !warmUp.isSteady {
            warn(unsteady: recipe.name)
        }
        let doubts = outcome.backgroundWork + ComparisonReport(recipes).notes(outcome)
        if !doubts.isEmpty { notes.append("\(subject): \(doubts.joined(separator: "; "))") }
    }

    mutating func warn(unsteady server: String) {
        warn("\(server) was not steady after a warm-up, so it may appear too slow; raise --warm-up-seconds")
    }

    /// Adds the results of one server. Costs are per write, or per read for a read-only workload. Unknown values are
    /// omitted.
    mutating func add(_ subject: String, _ server: String, _ rounds: [RoundResult]) {
        func put(_ name: String, _ unit: Figure.Unit, _ value: (RoundResult) -> Double) {
            add(subject, server, name, unit, rounds.map(value))
        }
        put("rate", .perSecond) { $0.value(.rate) }
        put("p50", .nanoseconds) { $0.value(.p50) }
        put("p99", .nanoseconds) { $0.value(.p99) }
        put("p99.9", .nanoseconds) { $0.value(.p999) }
        let usage = rounds.compactMap(\.server)
        if !usage.isEmpty {
            put("CPU each", .nanoseconds) { $0.value(.timePerWrite) }
            put("written each", .bytes, \.serverBytesPerWrite)
        }
        if rounds.contains(where: { !$0.counters.isEmpty }) { put("syncs each", .count) { $0.value(.syncsPerWrite) } }
        if rounds.contains(where: { $0.result.notificationCount > 0 }) {
            put("notifications", .perSecond) {
                Double($0.result.notificationCount) * 1e9 / Double($0.result.elapsedNanoseconds)
            }
        }
        checkNoise(rounds.map(\.otherCores))
        if !usage.isEmpty { add(subject, server, "memory", .bytes, usage.map { Double($0.residentBytes) }) }
    }

    package static let freshnessSubject = "set, then get elsewhere"

    package mutating func add(_ freshness: [Freshness], of recipes: [ServerRecipe]) {
        for (recipe, found) in zip(recipes, freshness) where found.readCount > 0 {
            add(Self.freshnessSubject, recipe.name, "old values", .share, [found.staleShare])
            for (role, share) in found.staleSharesByRole {
                add(Self.freshnessSubject, recipe.name, "old values, set through \(role)", .share, [share])
            }
            label(Self.freshnessSubject, tree: "one hot key")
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
