import Glibc
import ToolOutput

/// Runs a workload on several aviaryd trees in alternating slices, so that changes in the machine's speed affect all of
/// them equally.
///
/// A server is suspended outside its slices. Its background work therefore does not slow down another tree, and can catch
/// up only while the load's sessions reconnect.
final class AlternatingTrees {
    private var comparisons: [ServerComparison] = []

    private static let sliceNanoseconds: UInt64 = 1_000_000_000

    /// Starts a server, creates its tree and suspends it.
    func add(_ experiment: Experiment, workloads: [Workload]) throws {
        let directory = "\(experiment.directory)/\(experiment.options.keyCount)"
        let comparison = try ServerComparison(
            Experiment(experiment.recipes, experiment.options, directory: directory), workloads: workloads)
        _ = comparison.servers[0].waitUntilIdle(seconds: 60)
        comparison.servers[0].signal(SIGSTOP)
        comparisons.append(comparison)
    }

    func stop() {
        for comparison in comparisons { comparison.stop() }
        for comparison in comparisons { rmdir(comparison.directory) }
    }

    /// Returns an outcome for each tree, in the order of `add`.
    func run(_ workload: Workload) throws -> [ServerComparison.Outcome] {
        guard let options = comparisons.first?.options else { return [] }
        var outcomes = try comparisons.map { comparison in
            ServerComparison.Outcome(
                workload: workload, rounds: [[]],
                warmUps: [try resuming(comparison) { try comparison.warmUp($0, workload) }], repeatCounts: [0],
                stallCounts: [0], tree: try comparison.label(workload))
        }
        for round in 0..<options.roundCount {
            var results = try alternate(workload, round: round, options)
            for _ in 0..<options.repeatCountMax where results.contains(where: { $0.otherCores > options.othersMax }) {
                results = try alternate(workload, round: round, options)
                for index in outcomes.indices { outcomes[index].repeatCounts[0] += 1 }
            }
            for (index, result) in results.enumerated() {
                outcomes[index].rounds[0].append(result)
                ProgressReporter.step(
                    "\(workload) round \(round + 1)/\(options.roundCount) \(comparisons[index].servers[0].name), "
                        + "\(comparisons[index].options.keyCount) znodes: \(Format.rate(result.value(.rate)))")
            }
        }
        for index in outcomes.indices where workload.writes {
            outcomes[index].backgroundWork = [
                ServerComparison.backgroundWork(of: comparisons[index].servers[0]) { name in
                    outcomes[index].rounds[0].reduce(0) { $0 + ($1.counters[name] ?? 0) }
                }
            ]
        }
        return outcomes
    }

    /// Runs one round on every tree. An open loop runs in one piece, because each new slice would drop its backlog.
    private func alternate(_ workload: Workload, round: Int, _ options: ServerComparison.Options) throws
        -> [RoundResult]
    {
        let sliceCount =
            workload.ratePerSecond != nil ? 1 : Int((options.roundNanoseconds - 1) / Self.sliceNanoseconds) + 1
        var slices = comparisons.map { _ in [RoundResult]() }
        for (slice, index) in turns(of: comparisons.count, roundCount: sliceCount) {
            let result = try resuming(comparisons[index]) {
                try comparisons[index].measureAtOnce(
                    $0, workload, nanoseconds: options.roundNanoseconds / UInt64(sliceCount),
                    seed: options.seed &+ UInt64(round * sliceCount + slice))
            }
            slices[index].append(result)
        }
        return slices.map { $0.dropFirst().reduce(into: $0[0]) { $0.append($1) } }
    }

    private func resuming<Value>(_ comparison: ServerComparison, _ body: (MeasuredServer) throws -> Value) throws
        -> Value
    {
        let server = comparison.servers[0]
        server.signal(SIGCONT)
        defer {
            server.signal(SIGSTOP)
            sync()
        }
        try server.waitUntilConfirmed()
        return try body(server)
    }
}
