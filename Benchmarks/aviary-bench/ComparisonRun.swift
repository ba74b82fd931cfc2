import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// Runs one comparison: starts the servers, runs the workloads, prints tables or JSON, and evaluates the bounds.
struct ComparisonRun {
    let title: String
    let recipes: [ServerRecipe]
    let workloads: [Workload]
    let placement: Placement?
    let options: ComparisonOptions
    let bounds: RequireOptions
    let common: CommonOptions
    let replicaCount: Int
    /// The number of reads per cluster in the stale-read measurement.
    var freshReadCount = 0
    /// Whether the run fails if reads are stale more often than with the best ZooKeeper.
    var mustBeFresh = false
    /// Whether the summary shows only reads, relative to the primary server.
    var comparesReads = false

    private struct Verdict {
        var requirement: Requirement
        var figure: Double?
        var holds: Bool { figure.map(requirement.holds) ?? false }
        var json: JSONValue {
            .object([
                ("requirement", .text(requirement.description)), ("figure", figure.map { .rounded($0) } ?? .none),
                ("holds", .flag(holds)),
            ])
        }
    }

    /// Runs the comparison. Exits with 2 if a bound is missed.
    func run() throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        let report = ComparisonReport(recipes)
        common.print(machine.lines + [headline, ""])
        var settings = options.options(for: recipes)
        (settings.workloads, settings.placement) = (workloads, placement)
        settings.measuresBaselines = true
        let comparison = ServerComparison(settings, directory: directory)
        defer { comparison.stop() }
        try comparison.prepare(recipes)
        let agreements = comparison.servers.compactMap { server in server.negotiatedTLS.map { (server.name, $0) } }
        let notes = comparison.notes
        if !notes.isEmpty { common.print(notes + [""]) }
        var outcomes: [ServerComparison.Outcome] = []
        for workload in workloads {
            let outcome = try comparison.run(workload)
            outcomes.append(outcome)
            common.print([report.text(outcome), ""])
        }
        if comparesReads {
            common.print([report.readsText(outcomes), ""])
        } else if outcomes.count > 1, let summary = report.summary(outcomes) {
            common.print([summary, ""])
        }
        let freshness = freshReadCount > 0 ? try comparison.freshness(readCount: freshReadCount) : []
        if !freshness.isEmpty {
            common.print(
                ["stale reads (a set on one replica, then an immediate get on another):"]
                    + zip(recipes, freshness).filter(\.0.checksContent).map { "  \($0.name): \($1.text)" } + [""])
        }
        common.print(
            ["baselines, measured before each workload:"] + comparison.floors.lines.map { "  \($0)" })
        let verdicts = try evaluate(outcomes, report)
        var findings = Findings()
        findings.notes = [headline] + notes + comparison.floors.lines
        for outcome in outcomes {
            findings.add(outcome, of: recipes, as: "\(outcome.workload)")
            findings.plotPercentiles(outcome, of: recipes, as: "\(outcome.workload)")
        }
        findings.add(freshness, of: recipes)
        let reads = comparesReads ? [("reads", report.readsJSON(outcomes))] : []
        let members: [(String, JSONValue)] = [
            ("tls", .object(agreements.map { ($0, .text($1)) })), ("replicas", .integer(replicaCount)),
            ("connections", placement.map { .text($0.rawValue) } ?? .none),
            ("tunedZooKeeper", .list(comparison.servers[0].recipe.tunedOptions.map { .text($0) })),
            ("floors", comparison.floors.json), ("workloads", report.json(outcomes)),
            (
                "oldAnswers",
                .list(zip(recipes, freshness).map { .object([("name", .text($0.name)), ("figures", $1.json)]) })
            ),
            ("requirements", .list(verdicts.map(\.json))),
        ]
        try common.publish(title, findings, machine, options.json(keyCount: settings.keyCount) + reads + members)
        let isFresh = !mustBeFresh || isAsFresh(freshness, report.primary)
        if verdicts.contains(where: { !$0.holds }) || !isFresh { throw ExitCode(2) }
    }

    /// Returns true if the primary server's stale-read rate does not exceed that of the best ZooKeeper.
    private func isAsFresh(_ freshness: [Freshness], _ primary: Int) -> Bool {
        let others = zip(recipes, freshness).filter { $0.0.name.hasPrefix("zookeeper") }.map(\.1.staleShare)
        let isKept = others.min().map { freshness[primary].staleShare <= $0 } ?? false
        common.print(["\(isKept ? "met" : "MISSED"): no more stale reads than ZooKeeper"])
        return isKept
    }

    private var headline: String {
        let shape = replicaCount == 1 ? "one process each" : "\(replicaCount) processes each"
        let place =
            switch placement {
            case nil: ""
            case .spread: ", connections spread over all replicas, leader first"
            case .leader: ", connections to the leader only"
            case .followers: ", connections spread over the followers"
            }
        return "\(options.valueByteCount)-byte values, paths of depth \(options.depth),"
            + " \(options.rounds.count) rounds of \(options.rounds.seconds) s, \(shape)\(place)"
    }

    private func evaluate(_ outcomes: [ServerComparison.Outcome], _ report: ComparisonReport) throws -> [Verdict] {
        try bounds.requirements().map { requirement in
            let figure = requirement.figure(in: outcomes, names: recipes.map(\.name), primary: report.primary)
            let verdict = Verdict(requirement: requirement, figure: figure)
            let shown = figure.map { Format.ratio($0) } ?? "not measured"
            common.print(["\(verdict.holds ? "met" : "MISSED"): \(requirement) (\(shown))"])
            return verdict
        }
    }
}
