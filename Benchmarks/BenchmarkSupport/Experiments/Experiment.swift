/// The servers, round options and directory of a benchmark. Each benchmark is an extension that returns `Findings`.
package struct Experiment {
    package var recipes: [ServerRecipe]
    package var options: ServerComparison.Options
    /// An absolute path on a real disk.
    package let directory: String

    package init(_ recipes: [ServerRecipe], _ options: ServerComparison.Options, directory: String) {
        self.recipes = recipes
        self.options = options
        self.directory = directory
    }

    /// Starts the servers, creates the znodes that the workloads need, runs `body`, and stops the servers.
    func withServers(for workloads: [Workload], _ body: (ServerComparison, inout Findings) throws -> Void) throws
        -> Findings
    {
        let comparison = try ServerComparison(self, workloads: workloads)
        defer { comparison.stop() }
        var findings = Findings()
        findings.notes = comparison.notes
        try body(comparison, &findings)
        let trees = try workloads.map(comparison.label).distinct.joined(separator: "; ")
        if !trees.isEmpty { findings.labelRemaining(tree: trees) }
        return findings
    }

    /// Runs workloads on all servers, and names each case `TITLE, WORKLOAD`. For a single writer on a cluster, it also
    /// measures `MinimalQuorum` and reports it as the server `floor`.
    func compare(_ workloads: [Workload], title: String, measuresFreshness: Bool = true) throws -> Findings {
        try withServers(for: workloads) { comparison, findings in
            for workload in workloads {
                var bare: [Double] = []
                let outcome = try comparison.run(workload) {
                    guard recipes[0].replicaCount > 1, workload == Workload(.set, 1, 1) else { return }
                    let times = try MinimalQuorum.measure(
                        directory: directory, nanoseconds: options.roundNanoseconds, delays: recipes[0].delays)
                    bare.append(Double(times.percentile(0.5)))
                }
                findings.add(outcome, of: recipes, as: "\(title), \(workload)")
                if !bare.isEmpty { findings.add("\(title), \(workload)", "floor", "p50", .nanoseconds, bare) }
                findings.plotPercentiles(outcome, of: recipes, as: "\(title), \(workload)")
            }
            if measuresFreshness { try findings.addFreshness(comparison) }
        }
    }

    /// Returns a copy whose servers are clusters, with connections spread over the replicas.
    func replicated(_ count: Int) -> Experiment {
        var cluster = self
        for index in recipes.indices { cluster.recipes[index].replicaCount = count }
        cluster.options.placement = .spread
        return cluster
    }

    /// Returns a copy with other servers.
    package func on(_ recipes: [ServerRecipe]) -> Experiment { Experiment(recipes, options, directory: directory) }

    /// Returns a copy with only some of the servers.
    func keeping(_ isKept: (ServerRecipe) -> Bool) -> Experiment { on(recipes.filter(isKept)) }

    /// Returns a copy whose servers have additional `zoo.cfg` settings.
    func configured(_ settings: [(key: String, value: String)]) -> Experiment {
        var changed = self
        for index in recipes.indices { changed.recipes[index].settings += settings }
        return changed
    }
}
