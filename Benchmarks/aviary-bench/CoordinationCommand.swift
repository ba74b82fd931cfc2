import ArgumentParser
import BenchmarkSupport

extension CoordinationBenchmark.Table: ExpressibleByArgument {}

/// Measures lists, many clients, recipes and the remaining operations.
struct CoordinationCommand: ParsableCommand, CoordinationBenchmark.Options {
    static let configuration = CommandConfiguration(
        commandName: "coordination",
        abstract: "Measure lists, service discovery, locks, queues and the less common operations.",
        discussion: """
            Each table has a column for each server:
              lists       time per list with 16 requests in flight, during
                          random sets
              clients     --clients register, watch each other, list, reconnect
                          and are notified, while a quiet client sends gets
              recipes     handovers per second of a lock, and items per second
                          of a queue
              operations  time per request of the other operations, small and
                          large
              failover    kills the leader of three servers under --clients, and
                          in a new cluster a follower; exits with 2 if an aviaryd
                          expires a session or holds an unnecessary election
              crowd       a connection storm, a watch fan-out and a restart of
                          one server with --clients; see 'help crowd'

            The server floor sends the same bytes without a tree, and is always standalone.

            A running server, given as NAME=HOST:PORT, is saturated. Its maxClientCnxns must exceed --clients and \
            --waiters. The row of createTTL needs extendedTypesEnabled, so it runs there only if --rows lists it.

            Example:
              aviary-bench coordination lists --replicas 1 --rows 'list 1000' \\
                  --servers aviaryd,before=../before/aviaryd
            """)

    @Argument(help: "Tables to measure.")
    var tables: [CoordinationBenchmark.Table] = [.lists, .clients, .recipes, .operations]
    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper-tuned,floor"
    @Option(help: "Comma-separated cluster sizes, each 1 or 3. (default: 1,3; only one size with a running server)")
    var replicas: NumberList?
    @Option(help: "Comma-separated rows of lists and operations, or lock or queue. (default: all)")
    var rows: String?
    @Option(help: "Number of rounds, except in failover. The tables show medians. (default: 3 for lists, otherwise 1)")
    var rounds: Int?
    @Option(help: "Duration of a round in lists and operations. The lock runs ten times as long.")
    var seconds = 0.3
    @Option(help: "Maximum duration of ZooKeeper's first warm-up. 0 also skips its warm-up for each row.")
    var warmUpSeconds = 20.0
    @Option(help: "Number of other znodes in the tree. (default: 1000; 1000000 with lists, unless a server is running)")
    var keys: Int?
    @Option(help: "Rate of the random sets in lists.")
    var setsPerSecond = 5000
    @Option(help: "Number of children in the largest list.")
    var children = 10_000
    @Option(help: "Former length of the queue of which 10 children remain.")
    var drained = 200_000
    @Option(help: "Number of clients in clients and failover.")
    var clients = 10_000
    @Option(help: "Number of clients of the lock.")
    var waiters = 100
    @Option(help: "Number of items in the queue.")
    var items = 10_000
    @Option(help: "Number of consumers of the queue.")
    var consumers = 16
    @Option(help: "Session timeout in failover.")
    var sessionSeconds = 10
    @OptionGroup(title: "Running servers") var running: WorkspaceOptions
    @OptionGroup var delays: DelayOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard replicas?.values.allSatisfy([1, 3].contains) != false else {
            throw ValidationError("--replicas must be 1, 3 or 1,3")
        }
        try check(rounds ?? 1, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.01...60, "--seconds")
        try check(warmUpSeconds, in: 0...86_400, "--warm-up-seconds")
        try check(keys ?? 1, in: 1...KeySpace.keyCountMax, "--keys")
        try check(setsPerSecond, in: 0...1_000_000, "--sets-per-second")
        try check(children, in: 11...100_000, "--children")
        try check(drained, in: 10...5_000_000, "--drained")
        try check(clients, in: 3...25_000, "--clients")
        try check(waiters, in: 1...10_000, "--waiters")
        try check(items, in: 1...1_000_000, "--items")
        try check(consumers, in: 1...1000, "--consumers")
        try check(sessionSeconds, in: 4...40, "--session-seconds")
        try validating { (try recipes(), try CoordinationBenchmark(self)) }
    }

    /// The cluster size for which the delays must be possible.
    private var sizeOfDelays: Int { delays.isAnyGiven && replicas?.values == [3] ? 3 : 1 }

    private func recipes() throws -> [ServerRecipe] {
        let recipes = try delays.added(to: choice.recipes(servers, replicaCount: sizeOfDelays, valueByteCount: 100))
        try recipes.require(
            { $0.tls == nil && !$0.isEtcd }, "by this command; use floor, aviaryd, zookeeper or NAME=HOST:PORT")
        try recipes.require(
            { !$0.isExternal || !tables.contains(where: \.killsServers) },
            "by failover and crowd, which kill their servers; choose other tables")
        try recipes.require(
            { !$0.isExternal || replicas?.values.count != 2 }, "at two sizes; set --replicas to 1 or 3, or omit it")
        return recipes
    }

    func run() throws {
        var experiment = try Experiment(running.applied(to: recipes()), .init(), directory: common.prepareDirectory())
        let addresses = experiment.recipes.compactMap(\.runningAddresses).first
        let sizes = replicas?.values ?? addresses.map { [$0.count == 1 ? 1 : 3] } ?? [1, 3]
        experiment.options.keyCount = keys ?? (tables.contains(.lists) && addresses == nil ? 1_000_000 : 1000)
        experiment.options.roundNanoseconds = UInt64(seconds * 1e9)
        experiment.options.warmUpSecondsMax = warmUpSeconds
        var benchmark = try CoordinationBenchmark(self)
        try common.show("coordination", benchmark.run(experiment, replicaCounts: sizes), requiresGoals: true)
    }
}
