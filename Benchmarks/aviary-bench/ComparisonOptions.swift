import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// The options shared by all load comparisons.
struct ComparisonOptions: ParsableArguments {
    @OptionGroup var rounds: RoundOptions
    @Option(help: "Number of znodes that requests choose from at random. A small number models hot keys.")
    var keys = 16
    @Option(help: "Number of components in each path.")
    var depth = 3
    @Option(
        name: .customLong("value-bytes"), help: "Value size in bytes, unless the workload specifies one. (default: 100)"
    )
    var givenValueByteCount: Int?
    @Option(help: "Number of load generator threads. They share the CPUs with the servers.")
    var threads = 1
    @Option(help: "Random seed for choosing keys.")
    var seed: UInt64 = 1

    var valueByteCount: Int { givenValueByteCount ?? 100 }

    func validate() throws {
        try check(threads, in: 1...10_000, "--threads")
        try check(valueByteCount, in: 0...Workload.valueByteCountMax, "--value-bytes")
        try validating { try KeySpace(keyCount: keys, depth: depth) }
    }

    /// Parses a comma-separated list of workloads, and checks that every server supports each one.
    func workloads(_ list: String, for recipes: [ServerRecipe]) throws -> [Workload] {
        let workloads = try list.split(separator: ",").map { try Workload(parsing: String($0)) }
        for workload in workloads { try workload.check(recipes, usualByteCount: valueByteCount) }
        return workloads
    }

    /// The options of a run.
    func options(_ workloads: [Workload] = [], placement: Placement? = nil) -> ServerComparison.Options {
        var options = rounds.options
        options.workloads = workloads
        options.placement = placement
        options.keyCount = keys
        options.depth = depth
        options.valueByteCount = valueByteCount
        options.threadCount = threads
        options.seed = seed
        return options
    }

    var json: [(String, JSONValue)] {
        [
            ("valueBytes", .integer(valueByteCount)), ("keys", .integer(keys)), ("depth", .integer(depth)),
            ("roundSeconds", .rounded(rounds.seconds)),
        ]
    }
}
