import ArgumentParser
import BenchmarkSupport

/// Measures what many clients do at once.
struct CrowdCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crowd",
        abstract: "Times connection storms, the fan-out of a watch, and re-attaching after a restart.",
        discussion: """
            Each time ends when the last client is served:
              storm       all connect and ask for a new session, 2000 at a time
              fan-out     all watch one znode; from the set to the last event
              re-attach   the server is killed; from the start of its new process
                          until all have their old sessions again

            Two rounds of storm and fan-out warm each server up. One thread plays all clients, so that handshakes of \
            TLS are made one after another.
            """)

    @Option(help: "The servers, separated by commas; see help server.")
    var servers = "aviaryd,zookeeper"
    @Option(help: "How many clients, separated by commas.")
    var connections = NumberList(100, 1000, 10_000)
    @Option(help: "How many rounds.")
    var rounds = 5
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        for count in connections.values { try check(count, in: 1...25_000, "--connections") }
        try check(rounds, in: 1...10_000, "--rounds")
        try validating { try choice.ownTrees(servers) }
    }

    func run() throws {
        var experiment = try Experiment(choice.ownTrees(servers), .init(), directory: common.prepareDirectory())
        experiment.options.roundCount = rounds
        try common.show("crowd", experiment.crowd(counts: connections.values))
    }
}
