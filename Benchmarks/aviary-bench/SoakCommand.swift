import ArgumentParser
import BenchmarkSupport

/// Looks for drift during a long run.
struct SoakCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "soak",
        abstract: "Load a cluster for an hour, through snapshots, scrubs and failovers, and report any drift.",
        discussion: """
            Each sample opens new sessions, runs the workload, and deletes the znodes that it created. Two events \
            alternate under load: a snapshot, and killing and restarting the leader. A killed server scrubs its \
            files 30 seconds after it restarts. Server 1 is never killed; memory, disk and descriptors are its own.

            Drift is the median of the last quarter of the samples divided by that of the second quarter. The run \
            fails if a request fails, a replica has the wrong number of znodes, or a scrub finds corruption. It \
            needs the aviaryctl in aviaryd's directory.

            Example:
              aviary-bench soak --report report
            """)

    @Option(help: "A workload file or built-in workload; see 'help workload'.")
    var workload = "churn"
    @Option(help: "Number of samples.")
    var samples = 360
    @Option(help: "Duration of each sample, in seconds.")
    var seconds = 10.0
    @Option(help: "Number of samples from one event to the next.")
    var eventSamples = 22
    @Option(help: "Number of znodes, unless the workload specifies it.")
    var keys = ServerComparison.Options.representativeKeyCount
    @Flag(help: "Exit with 2 if any drift exceeds its bound.")
    var requireAll = false
    @OptionGroup var delays: DelayOptions
    @OptionGroup var choice: ServerChoice
    @OptionGroup var common: CommonOptions

    func validate() throws {
        try check(samples, in: 4...100_000, "--samples")
        try check(seconds, in: 0.2...3600, "--seconds")
        try check(eventSamples, in: 1...100_000, "--event-samples")
        try check(keys, in: 1...KeySpace.keyCountMax, "--keys")
        try validating {
            guard try Workload(parsing: workload).file != nil else {
                throw BenchmarkError("--workload must be a workload file or a built-in one, such as churn")
            }
        }
    }

    func run() throws {
        var options = ServerComparison.Options()
        (options.roundCount, options.roundNanoseconds, options.keyCount) = (samples, UInt64(seconds * 1e9), keys)
        let recipes = try delays.added(to: choice.managedZnodeServers("aviaryd", replicaCount: 3))
        let experiment = Experiment(recipes, options, directory: try common.prepareDirectory())
        let findings = try Soak(experiment, workload: Workload(parsing: workload), eventInterval: eventSamples).run()
        try common.show("soak", findings, requiresGoals: requireAll)
    }
}
