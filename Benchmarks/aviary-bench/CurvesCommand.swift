import ArgumentParser
import BenchmarkSupport

/// Sweeps one dimension at a time, to find where a server is slowest compared with another.
struct CurvesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "curves",
        abstract: "Sweep rate, clients, sizes and delays one at a time, and find the worst point.",
        discussion: """
            The typical workload has three servers, 100,000 znodes with JSON values of 100 bytes, and 16 clients \
            with one request in flight each. Each dimension varies one property of it, and points with a rate allow more in flight:
              write-rate             10 sets per second to saturation
              writers, readers       1 to 1,000 clients
              set-size, get-size     values of 10 bytes to 1 MB
              children               lists of 10 to 100,000 children
              name-size              lists of 1,000 names of 10 to 500 bytes
              sync-time              0 to 700 ms added to each sync
              round-trip             0 to 100 ms between the servers
              loaded-disk,           those delays, combined with high rates or
              loaded-links           large values
              tree-writes,           1,000 to 10,000,000 znodes, on a standalone
              tree-reads             server

            Each point has ratios of throughput, p99, CPU time and bytes written per request. Above 1, the first \
            server is better. A round lasts at least 50 requests of an open loop, and 12 times the added delay.

            All dimensions take about 30 minutes, and ZooKeeper needs 12 GiB of memory. After an interruption, \
            the same command resumes from the finished points, which it keeps in --directory.

            Examples:
              aviary-bench curves --report report
              aviary-bench curves --dimensions set-size --point '100 KB' \\
                  --servers aviaryd,before=../before/aviaryd
            """)

    @Option(help: "Two comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper-tuned"
    @Option(help: "Comma-separated dimensions to measure. (default: all)")
    var dimensions: String?
    @Option(help: "Measure only the points with this label, such as '100 KB'. Can be repeated.")
    var point: [String] = []
    @Option(help: "Number of rounds per server and point.")
    var rounds = 3
    @Option(help: "Minimum duration of each round, in seconds.")
    var seconds = 2.0
    @Option(help: "Maximum time to wait for steady throughput after servers start.")
    var warmUpSeconds = 30.0
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(rounds, in: 1...10_000, "--rounds")
        try check(seconds, in: 0.2...86_400, "--seconds")
        try check(warmUpSeconds, in: 0...86_400, "--warm-up-seconds")
        try validating { try CurveSweep.check(point, of: curves()) }
        try validating(recipes)
    }

    private func curves() throws -> [Curve] { try parseRows(dimensions, option: "--dimensions") }

    private func recipes() throws -> [ServerRecipe] {
        let recipes = try choice.plaintextZnodeServers(servers)
        guard recipes.count == 2 else {
            throw BenchmarkError("--servers must list two servers, such as aviaryd,zookeeper-tuned")
        }
        return recipes
    }

    func run() throws {
        let recipes = try recipes()
        for recipe in recipes { try recipe.checkInstalled() }
        var options = ServerComparison.Options()
        options.roundCount = rounds
        options.roundNanoseconds = UInt64(seconds * 1e9)
        options.warmUpSecondsMax = warmUpSeconds
        options.repeatCountMax = 0
        Interruption.postpone()
        var sweep = try CurveSweep(
            Experiment(recipes, options, directory: common.prepareDirectory()), curves: curves(),
            labels: point.isEmpty ? nil : point, progressDirectory: common.directory)
        try common.show("curves", sweep.measure())
        sweep.finish()
    }
}
