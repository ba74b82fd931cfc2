import ArgumentParser
import BenchmarkSupport

/// Counts the work of a request.
struct CountsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "counts",
        abstract: "Count aviaryd's syncs, bytes, wake-ups, allocations and system calls per request.",
        discussion: """
            One client sends a fixed number of requests, one at a time. Syncs and bytes refer to the transaction log \
            and come from mntr. Wake-ups are voluntary context switches. Allocations are counted by a small library \
            that is compiled with cc, and system calls by strace. The averages include the cost of opening the \
            session and reading the counters.

            Example:
              aviary-bench counts --limits Benchmarks/count-limits.txt
            """)

    @Option(help: "Number of requests of each kind per round.")
    var requests = 1000
    @Option(help: "Number of rounds.")
    var rounds = 3
    @Option(help: "File of limits such as 'set:syncs <= 1.1'. Exit with 2 if a median misses one.")
    var limits: String?
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(requests, in: 1...100_000, "--requests")
        try check(rounds, in: 1...100, "--rounds")
    }

    func run() throws {
        let bounds = try limits.map(Experiment.countLimits) ?? []
        var experiment = try Experiment([choice.recipe("aviaryd")], .init(), directory: common.prepareDirectory())
        experiment.options.roundCount = rounds
        try common.show("counts", experiment.counts(requestCount: requests, limits: bounds), requiresGoals: true)
    }
}
