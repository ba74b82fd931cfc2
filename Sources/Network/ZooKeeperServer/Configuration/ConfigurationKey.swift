import ReplicaEngine

/// What a key of ZooKeeper's configuration means here.
enum ConfigurationKey {
    case dataDirectory
    case logDirectory
    case clientPort
    case clientAddress
    case listenBacklog
    case tickTime
    case sessionTimeoutMin
    case sessionTimeoutMax
    case connectionsPerAddress
    case connectionCount
    case frameByteCount
    case outstandingRequests
    case fourLetterWords
    case superDigest
    case snapshotsKept
    case commandsPerCheckpoint
    case peerSecretFile
    case peerLogMegabytes
    case snapshotMegabytes
    case storeGigabytes
    case archiveDirectory
    case quotaEnforcement
    case reconfiguration
    case standalone
    /// A line of `ClusterPolicy`.
    case policy
    case linearizableReads
    case clientLoops
    case groupWait
    case audit
    /// `admin.` and what stands behind it.
    case administration(String)
    /// `metricsProvider.` and what stands behind it.
    case metrics(String)
    /// `server.N`, with N.
    case server(number: String)
    case dynamicConfiguration
    /// One of `SecurityJudge`, by its name.
    case security(String)
    /// Known, and answered by a warning that says why it means nothing here.
    case without(meaning: String)
    case unknown

    /// The keys that are read, as they stand in a file.
    private static let read: [String: ConfigurationKey] = [
        "dataDir": .dataDirectory,
        "dataLogDir": .logDirectory,
        "clientPort": .clientPort,
        "clientPortAddress": .clientAddress,
        "clientPortListenBacklog": .listenBacklog,
        "tickTime": .tickTime,
        "minSessionTimeout": .sessionTimeoutMin,
        "maxSessionTimeout": .sessionTimeoutMax,
        "maxClientCnxns": .connectionsPerAddress,
        "maxCnxns": .connectionCount,
        "jute.maxbuffer": .frameByteCount,
        "globalOutstandingLimit": .outstandingRequests,
        "4lw.commands.whitelist": .fourLetterWords,
        "DigestAuthenticationProvider.superDigest": .superDigest,
        "superDigest": .superDigest,
        "autopurge.snapRetainCount": .snapshotsKept,
        "snapCount": .commandsPerCheckpoint,
        "aviary.peerSecretFile": .peerSecretFile,
        "aviary.peerLogMegabytes": .peerLogMegabytes,
        "aviary.snapshotMegabytes": .snapshotMegabytes,
        "aviary.storeGigabytes": .storeGigabytes,
        "aviary.archiveDir": .archiveDirectory,
        "aviary.linearizableReads": .linearizableReads,
        "aviary.clientLoops": .clientLoops,
        "aviary.groupWaitMicroseconds": .groupWait,
        "enforceQuota": .quotaEnforcement,
        "audit.enable": .audit,
        "reconfigEnabled": .reconfiguration,
        "standaloneEnabled": .standalone,
    ]

    private static let cluster =
        "concerns how ZooKeeper's servers find and follow their leader; here they do that in another way"
    private static let timing =
        "has no meaning here: a replica that was away may take as long as it needs to catch up, and how long a leader may "
        + "be silent is not counted in ticks"
    private static let quorums = "has no meaning here: a quorum is more than half of the voters, each with one vote"
    private static let sessions = "has no meaning here: every session is known to all servers"
    private static let transport = "is not needed: there is one kind of connection, with TLS or without"
    private static let reloading = "is always on: files of keys are read again when they change"
    private static let quotas = "is not needed: memory, queues and requests are bounded by this server's own limits"
    private static let log = "is ZooKeeper's log format's; this server's log prepares and recycles its own segments"
    private static let snapshots =
        "is ZooKeeper's snapshot format's; this server's own are always compressed and synced"

