package import CoreTypes

/// Reports read performance only, excluding concurrent writes, relative to the primary server.
extension ComparisonReport {
    private static let readMetrics: [RoundResult.Metric] = [.readRate, .readP50, .readP99]

    /// Returns a table with one row for each workload and server.
    package func readsText(_ outcomes: [ServerComparison.Outcome]) -> String {
        let base = names[primary]
        var table = TextTable(
            ["workload", "server", "read rate", "of \(base)", "range", "p50", "x \(base)", "p99", "x \(base)"],
            leftCount: 2)
        func percent(_ share: Double) -> String { Format.decimal(share * 100, 1) }
        for outcome in outcomes {
            for (index, rounds) in outcome.rounds.enumerated() {
                let cells = Self.readMetrics.flatMap { metric in
                    let (median, share) = (rounds.median(metric), outcome.ratio(metric, of: index, to: primary))
                    guard metric == .readRate else { return [Format.time(median), Format.ratio(share.median)] }
                    return [Format.rate(median), "\(percent(share.median)) %", "\(share.range(percent)) %"]
                }
                table.add([index == 0 ? outcome.workload.description : "", names[index]] + cells)
            }
        }
        return table.text
    }

    /// Returns the rows of `readsText` as JSON.
    package func readsJSON(_ outcomes: [ServerComparison.Outcome]) -> JSONValue {
        .list(outcomes.flatMap { outcome in names.indices.map { readsJSON(outcome, server: $0) } })
    }

    private func readsJSON(_ outcome: ServerComparison.Outcome, server: Int) -> JSONValue {
        var members: [(String, JSONValue)] = [
            ("workload", .text(outcome.workload.description)), ("name", .text(names[server])),
            ("shareOf", .text(names[primary])),
        ]
        for metric in Self.readMetrics {
            let median = outcome.rounds[server].median(metric)
            let share = outcome.ratio(metric, of: server, to: primary).median
            members.append((metric.rawValue, .object([("median", .rounded(median)), ("share", .rounded(share))])))
        }
        return .object(members)
    }
}
