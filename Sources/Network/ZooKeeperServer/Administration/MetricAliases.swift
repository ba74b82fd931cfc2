/// The metrics that have two names: the one of release 0.2, and the standard term.
enum MetricAliases {
    private static let standardNames = [
        "strangers": "unauthenticated_connections",
        "maintenance_trouble": "health_warning",
        "snapshot_taking": "snapshot_receiving",
        "snapshot_taking_done_bytes": "snapshot_receiving_done_bytes",
        "snapshot_taking_total_bytes": "snapshot_receiving_total_bytes",
        "snapshot_giving": "snapshot_sending",
        "snapshot_giving_done_bytes": "snapshot_sending_done_bytes",
        "snapshot_giving_total_bytes": "snapshot_sending_total_bytes",
    ]

    /// Repeats each of these metrics under its standard name.
    static func added(to metrics: [(key: String, value: String)]) -> [(key: String, value: String)] {
        metrics + metrics.compactMap { key, value in standardNames[key].map { (key: $0, value: value) } }
    }

    /// The name under which `MetricCatalog` describes a metric.
    static func original(of name: String) -> String { standardNames.first { $0.value == name }?.key ?? name }
}