    /// Keys that are known and without meaning here, and why.
    private static let withoutMeaning: [String: String] = [
        "initLimit": timing, "syncLimit": timing, "electionAlg": cluster, "syncEnabled": cluster,
        "peerType": "has no meaning here: an observer is one whose server.N line ends in :observer",
        "quorumListenOnAllIPs": cluster, "cnxTimeout": cluster, "leaderServes": cluster, "observerMasterPort": cluster,
        "version": cluster,
        "connectToLearnerMasterLimit": cluster, "oraclePath": quorums, "localSessionsEnabled": sessions,
        "localSessionsUpgradingEnabled": sessions, "commitLogCount": cluster, "readonlymode.enabled": cluster,
        "client.certReload": reloading, "sslQuorumReloadCertFiles": reloading,
        "serverCnxnFactory": transport,
        "preAllocSize": log, "txnLogSizeLimitInKb": log, "fsync.warningthresholdms": log, "flushDelay": log,
        "maxWriteQueuePollTime": log, "maxBatchSize": log,
        "forceSync": "is refused its meaning: a write is acknowledged when it is durable; see --unsafe-no-sync",
        "snapSizeLimitInKb": snapshots, "snapshot.trust.empty": snapshots, "snapshot.compression.method": snapshots,
        "serializeLastProcessedZxid.enabled": snapshots,
        "autopurge.purgeInterval": "is not needed: what retention does not ask for is recycled at once",
        "digest.enabled": "is always on: the tree carries a digest and every file a checksum",
        "extendedTypesEnabled": "is always on: znodes with a time to live need no switch",
        "skipACL": "is refused its meaning: access lists are always checked",
        "requestThrottleLimit": quotas, "requestThrottleStallTime": quotas, "requestThrottleDropStale": quotas,
        "throttledOpWaitTime": quotas, "largeRequestMaxBytes": quotas, "largeRequestThreshold": quotas,
        "maxResponseCacheSize": quotas, "maxGetChildrenResponseCacheSize": quotas, "watchManagerName": quotas,
        "jute.maxbuffer.extrasize": quotas, "nio.sessionlessCnxnTimeout": quotas,
        "znode.container.checkIntervalMs": "has no effect: containers and timed znodes are looked after all the time",
        "db.autocreate": "has no effect: an empty data directory is initialized, a damaged one is never",
    ]

    /// The same for whole families of keys.
    private static let prefixes: [(prefix: String, reason: String)] = [
        ("group.", quorums), ("weight.", quorums), ("quorum.", cluster), ("multiAddress.", cluster),
        ("netty.", transport),
        ("nio.", quotas), ("connection", quotas),
    ]

    init(_ key: String) {
        let name = key.hasPrefix("zookeeper.") ? String(key.dropFirst("zookeeper.".count)) : key
        if let key = ConfigurationKey.read[name] {
            self = key
        } else if let reason = ConfigurationKey.withoutMeaning[name] {
            self = .without(meaning: reason)
        } else if SecurityJudge.keys.contains(name) || SecurityJudge.prefixes.contains(where: name.hasPrefix) {
            self = .security(name)
        } else if let number = ConfigurationKey.serverNumber(name) {
            self = .server(number: number)
        } else if name.hasPrefix("admin.") {
            self = .administration(String(name.dropFirst("admin.".count)))
        } else if name.hasPrefix("metricsProvider.") {
            self = .metrics(String(name.dropFirst("metricsProvider.".count)))
        } else if ClusterPolicy.knows(key) {
            self = .policy
        } else if name == "dynamicConfigFile" {
            self = .dynamicConfiguration
        } else if let family = ConfigurationKey.prefixes.first(where: { name.hasPrefix($0.prefix) }) {
            self = .without(meaning: family.reason)
        } else {
            self = .unknown
        }
    }

    /// The keys that are read, sorted: for messages.
    static var names: [String] {
        let policy = [
            ClusterPolicy.groupPrefix + "*", ClusterPolicy.leadersKey, ClusterPolicy.neverLeadKey,
            ClusterPolicy.leaseKey,
        ]
        let security = SecurityJudge.keys + SecurityJudge.prefixes.map { $0 + "*" }
        return
            (Array(read.keys) + policy + security + ["admin.*", "dynamicConfigFile", "metricsProvider.*", "server.N"])
            .sorted()
    }

    /// Whether a key is `server.N`, of which there may be many.
    static func namesServer(_ key: String) -> Bool {
        if case .server = ConfigurationKey(key) { true } else { false }
    }

    private static func serverNumber(_ name: String) -> String? {
        name.hasPrefix("server.") ? String(name.dropFirst("server.".count)) : nil
    }
}
