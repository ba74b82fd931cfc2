import ArgumentParser
import BenchmarkSupport

/// Compares standalone servers under load.
struct ServerCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "server",
        abstract: "Compare standalone servers: aviaryd, Apache ZooKeeper, etcd, a baseline or any address.",
        discussion: """
            \(ComparisonHelp.servers)

            \(ComparisonHelp.workloads)

            For each workload, each server is warmed up until its throughput is steady. Every reply is validated: \
            its order, error code and length, that zxids never decrease, the Stat of a set, and the key of a get. \
            Full values are validated on a sample.

            The first table shows throughput ("rate") and these columns:
              +-             half the range between the best and worst round
              p50 to max     client latency, from just before the send to just
                             after the receive
              slowest 0.1 s  throughput in the worst 100 ms of a round
              server CPU     cores used by the server
              generator CPU  cores used by the load generator
              other CPU      cores used by other processes or taken by the host;
                             a round above 0.2 is repeated (see --repeats)

            \(ComparisonHelp.costs)

            To compare clusters, use 'aviary-bench cluster'.

            Examples:
              aviary-bench server
              aviary-bench server --servers aviaryd,aviaryd-tls,zookeeper-tls
              aviary-bench server --workloads set/16x8 --rounds 3 --seconds 2
              aviary-bench server --keys 100000 --seconds 30 \\
                  --require 'set/16x8:rate>=3' \\
                  --require 'set/64x32:counter(checkpoint_count)>=3' \\
                  --require 'set/64x32:counter(log_segments_recycled)>=1'
              aviary-bench server --servers mine=127.0.0.1:2181,floor --json
            """)

    @Option(help: "Comma-separated servers to compare.")
    var servers = "aviaryd,zookeeper,floor"
    @Option(help: "Comma-separated workloads to run.")
    var workloads = Workload.canonical.map(\.description).joined(separator: ",")
    @OptionGroup(title: "Running servers") var running: WorkspaceOptions
    @OptionGroup var comparison: ComparisonRun

    func validate() throws {
        try validating {
            try comparison.options.workloads(workloads, for: comparison.recipes(servers, replicaCount: 1))
        }
    }

    func run() throws {
        try comparison.run("server", running.applied(to: comparison.recipes(servers, replicaCount: 1)), workloads)
    }
}
