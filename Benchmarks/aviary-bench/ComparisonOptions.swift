import ArgumentParser
import BenchmarkSupport
import CoreTypes

/// The options shared by all load comparisons.
struct ComparisonOptions: ParsableArguments {
    @OptionGroup var rounds: RoundOptions
    @Option(
        help: """
            Number of znodes that requests choose from. 16 models hot keys. (default: 1000000, or as many as hold \
            256 MiB of values; 16 for scale, and with a server that is already running)
            """)
    var keys: Int?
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
        try validating { try KeySpace(keyCount: keys ?? 1, depth: depth) }
    }

    /// Parses a comma-separated list of workloads, and checks that every server supports each one.
    func workloads(_ list: String, for recipes: [ServerRecipe]) throws -> [Workload] {
        let workloads = try list.split(separator: ",").map { try Workload(parsing: String($0)) }
        for workload in workloads { try workload.check(recipes, usualByteCount: valueByteCount) }
        return workloads
    }

    /// The options of a run on a representative tree. A server that is already running gets a large one only on
    /// request.
    func options(for recipes: [ServerRecipe]) -> ServerComparison.Options {
        var options = options()
        guard keys == nil, !recipes.contains(where: \.isExternal) else { return options }
        options.keyCount = ServerComparison.Options.representativeKeyCount
        options.isKeyCountDefault = true
        return options
    }

    /// The options of a run on hot keys, unless `--keys` is set.
    func options() -> ServerComparison.Options {
        var options = rounds.options
        options.keyCount = keys ?? options.keyCount
        options.depth = depth
        options.valueByteCount = valueByteCount
        options.threadCount = threads
        options.seed = seed
        return options
    }

    func json(keyCount: Int) -> [(String, JSONValue)] {
        [
            ("valueBytes", .integer(valueByteCount)), ("keys", .integer(keyCount)), ("depth", .integer(depth)),
            ("roundSeconds", .rounded(rounds.seconds)),
        ]
    }
}
