import ArgumentParser
import BenchmarkSupport

/// Compares linearizable reads with local reads, which may be stale.
struct ReadsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reads",
        abstract: "Compare the cost of linearizable reads in aviaryd, Apache ZooKeeper and etcd.",
        discussion: """
            A local read can be stale. To avoid that, a server must contact other replicas or hold a lease. This \
            command starts a three-process cluster for each method on free ports of 127.0.0.1, and loads the \
            clusters in alternating rounds. Rounds, warm-up and the per-workload tables are the same as for \
            'aviary-bench cluster'.

            Servers:
              local             aviaryd with default settings; reads can be stale
              read-index        aviaryd with aviary.linearizableReads=true
              lease             read-index plus aviary.leaseMilliseconds
              zookeeper         Debian's package; a sync and a get are sent
                                together and count as one read
              zookeeper-tuned   the same with tuned settings (see --json)
              etcd              Debian's etcd-server with default settings;
                                linearizable single-key ranges over gRPC

            ZooKeeper's leader answers a sync without confirming its leadership, so its guarantee is weaker than \
            that of read-index and etcd. Every etcd response is validated: the key, the full value, and a revision \
            no older than any seen before. The run fails if aviaryd ignores one of the settings.

            A workload is KIND/CONNECTIONSxOUTSTANDING[/BYTES], where KIND is get or mixed (nine gets for each set). \
            Connections are spread over all three replicas, starting with the leader. get/1x1 therefore reads from \
            the leader, or from a follower with --connect followers. The ZooKeeper protocol replies in order, so a \
            get waits for an earlier set on its connection. In etcd it does not.

            The last table ("reads" in --json, with times in nanoseconds) covers only reads. It shows the medians of \
            the rounds, and the medians of the per-round ratios to local. If local is not measured, the reference is \
            the first aviaryd, or else the first server. --require bounds local's result divided by another \
            server's. The last example requires lease reads to reach 80 % of local throughput.

            The default run takes about ten minutes. Examples:
              aviary-bench reads
              aviary-bench reads --workloads get/1x1 --connect followers
              aviary-bench reads --servers local,lease --seconds 2 \\
                  --require 'get/16x8:read-rate@lease<=1.25'
            """)

    private static let replicaCount = 3

    @Option(help: "Comma-separated servers to compare.")
    var servers = "local,read-index,lease,zookeeper,etcd"
    @Option(help: "Comma-separated workloads to run.")
    var workloads = "get/1x1,get/16x8,mixed/16x8"
    @Option(help: "Replicas to connect to: spread, leader or followers.")
    var connect = Placement.spread
    @Option(help: "Lease duration for the lease server, in milliseconds.")
    var leaseMilliseconds = 250
    @OptionGroup var comparison: ComparisonRun

    func validate() throws {
        guard leaseMilliseconds >= 1 else { throw ValidationError("--lease-milliseconds must be at least 1") }
        try validating(recipes)
    }

    private func recipes() throws -> [ServerRecipe] {
        let names = servers.split(separator: ",").map(String.init)
        guard !names.isEmpty, Set(names).count == names.count else {
            throw BenchmarkError("--servers must list at least one server, without duplicates")
        }
        let recipes = try (names.filter { $0 == "local" } + names.filter { $0 != "local" }).map(recipe)
        let workloads = try comparison.options.workloads(workloads, for: recipes)
        guard !workloads.isEmpty, workloads.allSatisfy({ $0.kind == .get || $0.kind == .mixed }) else {
            throw BenchmarkError(
                "--workloads must list get or mixed workloads; use 'aviary-bench cluster' to compare writes")
        }
        return try comparison.delays.added(to: recipes)
    }

    private func recipe(_ name: String) throws -> ServerRecipe {
        var recipe = try comparison.choice.recipe("aviaryd")
        recipe.name = name
        recipe.replicaCount = Self.replicaCount
        let linearizable = ("aviary.linearizableReads", "true")
        switch name {
        case "local": break
        case "read-index": recipe.settings = [linearizable]
        case "lease": recipe.settings = [linearizable, ("aviary.leaseMilliseconds", "\(leaseMilliseconds)")]
        case "zookeeper", "zookeeper-tuned":
            recipe.program = try comparison.choice.recipe(name).program
            recipe.syncsBeforeReads = true
        case "etcd": recipe.program = .etcd(path: comparison.choice.etcd)
        default:
            throw BenchmarkError(
                "'\(name)' is not a server: use local, read-index, lease, zookeeper, zookeeper-tuned or etcd")
        }
        return recipe
    }

    func run() throws {
        try comparison.run(
            "reads", recipes(), workloads, placement: connect, freshReadCount: 600 * comparison.options.rounds.count,
            comparesReads: true)
    }
}
