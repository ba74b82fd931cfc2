/// Measures the speed targets of a three-server cluster. Each is relative to the best variant of a peer.
package struct SpeedTargets {
    package enum Part: String, Sendable, CaseIterable { case operations, ycsb, latency }

    private let cluster: Experiment

    /// The experiment's first recipe must be an aviaryd.
    package init(_ experiment: Experiment) {
        var floor = ServerRecipe(name: "floor", program: .floor)
        floor.valueByteCount = experiment.options.valueByteCount
        floor.wrapper = experiment.recipes[0].wrapper
        cluster = experiment.on(experiment.recipes + [floor])
            .replicated(3)
    }

    package func measure(_ part: Part) throws -> Findings {
        let zooKeepers = cluster.recipes.filter(\.isZooKeeper)
        switch part {
        case .operations:
            return try cluster.keeping { !$0.isEtcd }.evaluate(
                "three servers",
                [
                    (Workload(.mixed, 16, 8), "rate", zooKeepers, .atLeast(6)),
                    (Workload(.create, 16, 8), "rate", zooKeepers, .atLeast(7)),
                    (Workload(.get, 16, 8), "rate", zooKeepers, .atLeast(8)),
                    (Workload(.set, 16, 8), "p99", zooKeepers, .atMost(0.25)),
                ])
        case .ycsb:
            let peers = [zooKeepers, cluster.recipes.filter(\.isEtcd)]
            let workloads = try ["a", "b", "c", "d"].map { try Workload(parsing: "ycsb-\($0)") }
            let rows = workloads.flatMap { workload in peers.map { Experiment.Row(workload, "rate", $0, .atLeast(5)) } }
            return try cluster.evaluate("three servers", rows, measuresFreshness: false)
        case .latency:
            var delayed = cluster.keeping(\.isAviary)
            for index in delayed.recipes.indices {
                delayed.recipes[index].delays = AddedDelays(linkMicroseconds: 1000, syncMicroseconds: 1000)
            }
            let floor = [ServerRecipe(name: "floor", program: .floor)]
            return try delayed.evaluate(
                "1 ms links and syncs", [(Workload(.set, 1, 1), "p50", floor, .atMost(1.15))], measuresFreshness: false)
        }
    }
}
