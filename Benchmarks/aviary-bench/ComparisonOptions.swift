import ArgumentParser
import BenchmarkSupport

/// What every comparison under load understands.
struct ComparisonOptions: ParsableArguments {
    @OptionGroup var rounds: RoundOptions
    @Option(help: "How many znodes are touched, at random and evenly: few are hot keys, many a spread load.")
    var keys = 16
    @Option(help: "How many components a path has.")
    var depth = 3
    @Option(name: .customLong("value-bytes"), help: "The size of a znode's value, unless a workload names its own.")
    var valueByteCount = 100
    @Option(help: "Threads of the load generator; it shares the processors with the servers.")
    var threads = 1
    @Option(help: "Seed of the choice of keys.")
    var seed: UInt64 = 1

    func validate() throws {
        try check(threads, in: 1...10_000, "--threads")
        try check(valueByteCount, in: 0...Workload.valueByteCountMax, "--value-bytes")
        try validating { try KeySpace(keyCount: keys, depth: depth) }
    }

    /// The workloads of a list, separated by commas, which all servers must be able to do.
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
            ("roundSeconds", .number(rounds.seconds)),
        ]
    }
}
