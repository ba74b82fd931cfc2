import ToolOutput

/// Measures the project's performance goals. The first recipe must be aviaryd.
extension Experiment {
    private var zooKeepers: [ServerRecipe] { Array(recipes.dropFirst()) }

    /// Measures raw synced writes, both with idle CPUs and while lowest-priority threads keep every CPU busy.
    ///
    /// If the host charges disk I/O to a virtual machine's CPU share, it pauses a busy machine for milliseconds. No
    /// busy server can then have a lower tail latency than these writes.
    package func tailLatencyBaseline() throws -> Findings {
        var findings = Findings()
        ProgressReporter.step("measuring raw synced writes with idle and busy CPUs")
        for (_, index) in turns(of: 2, roundCount: options.roundCount) {
            let spinners = try (index == 0 ? [] : MachineDescription.allowedProcessors).map { _ in
                try WorkerThread<Void> { stop in
                    setIdlePriority()
                    while !stop.isRaised {}
                }
            }
            defer { for spinner in spinners { spinner.join() } }
            let times = try DiskBaseline.measure(
                .directSynchronous, byteCount: 4096, directory: directory,
                nanoseconds: min(options.roundNanoseconds, 1_000_000_000))
            for (name, share) in [("p50", 0.5), ("p99.9", 0.999), ("max", 1)] {
                findings.add(
                    "bare writes, processors \(index == 0 ? "idle" : "busy")", "floor", name, .nanoseconds,
                    [Double(times.percentile(share))])
            }
        }
        return findings
    }

    package func goalsOfCluster() throws -> Findings {
        var findings = try Preset.clusterGoals.measure(self)
        let percents = recipes.map {
            Spread(findings.rounds(Findings.freshnessSubject, $0.name, "old values").map { $0 * 100 })
        }
        findings.goals.append(
            Goal(
                "three servers: % of old values, at most zookeeper's", percents[0],
                .atMost(percents.dropFirst().map(\.median).min() ?? 0)))
        return findings
    }

    package func goalOfSnapshots(znodeCount: Int) throws -> Findings {
        var alone = on([recipes[0]])
        alone.options.keyCount = znodeCount
        var findings = try alone.snapshots()
        let tails = [recipes[0].name, "floor"].map { server in
            ["with", "without"].map { findings.rounds("\($0) snapshots", server, "p99.9") }
        }
        findings.evaluate(
            "\(znodeCount) znodes: p99.9 of sets with snapshots / without", of: tails[0][0], to: tails[0][1],
            .atMost(2),
            bare: Spread.knownRatio(of: tails[1][0], to: tails[1][1]))
        return findings
    }

    /// Compares a large tree with a small one. Unlike in `scale`, both servers run at the same time and alternate
    /// rounds.
    package func goalOfSize(znodeCount: Int) throws -> Findings {
        let sized = [("large", znodeCount), ("small", 10_000)].map { name, count in
            var recipe = recipes[0]
            (recipe.name, recipe.keyCount) = (name, count)
            return recipe
        }
        let title = "\(znodeCount) and 10000 znodes"
        let workload = Workload(.mixed, 16, 8)
        var findings = try on(sized).compare([workload], title: title)
        on(sized).evaluate(&findings, "\(title), \(workload)", "rate", [sized[1]], .atLeast(0.8))
        return findings
    }

    package func goalOfReattaching(connectionCount: Int) throws -> Findings {
        var findings = try crowd(counts: [connectionCount])
        evaluate(&findings, "\(connectionCount) connections", "re-attach", zooKeepers, .atMost(1.0 / 3))
        return findings
    }

    /// Adds a goal for the ratio to the best-performing reference.
    func evaluate(
        _ findings: inout Findings, _ subject: String, _ figure: String, _ references: [ServerRecipe],
        _ limit: Goal.Limit
    ) {
        let rising = references.map { (name: $0.name, rounds: findings.rounds(subject, $0.name, figure)) }.sorted {
            Spread($0.rounds).median < Spread($1.rounds).median
        }
        let best = if case .atLeast = limit { rising[rising.count - 1] } else { rising[0] }
        let bare = best.name == "floor" ? [] : findings.rounds(subject, "floor", figure)
        findings.evaluate(
            "\(subject): \(figure) / \(best.name)", of: findings.rounds(subject, recipes[0].name, figure),
            to: best.rounds, limit, bare: Spread.knownRatio(of: bare, to: best.rounds))
    }
}
