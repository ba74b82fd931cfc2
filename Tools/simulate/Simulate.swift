import ArgumentParser

/// Runs clusters of real engines over simulated network, clocks and disks.
@main
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Run real engines over a simulated network, clocks and disks, and check all guarantees.",
        subcommands: [RunCommand.self, SituationsCommand.self, MatrixCommand.self], defaultSubcommand: RunCommand.self)
}
