import ArgumentParser
import BenchmarkSupport

/// Measures what more processors would bring.
struct CoresCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cores",
        abstract: "Shows what is left to the engine's loop when other loops have the clients' sockets.",
        discussion: """
            One aviaryd for each value of aviary.clientLoops. Its engine's loop has the first processor to itself; its \
            other threads and the generator share the rest (by taskset). With few processors those limit the rate. With \
            many the engine's loop does, and its time for a request says where; if loops were in each other's way, that \
            time would grow with their number. A crossing is a batch of messages from one loop to another.

            Example:
              aviary-bench cores --server aviaryd-tls --workloads get/64x8
            """)

    @Option(help: "aviaryd, aviaryd-tls or NAME=PATH.")
    var server = "aviaryd"
    @Option(help: "The numbers of loops for clients, separated by commas.")
    var loops = NumberList(0, 1, 2, 4)
    @Option(help: "The workloads, separated by commas; see help server.")
    var workloads = "get/64x1,get/64x8,set/64x8"
    @OptionGroup var rounds: RoundOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    private func parsedWorkloads() throws -> [Workload] {
        try workloads.split(separator: ",", omittingEmptySubsequences: false).map { try Workload(parsing: String($0)) }
    }

    func validate() throws {
        for count in loops.values { try check(count, in: 0...64, "--loops") }
        guard Set(loops.values).count == loops.values.count else {
            throw ValidationError("--loops names a number twice")
        }
        try validating { try parsedWorkloads() }
        guard (try? choice.recipe(server).isAviary) == true else {
            throw ValidationError("--server must be an aviaryd")
        }
    }

    func run() throws {
        let experiment = try Experiment([choice.recipe(server)], rounds.options, directory: common.prepareDirectory())
        try common.show("cores \(server)", experiment.cores(loopCounts: loops.values, workloads: parsedWorkloads()))
    }
}
