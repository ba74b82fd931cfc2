import ArgumentParser
import BenchmarkSupport

extension Placement: ExpressibleByArgument {}

/// Compares clusters on this machine under load.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Compares clusters of three servers on this machine: aviaryd, Apache ZooKeeper and etcd.",
        discussion: """
            Starts three processes of each server, with fresh directories below --directory, on free ports of \
            127.0.0.1, and ends them when the run is over. All of them share this machine's processors and its disk, and \
            so does the load generator: the figures show how much work a write makes, not what three machines would do.

            Servers, by name:
              aviaryd           the release build beside this tool
              zookeeper         Debian's package, with its own defaults
              zookeeper-tuned   the same, tuned for this load (see --json);
                                synced, like the others
              etcd              Debian's etcd-server with its own defaults,
                                for set, get, mixed and zipf; its reads are
                                linearizable
              NAME=PATH         another aviaryd, such as one built from
                                an earlier commit
              NAME=HOST:PORT,HOST:PORT,...
                                a cluster that runs already

            --connect says which replicas the connections go to: spread deals them out to all, the leader first, so \
            that a single connection is one to the leader; leader and followers are what they say. Who leads is asked \
            before every round (zk_server_state of mntr).

            A workload is KIND/CONNECTIONSxOUTSTANDING[/BYTES]: set/16x8/1024 keeps 8 sets of 1024 bytes in flight on \
            each of 16 connections. Kinds, open loops, TLS, rounds, warm-up, checks \
            and the first table are those of the command server, see help server. Where several ZooKeepers take part, \
            the one that looks better counts, figure by figure, in the summary and in every --require without @NAME.

            \(ComparisonHelp.costs)

            Behind the workloads every cluster is asked how often a read is old: a set through one replica is answered, and \
            the znode is read through another one at once, in all pairs. --require-fresh holds it to ZooKeeper's share.

            How long the cluster pauses when its leader dies is measured by the command timeline.

            The default, all workloads, takes about twenty minutes. Examples:
              aviary-bench cluster
              aviary-bench cluster --workloads set/16x8 --seconds 2
              aviary-bench cluster --workloads set/1x1 --connect followers
              aviary-bench cluster --workloads set/16x8,get/16x8 \\
                  --require 'set/16x8:rate>=4' \\
                  --require 'set/16x8:p99<=0.25' \\
                  --require 'set/16x8:switches-per-write@zookeeper<=0.5'
            """)

    @Option(help: "The servers, separated by commas.")
    var servers = "aviaryd,zookeeper,zookeeper-tuned"
    @Option(help: "The workloads, separated by commas.")
    var workloads = Workload.canonicalOfCluster.map(\.description).joined(separator: ",")
    @Option(help: "How many processes each cluster has.")
    var replicas = 3
    @Option(help: "Which replicas the connections go to: spread, leader or followers.")
    var connect = Placement.spread
    @Option(
        name: .customLong("fresh-reads"), help: "How many sets are read at once through another replica; 0 for none.")
    var freshReadCount = 3_000
    @Flag(name: .customLong("require-fresh"), help: "More old answers than the better ZooKeeper gives are a failure.")
    var mustBeFresh = false
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var bounds: RequireOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard freshReadCount >= 0, !mustBeFresh || freshReadCount > 0 else {
            throw ValidationError("--fresh-reads is a count, and --require-fresh needs one")
        }
        guard replicas >= 2 else { throw ValidationError("a cluster has two processes at least") }
        try validating(comparison)
    }

    private func comparison() throws -> ComparisonRun {
        let recipes = try choice.recipes(
            servers, replicaCount: replicas, valueByteCount: options.valueByteCount)
        guard !recipes.contains(where: { $0.program == .floor }) else {
            throw BenchmarkError("the floor is one process and no cluster: compare with it by the command server")
        }
        return ComparisonRun(
            title: "cluster", recipes: recipes, workloads: try options.workloads(workloads, for: recipes),
            placement: connect, options: options, bounds: bounds,
            common: common, replicaCount: replicas, freshReadCount: freshReadCount, mustBeFresh: mustBeFresh)
    }

    func run() throws { try comparison().run() }
}
