import ArgumentParser
import BenchmarkSupport

/// The options that only the storage measurements of `scale` use.
struct StorageOptions: ParsableArguments {
    @Option(help: "Comma-separated rows of large-tree: set, zipf-set, mixed, get, half. (default: all)")
    var rows: String?
    @Option(help: "Comma-separated numbers of servers for large-tree. (default: 1,3)")
    var replicas: NumberList?
    @Option(help: "For space, how long the store must keep its size after the deletes. (default: 15)")
    var quietSeconds: Double?

    private var replicaCounts: [Int] { replicas?.values ?? [1, 3] }

    /// Checks the values, and that `part` uses every option that was given.
    func validate(for part: StoragePart?) throws {
        guard part == .largeTree || (rows == nil && replicas == nil) else {
            throw ValidationError("--rows and --replicas apply only to large-tree")
        }
        guard part == .space || quietSeconds == nil else {
            throw ValidationError("--quiet-seconds applies only to space")
        }
        guard replicaCounts.allSatisfy([1, 3, 5].contains) else {
            throw ValidationError("--replicas must be 1, 3 or 5")
        }
        if let quietSeconds { try check(quietSeconds, in: 0.1...86_400, "--quiet-seconds") }
        _ = try treeRows()
    }

    private func treeRows() throws -> [TreeRow] { try parseRows(rows) }

    /// Runs one part on every server of `experiment`.
    ///
    /// - Parameter workload: the steady load of `space`.
    func measure(_ part: StoragePart, _ experiment: Experiment, sizes: [Int], workload: Workload) throws -> Findings {
        func everywhere(_ measure: (ServerRecipe, Int) throws -> Findings) rethrows -> [Findings] {
            try sizes.flatMap { size in try experiment.recipes.map { try measure($0, size) } }
        }
        let found: [Findings] =
            switch part {
            case .largeTree:
                try replicaCounts.map { try experiment.largeTree(rows: treeRows(), sizes: sizes, replicaCount: $0) }
            case .coldStore: try everywhere { try experiment.coldStore($0, znodeCount: $1) }
            case .hugeTree: try experiment.recipes.map { try experiment.hugeTree($0, sizes: sizes) }
            case .space:
                try everywhere {
                    try experiment.space($0, znodeCount: $1, workload: workload, quietSeconds: quietSeconds ?? 15)
                }
            case .rejoin: try everywhere { try experiment.rejoin($0, znodeCount: $1) }
            case .writes: try everywhere { try experiment.writes($0, znodeCount: $1) }
            }
        var findings = found.reduce(into: Findings()) { $0.add($1) }
        part.labelKeys(in: &findings, workload: workload)
        return findings
    }
}
