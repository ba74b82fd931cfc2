import ToolOutput

/// Measures the points of some curves on two servers, and skips those that an interrupted run has finished.
package struct CurveSweep {
    private let experiment: Experiment
    private let points: [Curve.Point]
    private var progress: CurveProgress

    /// - Parameters:
    ///   - labels: the labels of the points to measure, or nil for all.
    ///   - progressDirectory: keeps the finished points until `finish` is called.
    package init(_ experiment: Experiment, curves: [Curve], labels: [String]?, progressDirectory: String) throws {
        guard !experiment.recipes.contains(where: { $0.name == CurveSummary.ratioName }) else {
            throw BenchmarkError(
                "the name \(CurveSummary.ratioName) is that of the ratios; rename that server in --servers")
        }
        self.experiment = experiment
        points = try Self.points(of: curves, labels: labels)
        progress = try CurveProgress(in: progressDirectory, of: experiment, points: points)
    }

    /// Throws if a label belongs to none of the curves.
    package static func check(_ labels: [String], of curves: [Curve]) throws {
        _ = try points(of: curves, labels: labels)
    }

    private static func points(of curves: [Curve], labels: [String]?) throws -> [Curve.Point] {
        let all = curves.flatMap(\.points)
        for label in labels ?? [] where !all.contains(where: { $0.label == label }) {
            let known = all.map { "'\($0.label)'" }.distinct.joined(separator: ", ")
            throw BenchmarkError("these dimensions have no point '\(label)'; use one of \(known)")
        }
        return all.filter { labels?.contains($0.label) ?? true }
    }

    package mutating func measure() throws -> Findings {
        var missing = points.filter { progress[$0] == nil }
        if missing.count < points.count {
            ProgressReporter.step("resuming after \(points.count - missing.count) of \(points.count) points")
        }
        while let deployment = missing.first?.deployment {
            try measure(missing.filter { $0.deployment == deployment }, on: deployment)
            missing.removeAll { $0.deployment == deployment }
        }
        let measured = points.compactMap { point in progress[point].map { (point, $0) } }
        return CurveSummary(measured, servers: experiment.recipes.map(\.name)).findings
    }

    /// Forgets the finished points, so that the next run measures them again.
    package func finish() { progress.remove() }

    private mutating func measure(_ own: [Curve.Point], on deployment: Curve.Deployment) throws {
        let deployed = deploy(deployment)
        let warmUp = Workload(.half, 16, 8)
        // The size of the whole tree affects a point, so it must not depend on the selection.
        let all = Curve.allCases.flatMap(\.points).filter { $0.deployment == deployment }
        let comparison = try ServerComparison(deployed, workloads: [warmUp] + all.map(\.workload))
        defer { comparison.stop() }
        var conditions = Findings()
        conditions.notes = comparison.notes
        for server in comparison.servers {
            let isSteady = try comparison.warmUp(server, warmUp).isSteady
            if !isSteady, server.recipe.needsLongWarmUp { conditions.warn(unsteady: server.name) }
        }
        for point in own {
            let number = points.count { progress[$0] != nil } + 1
            ProgressReporter.step("point \(number)/\(points.count), \(point.subject)")
            for server in comparison.servers { try server.setDelays(point.delays) }
            let nanoseconds = max(deployed.options.roundNanoseconds, point.roundNanosecondsMin)
            let rounds = try comparison.runWarm(point.workload, roundNanoseconds: nanoseconds)
            var findings = conditions
            for (server, own) in zip(comparison.servers, rounds) { findings.add(point.subject, server.name, own) }
            findings.label(point.subject, tree: "\(point.workload), \(try comparison.label(point.workload))")
            for (server, count) in zip(comparison.servers, comparison.stallCounts) where count > 0 {
                findings.notes.append(
                    "\(point.subject): \(server.name) stopped replying in \(count) rounds, which were repeated")
            }
            try progress.record(findings, of: point)
        }
    }

    private func deploy(_ deployment: Curve.Deployment) -> Experiment {
        var deployed = experiment.configured(Crowd.settings)
        deployed.options.content = .json
        if case .standalone(let keyCount) = deployment {
            deployed.options.keyCount = keyCount
            return deployed
        }
        deployed.options.keyCount = Curve.typicalKeyCount
        deployed.options.isKeyCountDefault = true
        deployed.options.defaultTreeByteCountMax = 64 << 20
        for index in deployed.recipes.indices {
            deployed.recipes[index].hasAdjustableSyncs = deployment == .slowDisks
            deployed.recipes[index].hasAdjustableLinks = deployment == .longLinks
            // ZooKeeper keeps its last 500 transactions in the heap, twice.
            if deployment != .cluster { deployed.recipes[index].heapMebibytes = 3072 }
        }
        return deployed.replicated(3)
    }
}
