/// A bound that a run must meet. For example, `set/16x8:rate>=3` requires at least three times ZooKeeper's throughput.
///
/// The bounded value is the median of the per-round ratios between the primary server and the server named after `@`.
/// The default reference is the best ZooKeeper variant in the run.
///
/// `counter(NAME)` is not a ratio. It is the counter's smallest increase in any round, or 0 if the counter does not
/// exist. The `zk_` prefix of the name is optional.
package struct Requirement: Sendable {
    package enum Subject: Sendable, Equatable {
        case ratio(RoundResult.Metric)
        case counter(String)
    }

    package let workload: Workload
    package let subject: Subject
    /// The name of the reference server. Nil selects every server whose name starts with `zookeeper`.
    package let reference: String?
    package let limit: Goal.Limit

    package init(parsing text: String) throws {
        func wrong(_ what: String) -> BenchmarkError {
            BenchmarkError(
                "'\(text)' is not a requirement (\(what)); use WORKLOAD:METRIC>=NUMBER or <=, for example"
                    + " set/16x8:rate>=3, set/1x1:p50@floor<=1.2 or set/64x32:counter(checkpoint_count)>=3")
        }
        let compact = text.filter { $0 != " " }
        guard let colon = compact.firstIndex(of: ":") else { throw wrong("no colon after the workload") }
        workload = try Workload(parsing: String(compact[..<colon]))
        guard let parsed = Goal.Limit.parse(compact[colon...].dropFirst()) else {
            throw wrong("no >= or <= with a number")
        }
        let parts = parsed.name.split(separator: "@", omittingEmptySubsequences: false)
        guard let name = parts.first, parts.count <= 2 else { throw wrong("no metric") }
        reference = parts.count == 2 ? String(parts[1]) : nil
        if name.hasPrefix("counter("), name.hasSuffix(")") {
            subject = .counter(String(name.dropFirst(8).dropLast()))
        } else if let metric = RoundResult.Metric(rawValue: String(name)) {
            subject = .ratio(metric)
        } else {
            throw wrong("valid metrics are \(RoundResult.Metric.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        limit = parsed.limit
    }

    /// Returns the measured value, or nil if the run did not measure it.
    package func figure(in outcomes: [ServerComparison.Outcome], names: [String], primary: Int) -> Double? {
        guard let outcome = outcomes.first(where: { $0.workload == workload }) else { return nil }
        switch subject {
        case .counter(let name):
            return outcome.rounds[primary].map { $0.counters[name] ?? $0.counters["zk_\(name)"] ?? 0 }.min()
        case .ratio(let metric):
            let references = names.indices.filter { index in
                index != primary && (reference.map { $0 == names[index] } ?? names[index].hasPrefix("zookeeper"))
            }
            return outcome.worstRatio(metric, of: primary, to: references)
        }
    }
}
