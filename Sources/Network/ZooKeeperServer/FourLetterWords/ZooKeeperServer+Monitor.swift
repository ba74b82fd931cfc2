import Consensus
import CoreTypes
import Gateway
import PosixIO
import ReplicaEngine
import ZnodeTree

/// `mntr`: one `zk_key<tab>value` per line.
extension ZooKeeperServer {
    func monitor() -> String {
        let quotas = quotaMetrics().map { (key: "\($0.namespace)_\($0.key)", value: "\($0.value)") }
        return (metricValues() + quotas).map { "zk_\($0.key)\t\($0.value)\n" }.joined()
    }

    /// Metrics for the first thousand quotas, summed by top-level znode, as in ZooKeeper.
    func quotaMetrics() -> [(key: String, namespace: String, value: Int64)] {
        let quotas =
            (try? engine.shared.withLock { tree throws(TreeFailure) in try tree.quotas(countMax: 1_000) }) ?? []
        let namespaces = Dictionary(grouping: quotas.filter { shows($0.path) }) { quota in
            String(decoding: quota.path.dropFirst().prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
        }
        func sum(_ quotas: [ZnodeTree.QuotaStatus], _ figure: KeyPath<ZnodeTree.QuotaStatus, Int64>) -> Int64 {
            let figures = quotas.map { $0[keyPath: figure] }.filter { $0 >= 0 }
            guard !figures.isEmpty else { return -1 }
            return figures.reduce(0) { $0.addingReportingOverflow($1).overflow ? .max : $0 + $1 }
        }
        return namespaces.sorted { $0.key < $1.key }.map { ($0.key.printable(), $0.value) }.flatMap { name, quotas in
            // A nested quota's usage is already included in the outer one.
            let paths = Set(quotas.map { $0.path[...] })
            let outermost = quotas.filter { quota in
                !quota.path.indices.contains {
                    quota.path[$0] == UInt8(ascii: "/") && paths.contains(quota.path[..<$0])
                }
            }
            return [
                ("quota_count_limit_per_namespace", name, sum(quotas, \.nodeCountMax)),
                ("quota_bytes_limit_per_namespace", name, sum(quotas, \.byteCountMax)),
                ("quota_count_usage_per_namespace", name, sum(outermost, \.nodeCount)),
                ("quota_bytes_usage_per_namespace", name, sum(outermost, \.byteCount)),
            ]
        }
    }

    /// All metrics, without the `zk_` prefix. Most values are numbers.
    func metricValues() -> [(key: String, value: String)] {
        let replica = replicaSummary()
        var pairs: [(key: String, value: String)] = [
            ("version", ServerConfiguration.versionLine),
            ("server_state", serverState),
            ("read_only", isReadOnly ? "1" : "0"),
            ("avg_latency", statistics.latency.meanMilliseconds),
            ("min_latency", "\(statistics.latency.minMilliseconds)"),
            ("max_latency", "\(statistics.latency.maxMilliseconds)"),
            ("packets_received", "\(statistics.received)"),
            ("packets_sent", "\(statistics.sent)"),
            ("num_alive_connections", "\(connections.count)"),
            ("outstanding_requests", "\(outstandingCount)"),
            ("client_loops", "\(clientLoops?.lines.count ?? 0)"),
            ("connection_yields", "\(statistics.yieldCount)"),
            ("connection_backoff_pauses", "\(statistics.backoffPauseCount)"),
            ("direct_read_count", "\(statistics.directReadCount)"),
            ("client_loop_crossings", "\(clientLoops?.crossingCount ?? 0)"),
            ("znode_count", "\(replica.znodeCount)"),
            ("watch_count", "\(replica.watchCount)"),
            ("ephemerals_count", "\(replica.ephemeralCount)"),
            ("approximate_data_size", "\(replica.dataByteCount)"),
            ("open_file_descriptor_count", "\(DescriptorLimit.openCount)"),
            ("max_file_descriptor_count", "\(DescriptorLimit.countMax)"),
            ("global_sessions", "\(replica.sessionCount)"),
            ("local_sessions", "\(readOnlySessionCount)"),
            ("uptime", "\((now - startedAt) / 1_000_000)"),
            ("bytes_received_count", "\(statistics.receivedByteCount)"),
            ("response_bytes", "\(statistics.sentByteCount)"),
            ("connection_request_count", "\(statistics.connectRequests)"),
            ("connection_rejected", "\(statistics.rejectedConnections)"),
            ("connection_drop_count", "\(statistics.droppedConnections)"),
            ("slow_requests", "\(statistics.slowRequests)"), ("rate_limit_delays", "\(statistics.rateLimitDelays)"),
            ("auth_failed_count", "\(statistics.failedAuthentications)"),
            ("tls_handshake_count", "\(statistics.handshakes)"),
            ("unsuccessful_handshake", "\(statistics.failedHandshakes)"),
            ("strangers", "\(admissionControl.unauthenticated.entries.count)"),
            ("watch_events_sent_count", "\(statistics.events)"),
            ("data_dir_size", "\(replica.storeByteCount)"),
            ("log_dir_size", "\(replica.logByteCount)"),
        ]
        if let left = admissionControl.protection.certificateSecondsLeft {
            pairs.append(("certificate_seconds_left", "\(left)"))
        }
        let outage = outage
        pairs += [("ready", outage == nil ? "1" : "0"), ("not_ready_reason", outage?.kind.rawValue ?? "none")]
        if let outage { pairs.append(("not_ready_detail", "\(outage)")) }
        pairs += clusterMetrics()
        pairs += summary("readlatency", statistics.readLatency) + quantiles("readlatency", statistics.readTimes)
        pairs += summary("updatelatency", statistics.writeLatency) + quantiles("updatelatency", statistics.writeTimes)
        let syncTimes = engine.status.syncTimes
        pairs += [
            ("avg_fsynctime", decimal(syncTimes.count == 0 ? 0 : syncTimes.sumNanoseconds / syncTimes.count)),
            ("max_fsynctime", "\(syncTimes.maxNanoseconds / 1_000_000)"),
            ("sum_fsynctime", "\(syncTimes.sumNanoseconds / 1_000_000)"),
        ]
        pairs += quantiles("fsynctime", syncTimes)
        return MetricAliases.added(to: pairs + replica.more)
    }

    /// The metrics that ZooKeeper reports only in a cluster.
    private func clusterMetrics() -> [(key: String, value: String)] {
        guard engine.isClustered else { return [] }
        let state =
            switch mode {
            case .leader: "leading - broadcast"
            case .follower: "following - broadcast"
            case .observer: "observing - broadcast"
            case .electing, .standalone: "looking"
            }
        var pairs = [
            (key: "peer_state", value: state), ("quorum_size", "\(engine.members.count(where: \.isVoter))"),
            ("leader_id", "\(engine.reportedLeaderID)"),
            ("pending_syncs", "\(connections.all.reduce(0) { $0 + $1.pendingSyncCount })"),
        ]
        if let following = engine.following {
            pairs += [
                ("learners", "\(following.followerCount + following.observerCount)"),
                ("synced_followers", "\(following.followerCount)"),
                ("synced_observers", "\(following.observerCount)"), ("synced_non_voting_followers", "0"),
                ("leader_uptime", "\(following.leadingMilliseconds)"),
            ]
        }
        return pairs
    }

    private func quantiles(_ name: String, _ times: TimeHistogram) -> [(key: String, value: String)] {
        [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)].map { prefix, quantile in
            ("\(prefix)_\(name)", "\(times.nanoseconds(quantile: quantile) / 1_000_000)")
        }
    }

    /// Milliseconds, as ZooKeeper prints a mean.
    private func decimal(_ nanoseconds: UInt64) -> String { "\(Double(nanoseconds / 100) / 10_000)" }

    /// The five lines of one of ZooKeeper's summaries.
    private func summary(_ name: String, _ latency: LatencySummary) -> [(key: String, value: String)] {
        [
            ("avg_\(name)", latency.meanMilliseconds),
            ("min_\(name)", "\(latency.minMilliseconds)"),
            ("max_\(name)", "\(latency.maxMilliseconds)"),
            ("cnt_\(name)", "\(latency.count)"),
            ("sum_\(name)", "\(latency.sumMilliseconds)"),
        ]
    }
}
