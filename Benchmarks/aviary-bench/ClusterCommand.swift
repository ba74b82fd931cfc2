import ArgumentParser
import BenchmarkSupport

extension Placement: ExpressibleByArgument {}

/// Compares clusters on this machine under load.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Compare aviaryd, Apache ZooKeeper and etcd clusters on this machine.",
        discussion: """
            Starts three processes of each server on free ports of 127.0.0.1, with new directories under \
            --directory, and stops them after the run. All processes and the load generator share this machine's \
            CPUs and disk. The results therefore show the cost of a write, not the performance of three machines.

            \(ComparisonHelp.servers)

            --connect selects the replicas that clients connect to. "spread" uses all replicas round-robin, starting \
            with the leader, so a single connection goes to the leader. "leader" and "followers" use only those \
            replicas. The leader is determined before every round, from zk_server_state in mntr.

            A workload is KIND/CONNECTIONSxOUTSTANDING[/BYTES]. For example, set/16x8/1024 keeps 8 sets of 1024 \
            bytes in flight on each of 16 connections. See 'aviary-bench help server' for workload kinds, open \
            loops, TLS, rounds, warm-up, validation and the first table. If a run has several ZooKeeper variants, \
            the summary and every --require without @NAME use the best variant for each metric.

            \(ComparisonHelp.costs)

            After the workloads, the command measures stale reads. For every pair of replicas, it sets a znode \
            through one and reads it through the other as soon as the set is acknowledged. --require-fresh fails the \
            run if reads are stale more often than with ZooKeeper.

            To measure failover time, use 'aviary-bench timeline'.

            The default workloads take half an hour or more. Examples:
              aviary-bench cluster
              aviary-bench cluster --workloads set/16x8 --seconds 2
              aviary-bench cluster --workloads set/1x1 --connect followers
              aviary-bench cluster --workloads set/16x8,get/16x8 \\
                  --require 'set/16x8:rate>=4' \\
                  --require 'set/16x8:p99<=0.25' \\
                  --require 'set/16x8:switches-per-write@zookeeper<=0.5'
            """)

    @Option(help: "Comma-separated servers to compare.")
    var servers = "aviaryd,zookeeper,zookeeper-tuned"
    @Option(help: "Comma-separated workloads to run.")
    var workloads = Workload.canonicalOfCluster.map(\.description).joined(separator: ",")
    @Option(help: "Number of replicas in each cluster.")
    var replicas = 3
    @Option(help: "Replicas to connect to: spread, leader or followers.")
    var connect = Placement.spread
    @Option(
        name: .customLong("fresh-reads"), help: "Number of reads in the stale-read measurement; 0 skips it.")
    var freshReadCount = 3_000
    @Flag(
        name: .customLong("require-fresh"),
        help: "Exit with 2 if reads are stale more often than with the best ZooKeeper.")
    var mustBeFresh = false
    @OptionGroup(title: "Running servers") var running: WorkspaceOptions
    @OptionGroup var comparison: ComparisonRun

    func validate() throws {
        guard freshReadCount >= 0, !mustBeFresh || freshReadCount > 0 else {
            throw ValidationError("--fresh-reads must not be negative, and must be at least 1 with --require-fresh")
        }
        guard replicas >= 2 else { throw ValidationError("--replicas must be at least 2") }
        try validating {
            try comparison.options.workloads(workloads, for: comparison.recipes(servers, replicaCount: replicas))
        }
    }

    func run() throws {
        try comparison.run(
            "cluster", running.applied(to: comparison.recipes(servers, replicaCount: replicas)), workloads,
            placement: connect,
            freshReadCount: freshReadCount, mustBeFresh: mustBeFresh)
    }
}
