/// The keys and system properties in ZooKeeper 3.9's administrator guide, without the prefix `zookeeper.`.
let administratorGuideKeys = """
    4lw.commands.whitelist DigestAuthenticationProvider.digestAlg DigestAuthenticationProvider.enabled
    DigestAuthenticationProvider.superDigest IPAuthenticationProvider.usexforwardedfor
    X509AuthenticationProvider.superUser admin.commandURL admin.enableServer admin.forceHttps admin.idleTimeout
    admin.needClientAuth admin.portUnification admin.rateLimiterIntervalInMS admin.restore.enabled
    admin.serverAddress admin.serverPort admin.snapshot.enabled advancedFlowControlEnabled audit.enable
    audit.impl.class authProvider autopurge.purgeInterval autopurge.snapRetainCount bitHashCacheSize
    client.certReload client.portUnification clientCnxnSocket
    clientPort clientPortAddress clientPortListenBacklog
    clientTcpKeepAlive cnxTimeout commitLogCount commitProcessor.maxCommitBatchSize
    commitProcessor.maxReadBatchSize commitProcessor.numWorkerThreads connectToLearnerMasterLimit
    connectionDecreaseRatio connectionDropDecrease connectionDropIncrease connectionFreezeTime
    connectionMaxTokens connectionTokenFillCount connectionTokenFillTime connection_throttle_decrease_ratio
    connection_throttle_drop_decrease connection_throttle_drop_increase connection_throttle_fill_count
    connection_throttle_fill_time connection_throttle_freeze_time connection_throttle_global_session_weight
    connection_throttle_local_session_weight connection_throttle_renew_session_weight connection_throttle_tokens
    connection_throttle_weight_enabled dataDir dataLogDir datadir.autocreate db.autocreate digest.enabled
    electionAlg electionPortBindRetry emulate353TTLNodes enableEagerACLCheck enforce.auth.enabled
    enforce.auth.schemes enforceQuota ensembleAuthName extendedTypesEnabled fastleader.maxNotificationInterval
    fastleader.minNotificationInterval fips-mode flushDelay follower.skipLearnerRequestToNextProcessor forceSync
    forward_learner_requests_to_commit_processor_disabled fsync.warningthresholdms globalOutstandingLimit
    group.x initLimit jute.maxbuffer jute.maxbuffer.extrasize kerberos.canonicalizeHostNames
    kerberos.removeHostFromPrincipal kerberos.removeRealmFromPrincipal largeRequestMaxBytes
    largeRequestThreshold leader.closeSocketAsync leader.maxConcurrentDiffSyncs leader.maxConcurrentSnapSyncs
    leader.maxTimeToWaitForEpoch leaderServes learner.asyncSending learner.closeSocketAsync localSessionsEnabled
    localSessionsUpgradingEnabled maxBatchSize maxClientCnxns maxCnxns maxConcurrentDiffSyncs
    maxConcurrentSnapSyncs maxGetChildrenResponseCacheSize maxInProcessingDeadWatchers maxResponseCacheSize
    maxSessionTimeout maxTimeToWaitForEpoch maxWriteQueuePollTime messageTracker.BufferSize
    messageTracker.Enabled metricsProvider.className metricsProvider.exportJvmInfo metricsProvider.httpHost
    metricsProvider.httpPort metricsProvider.maxQueueSize metricsProvider.numWorkerThreads
    metricsProvider.workerShutdownTimeoutMs minSessionTimeout multiAddress.enabled
    multiAddress.reachabilityCheckEnabled multiAddress.reachabilityCheckTimeoutMs
    netty.advancedFlowControl.enabled netty.server.earlyDropSecureConnectionHandshakes
    netty.server.outstandingHandshake.limit nio.numSelectorThreads nio.numWorkerThreads
    observer.election.DelayMs observer.reconnectDelayMs observer.syncEnabled observerMasterPort
    outstandingHandshake.limit portUnification preAllocSize quorumCnxnTimeoutMs quorumListenOnAllIPs
    readonlymode.enabled reconfigEnabled requestStaleConnectionCheck requestStaleLatencyCheck
    requestThrottleDropStale requestThrottleLimit requestThrottleStallTime request_stale_connection_check
    request_stale_latency_check request_throttle_drop_stale request_throttle_max_requests
    request_throttle_stall_time request_throttler.shutdownTimeout secureClientPort
    serializeLastProcessedZxid.enabled server.x serverCnxnFactory sessionRequireClientSASLAuth skipACL snapCount
    snapSizeLimitInKb snapshot.compression.method snapshot.trust.empty ssl.allowReverseDnsLookup
    ssl.authProvider ssl.ciphersuites ssl.clientAuth ssl.clientHostnameVerification ssl.context.supplier.class
    ssl.crl ssl.enabledProtocols ssl.handshakeDetectionTimeoutMillis ssl.hostnameVerification
    ssl.keyStore.location ssl.keyStore.password ssl.keyStore.passwordPath ssl.keyStore.type ssl.ocsp
    ssl.protocol ssl.quorum.allowReverseDnsLookup ssl.quorum.ciphersuites ssl.quorum.clientAuth
    ssl.quorum.clientHostnameVerification ssl.quorum.context.supplier.class ssl.quorum.crl
    ssl.quorum.enabledProtocols ssl.quorum.handshakeDetectionTimeoutMillis ssl.quorum.hostnameVerification
    ssl.quorum.keyStore.location ssl.quorum.keyStore.password ssl.quorum.keyStore.passwordPath
    ssl.quorum.keyStore.type ssl.quorum.ocsp ssl.quorum.protocol ssl.quorum.trustStore.location
    ssl.quorum.trustStore.password ssl.quorum.trustStore.passwordPath ssl.quorum.trustStore.type ssl.sslProvider
    ssl.trustStore.location ssl.trustStore.password ssl.trustStore.passwordPath ssl.trustStore.type sslQuorum
    sslQuorumReloadCertFiles standaloneEnabled superUser syncEnabled syncLimit tcpKeepAlive throttledOpWaitTime
    throttled_op_wait_time tickTime txnLogSizeLimitInKb watchManagerName watcherCleanIntervalInSeconds
    watcherCleanThreadsNum watcherCleanThreshold weight.x znode.container.checkIntervalMs
    znode.container.maxNeverUsedIntervalMs znode.container.maxPerMinute
    """.split(whereSeparator: \.isWhitespace).map(String.init)
