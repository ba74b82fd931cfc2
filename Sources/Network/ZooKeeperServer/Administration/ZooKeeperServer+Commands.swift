import Consensus
import CoreTypes
import Gateway
import Login
import NIOCore
import ReplicaEngine
import TLS
import ZnodeTree

/// The commands of ZooKeeper's admin server, with the same JSON structure.
extension ZooKeeperServer {
    typealias Members = [(name: String, value: JSONValue)]

    /// The JSON members of a command's response; nil if it is a list, which `ListingQueue` produces.
    func members(of command: AdminCommand) -> Members? {
        switch command {
        case .ruok, .configuration, .environment:
            return configuration.members(of: command)
        case .serverStats: return statisticsMembers()
        case .monitor:
            return allMetrics().map { ($0.name, Self.value(of: $0)) }
                + quotaMetrics().map { ("\($0.namespace)_\($0.key)", .signed($0.value)) }
        case .isReadOnly: return [("read_only", .flag(isReadOnly))]
        case .dirs:
            let replica = replicaSummary()
            return [
                ("datadir_size", .signed(Int64(replica.storeByteCount))),
                ("logdir_size", .signed(Int64(replica.logByteCount))),
            ]
        case .watchSummary:
            let replica = replicaSummary()
            return [
                ("num_connections", .signed(Int64(replica.watchingConnectionCount))),
                ("num_paths", .signed(Int64(replica.watchedPathCount))),
                ("num_total_watches", .signed(Int64(replica.watchCount))),
            ]
        case .stats, .connections, .watches, .watchesByPath, .dump: return nil
        case .leader, .observers, .votingView, .zabState: return clusterMembers(of: command)
        case .connectionStatReset:
            gateway.resetConnectionStatistics()
            return []
        case .statReset:
            gateway.statistics = ServerStatistics()
            return []
        }
    }

    private func clusterMembers(of command: AdminCommand) -> Members {
        switch command {
        case .leader:
            return [("is_leader", .flag(mode == .leader)), ("leader_id", .signed(Int64(engine.reportedLeaderID)))]
        case .observers:
            return [
                ("synced_observers", .signed(Int64(engine.following?.observerCount ?? 0))), ("observers", .list([])),
            ]
        case .votingView:
            let voters = engine.members.filter(\.isVoter).map {
                (
                    name: "\(engine.serverID(of: $0.identity.replica))",
                    value: JSONValue.object([("learner_type", .text("PARTICIPANT"))])
                )
            }
            return [("current_config", .object(voters))]
        default:
            let isServing = mode != .electing && engine.isClustered
            return [
                ("voting", .flag(engine.isClustered && engine.status.isVoting)),
                ("zabstate", .text(isServing ? "broadcast" : engine.isClustered ? "election" : "")),
            ]
        }
    }

    func statisticsMembers() -> Members {
        let replica = replicaSummary()
        let latency = statistics.latency
        return [
            ("version", .text(ServerConfiguration.versionLine)), ("read_only", .flag(isReadOnly)),
            (
                "server_stats",
                .object([
                    ("packets_sent", .number(statistics.sent)), ("packets_received", .number(statistics.received)),
                    ("data_dir_size", .signed(Int64(replica.storeByteCount))),
                    ("log_dir_size", .signed(Int64(replica.logByteCount))),
                    ("server_state", .text(serverState)), ("last_processed_zxid", .number(replica.zxid)),
                    ("outstanding_requests", .signed(Int64(outstandingCount))),
                    ("avg_latency", Self.value(latency.meanMilliseconds)),
                    ("max_latency", .signed(latency.maxMilliseconds)),
                    ("min_latency", .signed(latency.minMilliseconds)),
                    ("num_alive_client_connections", .signed(Int64(connections.count))),
                    ("auth_failed_count", .number(statistics.failedAuthentications)),
                    ("uptime", .signed((now - startedAt) / 1_000_000)),
                ])
            ),
            ("node_count", .signed(Int64(replica.znodeCount))),
        ]
    }

    private static func value(of metric: Metric) -> JSONValue {
        if case .text = metric.kind { .text(metric.value) } else { value(metric.value) }
    }

    /// Converts text to a JSON number if it is numeric, and to a JSON string otherwise.
    static func value(_ text: String) -> JSONValue {
        if let number = Int64(text) { return .signed(number) }
        return Double(text).map { .real($0) } ?? .text(text)
    }
}

extension ServerConfiguration {
    /// The JSON members of the response to a command that needs no replica.
    func members(of command: AdminCommand) -> ZooKeeperServer.Members {
        switch command {
        case .configuration:
            [
                ("client_port", .signed(Int64(clientPort))), ("data_dir", .text(dataDirectory)),
                ("data_log_dir", .text(logDirectory)), ("tick_time", .signed(Int64(tickTimeMilliseconds))),
                ("max_client_cnxns", .signed(Int64(connectionsPerAddressMax))),
                ("min_session_timeout", .signed(Int64(sessionTimeoutMilliseconds.lowerBound))),
                ("max_session_timeout", .signed(Int64(sessionTimeoutMilliseconds.upperBound))),
                ("server_id", .signed(Int64(serverNumber))),
                ("client_port_listen_backlog", .signed(Int64(listenBacklog))),
            ]
        case .environment:
            [("zookeeper.version", .text(Self.versionLine))] + environment.map { ($0.key, .text($0.value)) }
        default: []
        }
    }
}
