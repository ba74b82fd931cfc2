import ToolOutput

/// One workload of the comparison between a large tree and a small one.
package enum TreeRow: String, Sendable, CaseIterable {
    case set
    case zipfSet = "zipf-set"
    case mixed, get, half

    var workload: Workload {
        switch self {
        case .set: Workload(.set, 16, 8)
        case .zipfSet: Workload(.zipfSet, 16, 8)
        case .mixed: Workload(.mixed, 16, 8)
        case .get: Workload(.get, 16, 8)
        case .half: Workload(.half, 16, 8).at(20_000)
        }
    }

    /// The goal for the ratio of the large tree to the small tree.
    fileprivate var goalToSmallTree: (figure: String, limit: Goal.Limit) {
        switch self {
        case .set, .get: ("rate", .atLeast(0.6))
        case .zipfSet: ("rate", .atLeast(0.8))
        case .mixed: ("rate", .atLeast(0.7))
        case .half: ("p99", .atMost(2))
        }
    }

    /// The goals for the ratio to ZooKeeper with the same tree.
    fileprivate var goalsToZooKeeper: [(figure: String, limit: Goal.Limit)] {
        self == .set ? [("rate", .atLeast(4)), ("max", .atMost(0.25))] : []
    }

    fileprivate func subject(_ replicaCount: Int, _ size: Int) -> String {
        "\(replicaCount) server\(replicaCount == 1 ? "" : "s"), \(workload), \(size) znodes"
    }
}

extension Experiment {
    /// Compares large trees with the smallest of `sizes`, and with ZooKeeper, which skips that smallest tree.
    ///
    /// Each tree is loaded once for all rows. The aviaryd trees alternate, and ZooKeeper runs alone afterwards.
    package func largeTree(rows: [TreeRow], sizes: [Int], replicaCount: Int) throws -> Findings {
        let (sizes, workloads) = (sizes.sorted(), rows.map(\.workload))
        var byRow = rows.map { _ in Findings() }
        func add(_ outcome: ServerComparison.Outcome, _ index: Int, _ recipe: ServerRecipe, _ size: Int) {
            let subject = rows[index].subject(replicaCount, size)
            byRow[index].add(outcome, of: [recipe], as: subject)
            byRow[index].add(subject, recipe.name, "max", .nanoseconds, outcome.rounds[0].map { $0.value(.max) })
        }
        for recipe in recipes { try recipe.checkInstalled() }
        let cases = sizes.flatMap { size in recipes.map { (recipe: $0, size: size) } }
        let (own, trees) = (cases.filter(\.recipe.isAviary), AlternatingTrees())
        do {
            defer { trees.stop() }
            for (recipe, size) in own { try trees.add(alone(recipe, size, replicaCount), workloads: workloads) }
            for (index, workload) in workloads.enumerated() {
                for (outcome, tree) in zip(try trees.run(workload), own) { add(outcome, index, tree.recipe, tree.size) }
            }
        }
        for (recipe, size) in cases where !recipe.isAviary && (size > sizes[0] || sizes.count == 1) {
            _ = try alone(recipe, size, replicaCount).withServers(for: workloads) { comparison, _ in
                _ = comparison.servers[0].waitUntilIdle(seconds: 60)
                for (index, workload) in workloads.enumerated() {
                    add(try comparison.run(workload), index, recipe, size)
                }
            }
        }
        var all = Findings()
        for (row, found) in zip(rows, byRow) {
            all.add(found)
            for recipe in recipes where recipe.isAviary {
                evaluate(&all, row, of: recipe.name, sizes: sizes, replicaCount: replicaCount)
            }
        }
        for goal in all.goals { ProgressReporter.step(goal.line) }
        return all
    }

    private func alone(_ recipe: ServerRecipe, _ size: Int, _ replicaCount: Int) -> Experiment {
        var alone = on([recipe])
        alone.options.keyCount = size
        alone.options.placement = replicaCount > 1 ? .spread : nil
        alone.recipes[0].replicaCount = replicaCount
        // ZooKeeper needs about 400 bytes for a znode without its value. The rest is room for the collector.
        alone.recipes[0].heapMebibytes = max(3072, (2 * size * (400 + options.valueByteCount)) >> 20)
        return alone
    }

    /// Adds the goals of one row whose references were measured.
    private func evaluate(_ findings: inout Findings, _ row: TreeRow, of name: String, sizes: [Int], replicaCount: Int)
    {
        let small = row.subject(replicaCount, sizes[0])
        if row == .half, replicaCount == 1, sizes[0] <= 10_000 {
            findings.evaluate(
                "\(small), \(name): p99 in ms", of: findings.rounds(small, name, "p99"), in: 1e6, .atMost(7))
        }
        for size in sizes {
            let subject = row.subject(replicaCount, size)
            if size > sizes[0] {
                let (figure, limit) = row.goalToSmallTree
                findings.evaluate(
                    "\(subject), \(name): \(figure) / small tree", of: findings.rounds(subject, name, figure),
                    to: findings.rounds(small, name, figure), limit)
            }
            for other in recipes where !other.isAviary && (size > sizes[0] || sizes.count == 1) {
                for (figure, limit) in row.goalsToZooKeeper {
                    findings.evaluate(
                        "\(subject), \(name): \(figure) / \(other.name)", of: findings.rounds(subject, name, figure),
                        to: findings.rounds(subject, other.name, figure), limit)
                }
            }
        }
    }
}
