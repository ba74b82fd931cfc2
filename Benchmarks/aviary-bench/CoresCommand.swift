import ArgumentParser
import BenchmarkSupport

/// Estimates how the server scales with more CPU cores.
struct CoresCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cores",
        abstract: "Measure the engine thread's work when other event loops handle client sockets.",
        discussion: """
            Starts one aviaryd for each value of aviary.clientLoops. taskset pins the engine thread to the first \
            CPU, and the other threads and the load generator to the remaining CPUs.

            With few CPUs, the other threads limit throughput. With many, the engine thread is the limit, and its \
            CPU time per request predicts the maximum throughput. Contention between loops would make that time grow \
            with the number of loops. A "crossing" is a batch of messages sent from one loop to another.

            Example:
              aviary-bench cores --server aviaryd-tls --workloads get/64x8
            """)

    @Option(help: "Server to measure: aviaryd, aviaryd-tls or NAME=PATH.")
    var server = "aviaryd"
    @Option(help: "Comma-separated numbers of client loops.")
    var loops = NumberList(0, 1, 2, 4)
    @Option(help: "Comma-separated workloads to run; see 'help server'.")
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
            throw ValidationError("--loops must not contain duplicates")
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
