import ArgumentParser
import BenchmarkSupport

/// Measures throughput over time.
struct TimelineCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timeline",
        abstract: "Measure throughput over time, across checkpoints and a failover or snapshot.",
        discussion: """
            A third of the way into each round, the cluster's leader is killed. Clients connect to the followers, \
            and disconnected clients try to open new sessions every 10 ms. With --replicas 1, aviaryd takes a \
            snapshot instead, using the aviaryctl in its directory. "longest pause" is the longest interval in which \
            no client received a reply.

            --report charts the last round with aviaryd's checkpoints, and --json includes its data points.

            Example:
              aviary-bench timeline --keys 100000 --seconds 15 --report report
            """)

    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "Workload to run, without @RATE.")
    var workload = "set/16x8"
    @Option(help: "Number of replicas of each server.")
    var replicas = 3
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var delays: DelayOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard replicas == 1 || 3...9 ~= replicas else { throw ValidationError("--replicas must be 1, or 3 to 9") }
        try validating {
            _ = try recipes()
            let workload = try Workload(parsing: workload)
            guard workload.ratePerSecond == nil, !workload.kind.grows, workload.file == nil, options.threads == 1 else {
                throw BenchmarkError(
                    "timeline needs --threads 1 and a workload without @RATE that is not create, sequential, delete or a file"
                )
            }
        }
    }

    private func recipes() throws -> [ServerRecipe] {
        try delays.added(to: choice.managedZnodeServers(servers, replicaCount: replicas))
    }

    func run() throws {
        let experiment = try Experiment(
            recipes(), options.options(for: recipes()),
            directory: common.prepareDirectory())
        try common.show(
            "timeline of \(replicas == 1 ? "a snapshot" : "a failover")",
            experiment.timeline(Workload(parsing: workload)))
    }
}
