import ArgumentParser
import BenchmarkSupport

/// One comparison from its start to its verdict: servers started, workloads run, tables and JSON printed, bounds judged.
struct ComparisonRun {
    let title: String
    let recipes: [ServerRecipe]
    let workloads: [Workload]
    let placement: Placement?
    let options: ComparisonOptions
    let bounds: RequireOptions
    let common: CommonOptions
    let replicaCount: Int
    /// How many reads of each cluster are made elsewhere than the write before them.
    var freshReadCount = 0
    /// Whether more old answers than the best ZooKeeper gives are a failure.
    var mustBeFresh = false
    /// Whether the summary is that of the reads, as shares of the first server's.
    var comparesReads = false

    private struct Verdict {
        var requirement: Requirement
        var figure: Double?
        var holds: Bool { figure.map(requirement.holds) ?? false }
        var json: JSONValue {
            .object([
                ("requirement", .string(requirement.description)), ("figure", figure.map { .number($0) } ?? .null),
                ("holds", .boolean(holds)),
            ])
        }
    }

    /// Exits with 2 when a bound is not kept.
    func run() throws {
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        let report = ComparisonReport(recipes)
        common.print(machine.lines + [headline, ""])
        var settings = options.options(workloads, placement: placement)
        settings.measuresFloors = true
        let comparison = ServerComparison(settings, directory: directory)
        defer { comparison.stop() }
        try comparison.prepare(recipes)
        let agreements = comparison.servers.compactMap { server in server.tlsAgreement.map { (server.name, $0) } }
        if !agreements.isEmpty { common.print(agreements.map { "\($0): \($1), certificates on both sides" } + [""]) }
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
                ["old answers, when a set through one replica is read at once through another one:"]
                    + zip(recipes, freshness).map { "  \($0.name): \($1.text)" } + [""])
        }
        common.print(
            ["floors, measured before the rounds of each workload:"] + comparison.floors.lines.map { "  \($0)" })
        let verdicts = try judge(outcomes, report)
        var findings = Findings()
        findings.notes = [headline] + agreements.map { "\($0): \($1)" } + comparison.floors.lines
        for outcome in outcomes {
            findings.add(outcome, of: recipes, as: "\(outcome.workload)")
            findings.plotPercentiles(outcome, of: recipes, as: "\(outcome.workload)")
        }
        findings.add(freshness, of: recipes)
        let reads = comparesReads ? [("reads", report.readsJSON(outcomes))] : []
        let members: [(String, JSONValue)] = [
            ("tls", .object(agreements.map { ($0, .string($1)) })), ("replicas", .integer(replicaCount)),
            ("connections", placement.map { .string($0.rawValue) } ?? .null),
            ("tunedZooKeeper", .array(ServerRecipe.tunedOptions(replicaCount: replicaCount).map { .string($0) })),
            ("floors", comparison.floors.json), ("workloads", report.json(outcomes)),
            (
                "oldAnswers",
                .array(zip(recipes, freshness).map { .object([("name", .string($0.name)), ("figures", $1.json)]) })
            ),
            ("requirements", .array(verdicts.map(\.json))),
        ]
        try common.publish(title, findings, machine, options.json + reads + members)
        let isFresh = !mustBeFresh || isAsFresh(freshness, report.primary)
        if verdicts.contains(where: { !$0.holds }) || !isFresh { throw ExitCode(2) }
    }

    /// Whether the first server gives no more old answers than the ZooKeeper that gives the fewest.
    private func isAsFresh(_ freshness: [Freshness], _ primary: Int) -> Bool {
        let others = zip(recipes, freshness).filter { $0.0.name.hasPrefix("zookeeper") }.map(\.1.staleShare)
        let isKept = others.min().map { freshness[primary].staleShare <= $0 } ?? false
        common.print(["\(isKept ? "kept" : "NOT KEPT"): no more old answers than ZooKeeper"])
        return isKept
    }

    private var headline: String {
        let shape = replicaCount == 1 ? "one process each" : "\(replicaCount) processes each"
        let place =
            switch placement {
            case nil: ""
            case .spread: ", connections to all replicas in turn, the leader first"
            case .leader: ", connections to the leader alone"
            case .followers: ", connections to the followers in turn"
            }
        return "\(options.valueByteCount)-byte values, \(options.keys) znodes at depth \(options.depth),"
            + " \(options.rounds.count) rounds of \(options.rounds.seconds) s, \(shape)\(place)"
    }

    private func judge(_ outcomes: [ServerComparison.Outcome], _ report: ComparisonReport) throws -> [Verdict] {
        try bounds.requirements().map { requirement in
            let figure = requirement.figure(in: outcomes, names: recipes.map(\.name), primary: report.primary)
            let verdict = Verdict(requirement: requirement, figure: figure)
            let shown = figure.map { Figures.ratio($0) } ?? "not measured"
            common.print(["\(verdict.holds ? "kept" : "NOT KEPT"): \(requirement) (\(shown))"])
            return verdict
        }
    }
}
