/// A section of the results page.
package enum ResultsSection: Sendable, CaseIterable {
    case operations, ycsb, applications, latency, standalone, hotKeys

    /// How much longer the rounds of `set/16x8` on a large tree are than the others, so that they include a snapshot.
    package static let setRoundFactor: UInt64 = 5

    package var heading: String {
        switch self {
        case .operations: "Three servers"
        case .ycsb: "YCSB"
        case .applications: "Application workloads"
        case .latency: "Slow links and disks"
        case .standalone: "One server"
        case .hotKeys: "Hot keys"
        }
    }

    /// The experiment's first recipe must be an aviaryd.
    package func measure(_ experiment: Experiment) throws -> Findings {
        var experiment = experiment
        if self != .hotKeys { experiment.options.lengthened = (Workload(.set, 16, 8), Self.setRoundFactor) }
        // Sections without targets use only the last ZooKeeper variant, to save time.
        let reference = experiment.recipes.last(where: \.isZooKeeper)?.name
        var pair = experiment.keeping { $0.isAviary || $0.name == reference }
        let basic = [Workload(.mixed, 16, 8), Workload(.set, 16, 8), Workload(.get, 16, 8)]
        switch self {
        case .operations: return try SpeedTargets(experiment).measure(.operations)
        case .ycsb: return try SpeedTargets(experiment).measure(.ycsb)
        case .latency: return try SpeedTargets(experiment).measure(.latency)
        case .applications:
            let workloads = try ["clickhouse", "service-discovery"].map { try Workload(parsing: $0) }
            return try pair.replicated(3).compare(workloads, title: "three servers", measuresFreshness: false)
        case .standalone: return try pair.compare(basic + [Workload(.set, 1, 1)], title: "one server")
        case .hotKeys:
            pair.options.keyCount = 16
            return try pair.compare(basic, title: "one server, hot keys")
        }
    }
}
