import ArgumentParser
import BenchmarkSupport

/// Measures group commit on slow disks.
struct SlowDiskCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "slow-disk",
        abstract: "Add a delay to each sync, and compare group commit with fixed waits.",
        discussion: """
            A small library, compiled with cc and preloaded into each server, adds the delay. Each writer is a \
            connection with one set in flight.

            The fixed-wait servers are aviaryd with aviary.groupWaitMicroseconds, which makes each group wait a \
            fixed time for more writes. In each case, the first server is compared with the best fixed wait.
            """)

    @Option(help: "Comma-separated servers to compare; see 'help server'.")
    var servers = "aviaryd"
    @OptionGroup var disks: SlowDiskOptions
    @OptionGroup var rounds: RoundOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws { try validating { try choice.managedZnodeServers(servers) } }

    func run() throws {
        let experiment = try Experiment(
            choice.managedZnodeServers(servers), rounds.options, directory: common.prepareDirectory())
        try common.show("slow-disk", disks.measure(experiment))
    }
}
