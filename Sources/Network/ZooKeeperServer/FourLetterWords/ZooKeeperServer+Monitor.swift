import Consensus
import CoreTypes
import Gateway
internal import Logging
import PeerTransport
import PosixIO
import ReplicaEngine
import ZnodeTree

/// `mntr`: one `zk_key<tab>value` per line.
extension ZooKeeperServer {
    func monitor(hasState: Bool = true) -> String {
        let quotas = quotaMetrics().map { (key: "\($0.namespace)_\($0.key)", value: "\($0.value)") }
        let metrics = metricValues().filter { hasState || $0.key != "server_state" }
        return (metrics + quotas).map { "zk_\($0.key)\t\($0.value)\n" }.joined()
    }

    /// Metrics for the first thousand quotas, summed by top-level znode, as in ZooKeeper.
    func quotaMetrics() -> [(key: String, namespace: String, value: Int64, help: String)] {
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
                (
                    "quota_count_limit_per_namespace", name, sum(quotas, \.nodeCountMax),
                    "Quota on znodes by top-level znode; -1 for none."
                ),
                (
                    "quota_bytes_limit_per_namespace", name, sum(quotas, \.byteCountMax),
                    "Quota on bytes by top-level znode; -1 for none."
                ),
                (
                    "quota_count_usage_per_namespace", name, sum(outermost, \.nodeCount),
                    "Znodes that count against quotas, by top-level znode."
                ),
                (
                    "quota_bytes_usage_per_namespace", name, sum(outermost, \.byteCount),
                    "Bytes that count against quotas, by top-level znode."
                ),
            ]
        }
    }

    /// The name and the value of each metric. Most values are numbers.
    func metricValues() -> [(key: String, value: String)] { allMetrics().map { ($0.name, $0.value) } }

    /// All metrics in the order of `mntr`.
    func allMetrics() -> [Metric] {
        let (status, protection) = (engine.status, admissionControl.protection)
        var metrics = requestMetrics() + resourceMetrics()
        if let left = protection.certificateSecondsLeft {
            metrics.append(
                .gauge(
                    "certificate_seconds_left", left, "Seconds until the first of this server's certificates expires."))
        }
        metrics += versionMetrics() + engine.diskMetrics() + engine.checkHealth().metrics
        metrics += clusterMetrics() + latencyMetrics(syncTimes: status.syncTimes) + status.metrics
        if let left = protection.authoritySecondsLeft {
            metrics.append(
                .gauge(
                    "ca_certificate_seconds_left", left,
                    "Seconds until the first CA in the trust stores or the server's certificate chains expires."))
        }
        return metrics
    }

    func versionMetrics() -> [Metric] {
        [
            .text("release", Release.version),
            .gauge("command_version", engine.commandVersion, "The active command version."),
            .gauge(
                "command_version_max", engine.options.commandVersionMax, "The newest command version of this release."),
            .gauge(
                "rollback_possible", engine.isRollbackPossible.map { $0 ? 1 : 0 } ?? -1,
                "1 if a release without the newest command version can replace this server; -1 if unknown."),
            .flag("upgrade_held", engine.isUpgradeHeld, "1 while an upgrade waits for aviaryctl cluster finalize."),
        ]
    }

    private func requestMetrics() -> [Metric] {
        [
            .text("version", ServerConfiguration.versionLine),
            .text("server_state", serverState),
            .flag("read_only", isReadOnly, "1 if the server is in read-only mode."),
            .mean("avg_latency", statistics.latency.meanMilliseconds, "Mean request latency in milliseconds."),
            .gauge("min_latency", statistics.latency.minMilliseconds, "Lowest request latency in milliseconds."),
            .gauge("max_latency", statistics.latency.maxMilliseconds, "Highest request latency in milliseconds."),
            .counter("packets_received", statistics.received, "Requests and pings received from clients."),
            .counter("packets_sent", statistics.sent, "Responses and watch events sent to clients."),
            .gauge("num_alive_connections", connections.count, "Open client connections."),
            .gauge("outstanding_requests", outstandingCount, "Requests that have not been answered yet."),
            .gauge(
                "client_loops", clientLoops?.lines.count ?? 0,
                "Event loops that serve client sockets, in addition to the engine's."),
            .gauge("available_cpus", ResourceLimits.current.processorCount, "CPUs of the machine or container."),
            .gauge(
                "available_memory_bytes", ResourceLimits.current.memoryByteCount ?? 0,
                "Memory of the machine or container; 0 if unknown."),
            .counter(
                "connection_yields", statistics.yieldCount,
                "Times that a connection used up its share of an event-loop iteration."),
            .counter("cached_lists", statistics.cachedListCount, "List requests that were answered from the cache."),
            .counter(
                "herd_steps", statistics.herdStepCount,
                "Event-loop iterations that continued a large watch fan-out or a wave of disconnects or new watches."),
            .counter(
                "connection_backoff_pauses", statistics.backoffPauseCount,
                "Times that a busy connection was paused to protect other clients' writes."),
            .counter(
                "direct_read_count", statistics.directReadCount, "Socket reads that bypassed the channel pipeline."),
            .counter(
                "dropped_log_lines", (audit?.queue ?? logger.handler as? any QueuedLogHandler)?.droppedLineCount ?? 0,
                "Log lines that were dropped because their destination stalled."),
            .counter(
                "client_loop_crossings", clientLoops?.crossingCount ?? 0,
                "Hand-offs between the client event loops and the engine's event loop."),
        ]
    }

    private func resourceMetrics() -> [Metric] {
        let replica = replicaSummary()
        return [
            .gauge("znode_count", replica.znodeCount, "Znodes, counted as ZooKeeper does."),
            .gauge("watch_count", replica.watchCount, "Watches set on this server."),
            .gauge("ephemerals_count", replica.ephemeralCount, "Ephemeral znodes."),
            .gauge("approximate_data_size", replica.dataByteCount, "Bytes in the paths and data of all znodes."),
            .gauge("open_file_descriptor_count", DescriptorLimit.openCount, "Open file descriptors."),
            .gauge("max_file_descriptor_count", DescriptorLimit.countMax, "Limit on open file descriptors."),
            .gauge("global_sessions", replica.sessionCount, "Sessions in the cluster."),
            .gauge("local_sessions", readOnlySessionCount, "Sessions that this server serves in read-only mode."),
            .gauge("uptime", (now - startedAt) / 1_000_000, "Milliseconds since the server started."),
            .counter("bytes_received_count", statistics.receivedByteCount, "Bytes received from clients."),
            .counter("response_bytes", statistics.sentByteCount, "Bytes sent to clients."),
            .counter("connection_request_count", statistics.connectRequests, "Connections that asked for a session."),
            .counter(
                "connection_rejected", statistics.rejectedConnections,
                "Connections refused by a limit or during authentication."),
            .counter(
                "connection_drop_count", statistics.droppedConnections,
                "Connections closed by the server for a protocol error, silence or unread responses."),
            .counter(
                "slow_requests", statistics.slowRequests, "Requests that took at least aviary.slowRequestMilliseconds."),
            .counter(
                "rate_limit_delays", statistics.rateLimitDelays, "Times that a connection had to wait for a rate limit."
            ),
            .counter("auth_failed_count", statistics.failedAuthentications, "Failed authentication attempts."),
            .counter("tls_handshake_count", statistics.handshakes, "Completed TLS handshakes on the client ports."),
            .counter(
                "unsuccessful_handshake", statistics.failedHandshakes, "Failed TLS handshakes on the client ports."),
            .gauge(
                "unauthenticated_connections", admissionControl.unauthenticated.entries.count,
                "Connections that have not finished their TLS handshake or login."),
            .counter("watch_events_sent_count", statistics.events, "Watch events sent to clients."),
            .gauge("data_dir_size", replica.storeByteCount, "Bytes on disk of the store."),
            .gauge("log_dir_size", replica.logByteCount, "Bytes on disk of the transaction log."),
        ]
    }

    /// The metrics that ZooKeeper reports only in a cluster.
    private func clusterMetrics() -> [Metric] {
        guard engine.isClustered else { return [] }
        let state =
            switch mode {
            case .leader: "leading - broadcast"
            case .follower: "following - broadcast"
            case .observer: "observing - broadcast"
            case .electing, .standalone: "looking"
            }
        let pendingSyncCount = connections.all.reduce(0) { $0 + $1.pendingSyncCount }
        let metrics: [Metric] = [
            .text("peer_state", state),
            .gauge("quorum_size", engine.members.count(where: \.isVoter), "Voters in the cluster."),
            .gauge(
                "broken_links", engine.stops.brokenLinks.count, "Pairs of running voters that do not reach each other."),
            .gauge(
                "unencrypted_links",
                engine.connectedReplicas.count { peers?.encryption(of: $0) == LinkEncryption.none },
                "Peers that this server is connected to in plain text."),
            .gauge(
                "leader_id", engine.reportedLeaderID,
                "Server ID of the leader; 0 if none is known, or -1 if a server has the ID 0."),
            .gauge(
                "pending_syncs", pendingSyncCount,
                "Sync requests of this server's clients that have not been answered yet."),
        ]
        guard let following = engine.following else { return metrics }
        return metrics + [
            .gauge(
                "learners", following.followerCount + following.observerCount, "Followers and observers of this leader."
            ),
            .gauge("synced_followers", following.followerCount, "Followers that are in sync with this leader."),
            .gauge("synced_observers", following.observerCount, "Observers that are in sync with this leader."),
            .gauge("synced_non_voting_followers", 0, "Always 0; reported for ZooKeeper's tools."),
            .gauge("leader_uptime", following.leadingMilliseconds, "Milliseconds since this server became leader."),
        ]
    }

    private func latencyMetrics(syncTimes: TimeHistogram) -> [Metric] {
        let meanNanoseconds = syncTimes.count == 0 ? 0 : syncTimes.sumNanoseconds / syncTimes.count
        let meanMilliseconds = Double(meanNanoseconds / 100) / 10_000
        let syncs: [Metric] = [
            .gauge("avg_fsynctime", meanMilliseconds, "Mean sync time of the transaction log in milliseconds."),
            .gauge(
                "max_fsynctime", syncTimes.maxNanoseconds / 1_000_000,
                "Highest sync time of the transaction log in milliseconds."),
            Metric.Summary.syncTime.sum(syncTimes.sumNanoseconds / 1_000_000),
        ]
        return summary("readlatency", of: "read", statistics.readLatency, statistics.readTimes)
            + summary("updatelatency", of: "write", statistics.writeLatency, statistics.writeTimes)
            + syncs + Metric.Summary.syncTime.quantiles(syncTimes) + engine.durationMetrics()
    }

    /// The lines of one of ZooKeeper's latency summaries.
    private func summary(_ name: String, of request: String, _ latency: LatencySummary, _ times: TimeHistogram)
        -> [Metric]
    {
        let meaning = "\(request) latency in milliseconds."
        let summary = Metric.Summary(name, meaning.prefix(1).uppercased() + meaning.dropFirst())
        let metrics: [Metric] = [
            .mean("avg_\(name)", latency.meanMilliseconds, "Mean \(meaning)"),
            .gauge("min_\(name)", latency.minMilliseconds, "Lowest \(meaning)"),
            .gauge("max_\(name)", latency.maxMilliseconds, "Highest \(meaning)"),
            summary.count(latency.count),
            summary.sum(latency.sumMilliseconds),
        ]
        return metrics + summary.quantiles(times)
    }
}
