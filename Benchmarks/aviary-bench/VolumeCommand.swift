import ArgumentParser
import BenchmarkSupport

/// Compares Aviary with ZooKeeper on a model of a cloud volume.
struct VolumeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "volume",
        abstract: "Measure sustained writes, a cold restart and overload on a model of a cloud volume.",
        discussion: """
            Each server gets a loop device in memory, with limits on operations and bandwidth. The model needs \
            root, gcc and libfuse3-dev. Keys are uniform, and values are incompressible.

            Rows, with their default znodes, value bytes and seconds:
              set-2048      2,048 sets in flight (1000000; 1024; 180)
              set-128       128 sets in flight (the same tree; 180)
              single        one set in flight (the same tree; 20)
              paced         5,000 sets per second (the same tree; 420)
              crash         kill -9 and an empty page cache, until 10,000 requests
                            per second, of which 90 % are gets (the same tree)
              restart       the same after a clean stop
              large-values  128 sets in flight (100000; 4096; 180)
              large-2048    2,048 sets in flight (the same tree; 180)
              small-values  128 sets in flight (3000000; 100; 180)
              overload      elections and lost sessions of three servers, each with
                            2,048 sets in flight (250000; 1024; 600)

            Consecutive rows with the same tree share a server, so each includes the backlog of the previous one. \
            The goals assume the default volume and trees.

            Example:
              aviary-bench volume --servers aviaryd --rows set-128,restart --seconds 60
            """)

    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper-tuned"
    @Option(help: "Comma-separated rows, in the order in which to run them. (default: all)")
    var rows: String?
    @Option(help: "Duration of each row other than crash, restart and overload. (default: see above)")
    var seconds: Double?
    @Option(help: "Duration of the overload row. (default: 600)")
    var overloadSeconds: Double?
    @Option(help: "Timeout of the crash and restart rows. (default: 300)")
    var restartSeconds: Double?
    @Option(help: "Number of znodes in every row. (default: see above)")
    var keys: Int?
    @Flag(help: "Exit with 2 if any goal is missed.")
    var requireAll = false
    @OptionGroup var limits: VolumeOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        if let seconds { try check(seconds, in: 0.2...86_400, "--seconds") }
        if let overloadSeconds { try check(overloadSeconds, in: 0.2...86_400, "--overload-seconds") }
        if let restartSeconds { try check(restartSeconds, in: 0.2...86_400, "--restart-seconds") }
        if let keys { try check(keys, in: 1...KeySpace.keyCountMax, "--keys") }
        _ = try chosenRows()
        try validating { try choice.plaintextZnodeServers(servers) }
    }

    func run() throws {
        let experiment = try Experiment(
            choice.plaintextZnodeServers(servers), ServerComparison.Options(), directory: common.prepareDirectory())
        let findings = try experiment.volume(
            rows: chosenRows(), znodeCount: keys, seconds: duration, model: limits.model)
        try common.show("volume", findings, requiresGoals: requireAll)
    }

    private func chosenRows() throws -> [VolumeRow] { try parseRows(rows) }

    private func duration(of row: VolumeRow) -> Double? {
        switch row {
        case .overload: overloadSeconds
        case .crash, .restart: restartSeconds
        default: seconds
        }
    }
}
