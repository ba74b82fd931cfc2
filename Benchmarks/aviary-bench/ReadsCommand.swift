import ArgumentParser
import BenchmarkSupport

/// Compares the ways to read what is newest with reads that may be old.
struct ReadsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reads",
        abstract: "Compares what a read costs that must not be old: aviaryd, Apache ZooKeeper and etcd.",
        discussion: """
            A server that answers a read by itself may be behind. One that must not be has to ask the others, or to \
            hold a lease. This command starts three processes for each way, on free ports of 127.0.0.1, and loads them \
            in turn. Rounds, warm-up and the tables of each workload are those of the command cluster.

            Servers, by name:
              local             aviaryd as it comes: a read may be old
              read-index        aviaryd with aviary.linearizableReads=true
              lease             the same with aviary.leaseMilliseconds
              zookeeper         Debian's package; a sync and a get are sent
                                together and count as one read
              zookeeper-tuned   the same, tuned (see --json)
              etcd              Debian's etcd-server with its own defaults:
                                linearizable ranges of one key, over gRPC

            ZooKeeper's leader answers a sync without asking whether it still leads, so it promises less than \
            read-index and etcd. Every answer of etcd is checked: key, whole value, and a revision no older than any \
            that was seen before. An aviaryd that ignores one of the settings fails the run.

            A workload is KIND/CONNECTIONSxOUTSTANDING[/BYTES], of the kind get or mixed (nine gets to one set). \
            Connections are dealt out to all three, the leader first: get/1x1 is a client of the leader, and with \
            --connect followers one of a follower. ZooKeeper's protocol answers a connection in order, so that a get \
            waits for the set before it; etcd's does not.

            The last table ("reads" in --json, with times in nanoseconds) has the reads alone: the medians of the \
            rounds, and the medians of their shares of local, round by round. Without local, shares are of the first \
            aviaryd, or else of the first server. A --require bounds local's figure divided by another's: the one below \
            wants 80 % of local's rate for leases.

            The default takes about ten minutes. Examples:
              aviary-bench reads
              aviary-bench reads --workloads get/1x1 --connect followers
              aviary-bench reads --servers local,lease --seconds 2 \\
                  --require 'get/16x8:read-rate@lease<=1.25'
            """)

    private static let replicaCount = 3

    @Option(help: "The servers, separated by commas.")
    var servers = "local,read-index,lease,zookeeper,etcd"
    @Option(help: "The workloads, separated by commas.")
    var workloads = "get/1x1,get/16x8,mixed/16x8"
    @Option(help: "Which replicas the connections go to: spread, leader or followers.")
    var connect = Placement.spread
    @Option(help: "How long a lease lasts.")
    var leaseMilliseconds = 250
    @OptionGroup var options: ComparisonOptions
    @OptionGroup var bounds: RequireOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard leaseMilliseconds >= 1 else { throw ValidationError("--lease-milliseconds is at least 1") }
        try validating(comparison)
    }

    private func comparison() throws -> ComparisonRun {
        let names = servers.split(separator: ",").map(String.init)
        guard !names.isEmpty, Set(names).count == names.count else {
            throw BenchmarkError("name at least one server, and none twice")
        }
        let recipes = try (names.filter { $0 == "local" } + names.filter { $0 != "local" }).map(recipe)
        let workloads = try options.workloads(workloads, for: recipes)
        guard !workloads.isEmpty, workloads.allSatisfy({ $0.kind == .get || $0.kind == .mixed }) else {
            throw BenchmarkError("name workloads that read, get or mixed; writes are compared by the command cluster")
        }
        return ComparisonRun(
            title: "reads", recipes: recipes, workloads: workloads, placement: connect, options: options,
            bounds: bounds,
            common: common, replicaCount: Self.replicaCount, freshReadCount: 600 * options.rounds.count,
            comparesReads: true)
    }

    private func recipe(_ name: String) throws -> ServerRecipe {
        var recipe = try choice.recipe("aviaryd")
        recipe.name = name
        recipe.replicaCount = Self.replicaCount
        let linearizable = ("aviary.linearizableReads", "true")
        switch name {
        case "local": break
        case "read-index": recipe.settings = [linearizable]
        case "lease": recipe.settings = [linearizable, ("aviary.leaseMilliseconds", "\(leaseMilliseconds)")]
        case "zookeeper", "zookeeper-tuned":
            recipe.program = try choice.recipe(name).program
            recipe.syncsBeforeReads = true
        case "etcd": recipe.program = .etcd(path: choice.etcd)
        default:
            throw BenchmarkError(
                "'\(name)' is not a server: local, read-index, lease, zookeeper, zookeeper-tuned or etcd")
        }
        return recipe
    }

    func run() throws { try comparison().run() }
}
