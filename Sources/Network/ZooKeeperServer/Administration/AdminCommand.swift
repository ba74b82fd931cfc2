/// A command of ZooKeeper's admin server, by its long name.
enum AdminCommand: String, CaseIterable {
    case configuration
    case connectionStatReset = "connection_stat_reset"
    case connections
    case dirs
    case dump
    case environment
    case isReadOnly = "is_read_only"
    case leader
    case monitor
    case observers
    case ruok
    case serverStats = "server_stats"
    case statReset = "stat_reset"
    case stats
    case votingView = "voting_view"
    case watchSummary = "watch_summary"
    case watches
    case watchesByPath = "watches_by_path"
    case zabState = "zabstate"

    /// Also accepts the short names.
    init?(named name: String) {
        guard let command = AdminCommand(rawValue: name) ?? AdminCommand.short[name] else { return nil }
        self = command
    }

    private static let short: [String: AdminCommand] = [
        "conf": .configuration, "config": .configuration, "crst": .connectionStatReset, "cons": .connections,
        "env": .environment, "envi": .environment, "isro": .isReadOnly,
        "lead": .leader, "mntr": .monitor, "obsr": .observers, "srvr": .serverStats,
        "srst": .statReset, "stat": .stats, "wchs": .watchSummary, "wchc": .watches,
        "wchp": .watchesByPath,
    ]

    /// Whether the command can be answered before the replica is open.
    var needsNoReplica: Bool {
        switch self {
        case .ruok, .configuration, .environment: true
        default: false
        }
    }
}
