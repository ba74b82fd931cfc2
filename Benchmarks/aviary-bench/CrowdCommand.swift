import ArgumentParser
import BenchmarkSupport

/// Measures bursts from many simultaneous clients.
struct CrowdCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crowd",
        abstract: "Measure connection storms, watch fan-out and reconnection after a restart.",
        discussion: """
            Runs 'coordination crowd' for several numbers of clients. Each measurement ends when the last client has \
            been served:
              storm       all clients open new sessions, 2000 at a time
              fan-out     all clients watch one znode; timed from the set to
                          the last event
              re-attach   the server is killed; timed from the start of the new
                          process until all clients have resumed their sessions

            Each server is warmed up with two rounds of storm and fan-out. One thread runs all clients, so TLS \
            handshakes are sequential.
            """)

    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "Comma-separated numbers of clients.")
    var connections = NumberList(100, 1000, 10_000)
    @Option(help: "Number of rounds.")
    var rounds = 5
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        for count in connections.values { try check(count, in: 1...25_000, "--connections") }
        try check(rounds, in: 1...10_000, "--rounds")
        try validating { try choice.managedZnodeServers(servers) }
    }

    func run() throws {
        var experiment = try Experiment(
            choice.managedZnodeServers(servers), .init(), directory: common.prepareDirectory())
        experiment.options.roundCount = rounds
        try common.show("crowd", experiment.crowd(counts: connections.values))
    }
}
