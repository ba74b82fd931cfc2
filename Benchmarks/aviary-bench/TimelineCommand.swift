import ArgumentParser
import BenchmarkSupport

/// Measures throughput over time.
struct TimelineCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timeline",
        abstract: "Follows the throughput through checkpoints, a snapshot, or the death of a leader.",
        discussion: """
            After a third of each round the leader of a cluster is killed. Clients are at the followers, and those \
            that are dropped ask for new sessions every 10 ms. With --replicas 1 aviaryd takes a snapshot instead, by \
            the aviaryctl beside it. "longest pause" is the longest time in which no client had a reply.

            --report draws the last round, with aviaryd's checkpoints, and --json has its points.

            Example:
              aviary-bench timeline --keys 100000 --seconds 15 --report report
            """)

    @Option(help: "The servers, separated by commas; see help server.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "The workload, without a rate.")
    var workload = "set/16x8"
    @Option(help: "How many processes each server has.")
    var replicas = 3
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard replicas == 1 || 3...9 ~= replicas else { throw ValidationError("--replicas is 1, or 3 to 9") }
        try validating {
            _ = try choice.ownTrees(servers)
            let workload = try Workload(parsing: workload)
            guard workload.ratePerSecond == nil, !workload.kind.grows, options.threads == 1 else {
                throw BenchmarkError("a timeline is of one thread, in a closed loop that neither creates nor deletes")
            }
        }
    }

    func run() throws {
        let experiment = try Experiment(
            choice.ownTrees(servers, replicaCount: replicas), options.options(), directory: common.prepareDirectory())
        try common.show(
            "timeline of \(replicas == 1 ? "a snapshot" : "a failover")",
            experiment.timeline(Workload(parsing: workload)))
    }
}
