import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// The options and the run of `server`, `cluster` and `reads`. It starts the servers, runs the workloads, prints tables or
/// JSON, and evaluates the bounds.
struct ComparisonRun: ParsableArguments {
    @OptionGroup var options: ComparisonOptions
    @Option(
        help: """
            Exit with 2 unless this bound is met, such as 'set/16x8:rate>=3'. Bounds apply to the ratio to ZooKeeper, \
            or to the server given by @NAME. Can be repeated.
            """)
    var require: [String] = []
    @OptionGroup var delays: DelayOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws { try validating { try require.map(Requirement.init(parsing:)) } }

    func recipes(_ list: String, replicaCount: Int) throws -> [ServerRecipe] {
        try delays.added(to: choice.recipes(list, replicaCount: replicaCount, valueByteCount: options.valueByteCount))
    }

    /// Runs the comparison. Exits with 2 if a bound is missed.
    ///
    /// - Parameters:
    ///   - freshReadCount: the number of reads per cluster in the stale-read measurement.
    ///   - mustBeFresh: whether the run fails if reads are stale more often than with the best ZooKeeper.
    ///   - comparesReads: whether the summary shows only reads, relative to the primary server.
    func run(
        _ title: String, _ recipes: [ServerRecipe], _ list: String, placement: Placement? = nil,
        freshReadCount: Int = 0, mustBeFresh: Bool = false, comparesReads: Bool = false
    ) throws {
        let (workloads, replicaCount) = (try options.workloads(list, for: recipes), recipes[0].replicaCount)
        let headline = self.headline(replicaCount, placement)
        let directory = try common.prepareDirectory()
        let machine = MachineDescription(directory: directory)
        let report = ComparisonReport(recipes)
        common.print(machine.lines + [headline, ""])
        var settings = options.options(for: recipes)
        settings.placement = placement
        settings.measuresBaselines = true
        let comparison = try ServerComparison(Experiment(recipes, settings, directory: directory), workloads: workloads)
        defer { comparison.stop() }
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
        let verdicts = try evaluate(outcomes, names: recipes.map(\.name), primary: report.primary)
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
            ("floors", comparison.floors.json), ("workloads", .list(outcomes.map(report.json(of:)))),
            (
                "oldAnswers",
                .list(zip(recipes, freshness).map { .object([("name", .text($0.name)), ("figures", $1.json)]) })
            ),
            ("requirements", .list(verdicts.map(\.json))),
        ]
        try common.publish(title, findings, machine, options.json(keyCount: settings.keyCount) + reads + members)
        let isFresh = !mustBeFresh || isAsFresh(freshness, recipes, report.primary)
        if verdicts.contains(where: { !$0.holds }) || !isFresh { throw ExitCode(2) }
    }

    /// Returns true if the primary server's stale-read rate does not exceed that of the best ZooKeeper.
    private func isAsFresh(_ freshness: [Freshness], _ recipes: [ServerRecipe], _ primary: Int) -> Bool {
        let others = zip(recipes, freshness).filter { $0.0.name.hasPrefix("zookeeper") }.map(\.1.staleShare)
        let isKept = others.min().map { freshness[primary].staleShare <= $0 } ?? false
        return common.verdict(isKept, "no more stale reads than ZooKeeper")
    }

    private func headline(_ replicaCount: Int, _ placement: Placement?) -> String {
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

    private func evaluate(_ outcomes: [ServerComparison.Outcome], names: [String], primary: Int) throws -> [(
        holds: Bool, json: JSONValue
    )] {
        try require.map { text in
            let requirement = try Requirement(parsing: text)
            let figure = requirement.figure(in: outcomes, names: names, primary: primary)
            let shown = figure.map(Format.ratio) ?? "not measured"
            let holds = common.verdict(figure.map(requirement.limit.holds) ?? false, "\(text) (\(shown))")
            let number = figure.map { JSONValue.rounded($0) } ?? JSONValue.none
            return (holds, .object([("requirement", .text(text)), ("figure", number), ("holds", .flag(holds))]))
        }
    }
}
