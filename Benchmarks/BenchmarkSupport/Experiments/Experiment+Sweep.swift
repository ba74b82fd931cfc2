extension Experiment {
    /// Finds each server's highest open-loop rate at which the median p99 stays within a bound.
    package func sweep(_ workload: Workload, p99Nanoseconds: Double, stepCount: Int, halvingCount: Int) throws
        -> Findings
    {
        try withServers(for: [workload]) { comparison, findings in
            let closed = try comparison.run(workload)
            findings.add(closed, of: recipes, as: "\(workload)")
            var searches = closed.rounds.map {
                RateSearch(capacityPerSecond: Int($0.median(.rate)), stepCount: stepCount)
            }
            var points: [[Int: [RoundResult]]] = recipes.map { _ in [:] }
            var repeatCount = 0
            for _ in 0..<stepCount + halvingCount {
                for (round, index) in turns(of: recipes.count, roundCount: options.roundCount) {
                    guard let rate = searches[index].next else { continue }
                    points[index][rate, default: []].append(
                        try comparison.undisturbed(
                            comparison.servers[index], workload.at(rate), round: round, repeatCount: &repeatCount))
                }
                for index in searches.indices {
                    guard let rate = searches[index].next, let rounds = points[index][rate] else { continue }
                    // Also check throughput. With a generous bound, a short round would hide a queue that grows without
                    // limit.
                    let keepsUp = rounds.median(.rate) >= 0.98 * Double(rate)
                    searches[index].tried.append(
                        (rate, keepsUp && rounds.median(.p99) <= p99Nanoseconds))
                }
            }
            let subject = "\(workload), p99 within \(Format.time(p99Nanoseconds))"
            for (index, recipe) in recipes.enumerated() {
                for (rate, rounds) in points[index].sorted(by: { $0.key < $1.key }) {
                    findings.add("\(workload.at(rate))", recipe.name, rounds)
                }
                if let rate = searches[index].highestKept {
                    findings.add(subject, recipe.name, "highest rate", .perSecond, [Double(rate)])
                    if rate == points[index].keys.max() {
                        findings.notes.append(
                            """
                            \(subject): \(recipe.name) met the bound at the highest rate tried; increase \
                            --halvings
                            """)
                    }
                } else {
                    findings.notes.append(
                        """
                        \(subject): at no rate tried did \(recipe.name) meet the bound and answer 98 % within \
                        the round
                        """
                    )
                }
            }
            findings.charts += [.p50, .p99].map { curve($0, workload, points) }
            try findings.addFreshness(comparison)
        }
    }

    private func curve(_ metric: RoundResult.Metric, _ workload: Workload, _ points: [[Int: [RoundResult]]]) -> Chart {
        var chart = Chart(
            title: "\(workload): \(metric.rawValue) against throughput",
            x: Chart.Axis("requests due", .perSecond, isLogarithmic: true),
            y: Chart.Axis(metric.rawValue, .nanoseconds, isLogarithmic: true))
        for (recipe, own) in zip(recipes, points) {
            for (rate, rounds) in own.sorted(by: { $0.key < $1.key }) {
                chart.add(recipe.name, x: Double(rate), y: rounds.median(metric))
            }
        }
        return chart
    }
}
