/// ZooKeeper's settings that are harmless to ignore, and why.
enum IgnoredSettings {
    static let rows: [ZooKeeperSetting] = [
        row(
            "initLimit syncLimit connectToLearnerMasterLimit",
            "a server may take as long as it needs to catch up, and failure detection does not count ticks"),
        row(
            "electionAlg cnxTimeout quorumCnxnTimeoutMs "
                + "fastleader.minNotificationInterval fastleader.maxNotificationInterval maxTimeToWaitForEpoch "
                + "leader.maxTimeToWaitForEpoch observer.election.DelayMs",
            "it tunes ZooKeeper's leader election; Aviary elects a leader with Multi-Paxos over the peer port"),
        row("leaderServes", "the leader always serves clients"),
        row("peerType", "the role in the server's own server.N line decides, as in ZooKeeper"),
        row("version", "the cluster keeps the version of its configuration in the transaction log"),
        row(
            "observerMasterPort observer.reconnectDelayMs follower.skipLearnerRequestToNextProcessor",
            "observers connect to the other servers' peer ports and need no observer master"),
        row("syncEnabled observer.syncEnabled", "observers always write the transaction log"),
        row(
            "commitLogCount",
            "servers catch up from the transaction log on disk; aviary.peerLogMegabytes sets how much is kept"),
        row(
            "maxConcurrentSnapSyncs leader.maxConcurrentSnapSyncs maxConcurrentDiffSyncs "
                + "leader.maxConcurrentDiffSyncs learner.closeSocketAsync leader.closeSocketAsync "
                + "learner.asyncSending forward_learner_requests_to_commit_processor_disabled",
            "it tunes ZooKeeper's replication threads; Aviary's replication does not block on a peer"),
        row("tcpKeepAlive clientTcpKeepAlive", "heartbeats and session timeouts detect dead connections"),
        row("multiAddress.*", "each server is reached at one address; a server.N line with several is reported"),
        row(
            "quorum.auth.* quorum.cnxn.threads.size kerberos.canonicalizeHostNames",
            "servers do not use SASL with each other; across a network they must use aviary.peerSecretFile or "
                + "sslQuorum"),
        row(
            "localSessionsEnabled localSessionsUpgradingEnabled",
            "read-only mode always uses local sessions; all other sessions are global, and can do everything that a "
                + "local session can"),
        row(
            "db.autocreate",
            "a server with an empty data directory never votes in an existing cluster before it has caught up"),
        row("forceSync", "writes are always synced before they are acknowledged"),
        row(
            "preAllocSize txnLogSizeLimitInKb", "the transaction log preallocates and recycles segments of a fixed size"
        ),
        row(
            "flushDelay maxWriteQueuePollTime maxBatchSize",
            "writes are batched automatically; see aviary.groupWaitMicroseconds"),
        row("fsync.warningthresholdms", "sync times are reported by the fsynctime metrics"),
        row("snapSizeLimitInKb", "aviary.snapshotMegabytes sets the amount of transaction log between snapshots"),
        row(
            "snapshot.compression.method snapshot.trust.empty serializeLastProcessedZxid.enabled",
            "it concerns ZooKeeper's snapshot files; Aviary's are always compressed and record their zxid"),
        row("autopurge.purgeInterval", "obsolete snapshots and log segments are removed continuously"),
        row("digest.enabled", "servers always compare digests of their trees"),
        row("extendedTypesEnabled", "TTL znodes are always available"),
        row(
            "znode.container.checkIntervalMs znode.container.maxPerMinute",
            "container and TTL znodes are checked continuously"),
        row(
            "maxResponseCacheSize maxGetChildrenResponseCacheSize",
            "responses are encoded directly from the store, without a cache"),
        row(
            "watchManagerName watcherCleanThreadsNum watcherCleanThreshold watcherCleanIntervalInSeconds "
                + "maxInProcessingDeadWatchers bitHashCacheSize",
            "it tunes ZooKeeper's watch managers, which Aviary does not have"),
        row(
            "connectionMaxTokens connectionTokenFillTime connectionTokenFillCount connectionFreezeTime "
                + "connectionDropIncrease connectionDropDecrease connectionDecreaseRatio connection_throttle_*",
            "connections are limited by number, not by rate: see maxCnxns, maxClientCnxns and aviary.maxUnauthenticated"
        ),
        row(
            "requestThrottleStallTime requestThrottleDropStale requestStaleLatencyCheck "
                + "requestStaleConnectionCheck request_throttle* request_stale_* throttledOpWaitTime "
                + "throttled_op_wait_time largeRequestMaxBytes largeRequestThreshold advancedFlowControlEnabled",
            "an overloaded server stops reading requests instead of dropping them; see globalOutstandingLimit"),
        row("jute.maxbuffer.extrasize", "the transaction log stores every request that jute.maxbuffer admits"),
        row(
            "serverCnxnFactory netty.* nio.* commitProcessor.*",
            "it selects or tunes ZooKeeper's network and request threads; see aviary.clientLoops"),
        row("clientCnxnSocket", "it configures only ZooKeeper's Java client"),
        row("enableEagerACLCheck", "ACLs are checked when a write is applied, with the same result for the client"),
        row("messageTracker.*", "it enables a debugging log of ZooKeeper's replication protocol"),
        row(
            "sslQuorumReloadCertFiles client.certReload",
            "key stores and trust stores are always reloaded when they change"),
        row("ssl.quorum.clientAuth", "servers always require each other's certificates"),
        row("ssl.quorum.clientHostnameVerification", "ssl.quorum.hostnameVerification applies to both directions"),
        row(
            "ssl.handshakeDetectionTimeoutMillis ssl.quorum.handshakeDetectionTimeoutMillis",
            "the first byte of a connection shows whether it uses TLS, and handshakes have a fixed time limit"),
        row(
            "ssl.sslProvider fips-mode",
            "it selects parts of Java's TLS and SASL libraries; Aviary uses the system's OpenSSL and makes no "
                + "FIPS claim"),
        row(
            "requireClientAuthScheme jaasLoginRenew",
            "ZooKeeper does not read it either; sessionRequireClientSASLAuth requires a SASL login"),
        row("IPAuthenticationProvider.usexforwardedfor", "an address never authorizes an admin command"),
        row(
            "admin.idleTimeout admin.httpVersion metricsProvider.httpVersion",
            "an HTTP/1.1 connection carries one request and may be idle for 30 seconds"),
        row("admin.rateLimiterIntervalInMS", "the admin port takes one snapshot at a time"),
        row("admin.restore.enabled", "the admin port has no restore command; use aviaryctl restore"),
        row(
            "metricsProvider.exportJvmInfo metricsProvider.numWorkerThreads metricsProvider.maxQueueSize "
                + "metricsProvider.workerShutdownTimeoutMs", "there is no JVM, and metrics need no worker threads"),
    ]

    private static func row(_ names: String, _ reason: String) -> ZooKeeperSetting {
        ZooKeeperSetting(names, .ignored(reason: reason))
    }
}
