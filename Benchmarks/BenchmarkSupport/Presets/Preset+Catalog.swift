/// The comparisons of `results`.
extension Preset {
    package static let operations = Preset(
        title: "three servers", replicaCount: 3, peers: [.zooKeeper, .floor],
        targets: [
            ("mixed/16x8", "rate", .zooKeeper, .atLeast(6)),
            ("create/16x8", "rate", .zooKeeper, .atLeast(7)),
            ("get/16x8", "rate", .zooKeeper, .atLeast(8)),
            ("set/16x8", "p99", .zooKeeper, .atMost(0.25)),
        ], measuresFreshness: true)

    package static let ycsb = Preset(
        title: "three servers", replicaCount: 3, peers: [.zooKeeper, .etcd, .floor],
        targets: ["ycsb-a", "ycsb-b", "ycsb-c", "ycsb-d"].flatMap { workload -> [Target] in
            [(workload, "rate", .zooKeeper, .atLeast(5)), (workload, "rate", .etcd, .atLeast(5))]
        })

    /// Its floor is `MinimalQuorum`, which every single writer on a cluster is compared with.
    package static let latency = Preset(
        title: "1 ms links and syncs", replicaCount: 3, peers: [], targets: [("set/1x1", "p50", .floor, .atMost(1.15))],
        delays: AddedDelays(linkMicroseconds: 1000, syncMicroseconds: 1000))

    package static let applications = Preset(
        title: "three servers", replicaCount: 3, peers: [.lastZooKeeper],
        workloads: ["clickhouse", "service-discovery"])

    package static let standalone = Preset(
        title: "one server", peers: [.lastZooKeeper], workloads: hotKeys.workloads + ["set/1x1"])

    package static let hotKeys = Preset(
        title: "one server, hot keys", peers: [.lastZooKeeper], workloads: ["mixed/16x8", "set/16x8", "get/16x8"],
        keyCount: 16)
}
