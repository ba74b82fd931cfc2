/// ZooKeeper's settings that are harmless to ignore, and why.
enum IgnoredSettings {
    static let keys: [ConfigurationKey] = [
        .ignored(
            "initLimit syncLimit connectToLearnerMasterLimit",
            "a server may take as long as it needs to catch up, and failure detection does not count ticks"),
        .ignored(
            "electionAlg cnxTimeout quorumCnxnTimeoutMs "
                + "fastleader.minNotificationInterval fastleader.maxNotificationInterval maxTimeToWaitForEpoch "
                + "leader.maxTimeToWaitForEpoch observer.election.DelayMs",
            "it tunes ZooKeeper's leader election; Aviary elects a leader with Multi-Paxos over the peer port"),
        .ignored("leaderServes", "the leader always serves clients"),
        .ignored("peerType", "the role in the server's own server.N line decides, as in ZooKeeper"),
        .ignored("version", "the cluster keeps the version of its configuration in the transaction log"),
        .ignored(
            "observerMasterPort observer.reconnectDelayMs follower.skipLearnerRequestToNextProcessor",
            "observers connect to the other servers' peer ports and need no observer master"),
        .ignored("syncEnabled observer.syncEnabled", "observers always write the transaction log"),
        .ignored(
            "commitLogCount",
            "servers catch up from the transaction log on disk; aviary.peerLogMegabytes sets how much is kept"),
        .ignored(
            "maxConcurrentSnapSyncs leader.maxConcurrentSnapSyncs maxConcurrentDiffSyncs "
                + "leader.maxConcurrentDiffSyncs learner.closeSocketAsync leader.closeSocketAsync "
                + "learner.asyncSending forward_learner_requests_to_commit_processor_disabled",
            "it tunes ZooKeeper's replication threads; Aviary's replication does not block on a peer"),
        .ignored("tcpKeepAlive clientTcpKeepAlive", "heartbeats and session timeouts detect dead connections"),
        .ignored("multiAddress.*", "each server is reached at one address; a server.N line with several is reported"),
        .ignored(
            "quorum.auth.* quorum.cnxn.threads.size kerberos.canonicalizeHostNames",
            "servers do not use SASL with each other; across a network they must use aviary.peerSecretFile or "
                + "sslQuorum"),
        .ignored(
            "localSessionsEnabled localSessionsUpgradingEnabled",
            "read-only mode always uses local sessions; all other sessions are global, and can do everything that a "
                + "local session can"),
        .ignored("forceSync", "writes are always synced before they are acknowledged"),
        .ignored(
            "preAllocSize txnLogSizeLimitInKb", "the transaction log preallocates and recycles its own segments"
        ),
        .ignored(
            "flushDelay maxWriteQueuePollTime maxBatchSize",
            "writes are batched automatically; see aviary.groupWaitMicroseconds"),
        .ignored("fsync.warningthresholdms", "sync times are reported by the fsynctime metrics"),
        .ignored("snapSizeLimitInKb", "aviary.snapshotMegabytes sets the amount of transaction log between snapshots"),
        .ignored(
            "snapshot.compression.method snapshot.trust.empty serializeLastProcessedZxid.enabled",
            "it concerns ZooKeeper's snapshot files; Aviary's are always compressed and record their zxid"),
        .ignored("autopurge.purgeInterval", "obsolete snapshots and log segments are removed continuously"),
        .ignored("digest.enabled", "servers always compare digests of their trees"),
        .ignored("extendedTypesEnabled", "TTL znodes are always available"),
        .ignored(
            "znode.container.checkIntervalMs znode.container.maxPerMinute",
            "container and TTL znodes are checked continuously"),
        .ignored(
            "maxResponseCacheSize maxGetChildrenResponseCacheSize",
            "only child lists are cached, within a fixed 32 MiB"),
        .ignored(
            "watchManagerName watcherCleanThreadsNum watcherCleanThreshold watcherCleanIntervalInSeconds "
                + "maxInProcessingDeadWatchers bitHashCacheSize",
            "it tunes ZooKeeper's watch managers, which Aviary does not have"),
        .ignored(
            "connectionMaxTokens connectionTokenFillTime connectionTokenFillCount connectionFreezeTime "
                + "connectionDropIncrease connectionDropDecrease connectionDecreaseRatio connection_throttle_*",
            "connections are limited by number, not by rate: see maxCnxns, maxClientCnxns and aviary.maxUnauthenticated"
        ),
        .ignored(
            "requestThrottleStallTime requestThrottleDropStale requestStaleLatencyCheck "
                + "requestStaleConnectionCheck request_throttle* request_stale_* throttledOpWaitTime "
                + "throttled_op_wait_time largeRequestMaxBytes largeRequestThreshold advancedFlowControlEnabled",
            "an overloaded server stops reading requests instead of dropping them; see globalOutstandingLimit"),
        .ignored("jute.maxbuffer.extrasize", "the transaction log stores every request that jute.maxbuffer admits"),
        .ignored(
            "serverCnxnFactory netty.* nio.* commitProcessor.*",
            "it selects or tunes ZooKeeper's network and request threads; see aviary.clientLoops"),
        .ignored("clientCnxnSocket", "it configures only ZooKeeper's Java client"),
        .ignored(
            "enableEagerACLCheck", "ACLs are checked when a write is applied, with the same result for the client"),
        .ignored("messageTracker.*", "it enables a debugging log of ZooKeeper's replication protocol"),
        .ignored(
            "sslQuorumReloadCertFiles client.certReload",
            "key stores and trust stores are always reloaded when they change"),
        .ignored("ssl.quorum.clientAuth", "servers always require each other's certificates"),
        .ignored("ssl.quorum.clientHostnameVerification", "ssl.quorum.hostnameVerification applies to both directions"),
        .ignored(
            "ssl.handshakeDetectionTimeoutMillis ssl.quorum.handshakeDetectionTimeoutMillis",
            "the first byte of a connection shows whether it uses TLS, and handshakes have a fixed time limit"),
        .ignored(
            "ssl.sslProvider fips-mode",
            "it selects parts of Java's TLS and SASL libraries; Aviary uses the system's OpenSSL and makes no "
                + "FIPS claim"),
        .ignored(
            "requireClientAuthScheme jaasLoginRenew",
            "ZooKeeper does not read it either; sessionRequireClientSASLAuth requires a SASL login"),
        .ignored("IPAuthenticationProvider.usexforwardedfor", "an address never authorizes an admin command"),
        .ignored(
            "admin.idleTimeout admin.httpVersion metricsProvider.httpVersion",
            "an HTTP/1.1 connection carries one request and may be idle for 30 seconds"),
        .ignored("admin.rateLimiterIntervalInMS", "the admin port takes one snapshot at a time"),
        .ignored("admin.restore.enabled", "the admin port has no restore command; use aviaryctl restore"),
        .ignored(
            "metricsProvider.exportJvmInfo metricsProvider.numWorkerThreads metricsProvider.maxQueueSize "
                + "metricsProvider.workerShutdownTimeoutMs", "there is no JVM, and metrics need no worker threads"),
    ]
}
