import ArgumentParser
import BenchmarkSupport

/// Measures latency against throughput.
struct SweepCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sweep",
        abstract: "Find the highest throughput at which the p99 latency stays within a bound.",
        discussion: """
            A closed loop first measures each server's maximum throughput. Open loops then approach it in even \
            steps, and the step in which the bound is exceeded is bisected. Latency is measured from each request's \
            scheduled time. A rate passes if, in the median of its rounds, the p99 is within the bound and 98 % of \
            requests are answered before the round ends.

            Example:
              aviary-bench sweep --workload mixed/16x64 --p99-milliseconds 2
            """)

    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "Workload to run, without @RATE.")
    var workload = "set/16x64"
    @Option(name: .customLong("p99-milliseconds"), help: "Upper bound for the p99 latency.")
    var p99Milliseconds = 5.0
    @Option(help: "Number of evenly spaced rates to try.")
    var steps = 6
    @Option(help: "Number of bisection steps.")
    var halvings = 3
    @Option(help: "Number of replicas of each server.")
    var replicas = 1
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var delays: DelayOptions
    @OptionGroup(title: "Running servers") var running: WorkspaceOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(p99Milliseconds, in: 0.001...60_000, "--p99-milliseconds")
        try check(steps, in: 1...100, "--steps")
        try check(halvings, in: 0...20, "--halvings")
        try check(replicas, in: 1...9, "--replicas")
        try validating(parsed)
    }

    private func parsed() throws -> ([ServerRecipe], Workload) {
        let recipes = try choice.recipes(servers, replicaCount: replicas, valueByteCount: options.valueByteCount)
        let workload = try Workload(parsing: workload)
        guard workload.ratePerSecond == nil, !workload.kind.grows else {
            throw BenchmarkError("--workload must not have @RATE, and must not be create, sequential or delete")
        }
        try workload.at(1).check(recipes, usualByteCount: options.valueByteCount)
        return (try delays.added(to: recipes), workload)
    }

    func run() throws {
        let (recipes, workload) = try parsed()
        let experiment = Experiment(
            try running.applied(to: recipes), options.options(for: recipes), directory: try common.prepareDirectory())
        try common.show(
            "sweep \(workload)" + (replicas > 1 ? ", \(replicas) servers" : ""),
            experiment.sweep(workload, p99Nanoseconds: p99Milliseconds * 1e6, stepCount: steps, halvingCount: halvings))
    }
}
