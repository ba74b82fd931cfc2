import ArgumentParser
import BenchmarkSupport

/// Measures latency against throughput.
struct SweepCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sweep",
        abstract: "Finds the highest rate at which the p99 stays within a bound.",
        discussion: """
            A closed loop shows what each server can do. Open loops then go up to that in even steps, and the step in \
            which the bound is lost is halved several times. Latencies count from when a request was due. A rate is \
            kept when, in the median of its rounds, the p99 is within the bound and 98 % are answered before the \
            round ends.

            Example:
              aviary-bench sweep --workload mixed/16x64 --p99-milliseconds 2
            """)

    @Option(help: "The servers, separated by commas; see help server.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "The workload, without a rate.")
    var workload = "set/16x64"
    @Option(name: .customLong("p99-milliseconds"), help: "The bound.")
    var p99Milliseconds = 5.0
    @Option(help: "How many even steps.")
    var steps = 6
    @Option(help: "How often a step is halved.")
    var halvings = 3
    @Option(help: "How many processes each server has.")
    var replicas = 1
    @OptionGroup var options: ComparisonOptions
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
            throw BenchmarkError("name a workload without a rate, which neither creates nor deletes")
        }
        try workload.at(1).check(recipes, usualByteCount: options.valueByteCount)
        return (recipes, workload)
    }

    func run() throws {
        let (recipes, workload) = try parsed()
        let experiment = Experiment(recipes, options.options(), directory: try common.prepareDirectory())
        try common.show(
            "sweep \(workload)" + (replicas > 1 ? ", \(replicas) servers" : ""),
            experiment.sweep(workload, p99Nanoseconds: p99Milliseconds * 1e6, stepCount: steps, halvingCount: halvings))
    }
}
