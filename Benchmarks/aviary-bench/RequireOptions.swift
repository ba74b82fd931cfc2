import ArgumentParser
import BenchmarkSupport

/// The bounds that a comparison of workloads must keep.
struct RequireOptions: ParsableArguments {
    @Option(help: "A bound to keep, such as 'set/16x8:rate>=3'; may be repeated. Ratios are to ZooKeeper, or @NAME.")
    var require: [String] = []

    func validate() throws { try validating(requirements) }

    func requirements() throws -> [Requirement] { try require.map { try Requirement(parsing: $0) } }
}
