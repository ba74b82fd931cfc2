extension VolumeRow {
    /// Adds this row's goals for one aviaryd. They assume the default volume and trees.
    ///
    /// - Parameter peers: the names of the ZooKeeper servers that were measured.
    func evaluate(_ server: String, peers: [String], in findings: inout Findings) {
        func absolute(_ figure: String, _ limit: Goal.Limit, in unit: (name: String, size: Double)? = nil) {
            let name = "\(rawValue), \(server): \(figure)" + (unit.map { " in \($0.name)" } ?? "")
            let values = findings.rounds(rawValue, server, figure).map { $0 / (unit?.size ?? 1) }
            findings.goals.append(Goal(name, values.isEmpty ? nil : Spread(values), limit))
        }
        func relative(_ figure: String, _ limit: Goal.Limit) {
            for peer in peers {
                findings.evaluate(
                    "\(rawValue), \(server): \(figure) / \(peer)", of: findings.rounds(rawValue, server, figure),
                    to: findings.rounds(rawValue, peer, figure), limit)
            }
        }
        let seconds = (name: "s", size: 1e9)
        switch self {
        case .set2048:
            absolute("rate", .atLeast(18_000))
            absolute("max", .atMost(0.3), in: seconds)
        case .set128:
            relative("rate", .atLeast(1.5))
            absolute("max", .atMost(0.3), in: seconds)
        case .single: absolute("p50", .atMost(2), in: ("ms", 1e6))
        case .paced: relative("p99.9", .atMost(0.5))
        case .crash, .restart:
            absolute("first read", .atMost(1), in: seconds)
            absolute(VolumeTrial.warmFigure, .atMost(20), in: seconds)
        case .largeValues, .large2048: absolute("rate", .atLeast(5000))
        // The rate of the single-file store.
        case .smallValues: absolute("rate", .atLeast(43_000))
        case .overload:
            absolute("elections", .atMost(0))
            absolute("lost sessions", .atMost(0))
        }
    }
}
