import ArgumentParser
import BenchmarkSupport

/// Counts the work of a request.
struct CountsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "counts",
        abstract: "Counts syncs, bytes, wake-ups, allocations and system calls of aviaryd for each request.",
        discussion: """
            One client sends a fixed number of requests, one at a time. Syncs and bytes are those of the log, by \
            mntr; wake-ups are voluntary context switches; allocations are counted by a small library that is \
            compiled with cc; system calls by strace. Opening the session and reading the counters are shared out \
            among the requests.

            Example:
              aviary-bench counts --limits Benchmarks/count-limits.txt
            """)

    @Option(help: "How many requests of each kind a round has.")
    var requests = 1000
    @Option(help: "How many rounds.")
    var rounds = 3
    @Option(help: "A file of lines such as 'set:syncs <= 1.1'; exit code 2 if a median does not keep one.")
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
        let findings = try experiment.counts(requestCount: requests, limits: bounds)
        try common.show("counts", findings)
        if !findings.goals.allSatisfy(\.holds) { throw ExitCode(2) }
    }
}
