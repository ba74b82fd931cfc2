import ArgumentParser
import BenchmarkSupport

/// Measures how well writes are grouped on slow disks.
struct SlowDiskCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "slow-disk",
        abstract: "Adds a delay to each durable write, and compares with fixed ways of grouping writes.",
        discussion: """
            The delay comes from a small library that is compiled with cc and loaded into each server. A writer is a \
            connection with one set in flight. The fixed policies are aviaryd's with aviary.groupWaitMicroseconds: a \
            group that could be written waits a fixed time for more. The first server is compared with the best of \
            them, case by case.
            """)

    @Option(help: "The servers, separated by commas; see help server.")
    var servers = "aviaryd"
    @OptionGroup var disks: SlowDiskOptions
    @OptionGroup var rounds: RoundOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws { try validating { try choice.ownTrees(servers) } }

    func run() throws {
        let experiment = try Experiment(choice.ownTrees(servers), rounds.options, directory: common.prepareDirectory())
        try common.show("slow-disk", disks.measure(experiment))
    }
}
