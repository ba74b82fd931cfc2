import ReplicaEngine

/// What the parser does with a key: one of ZooKeeper's, which `ZooKeeperSetting` classifies, or one of Aviary's own.
enum ConfigurationKey: Sendable {
    case dataDirectory
    case logDirectory
    case directoryCreation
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
    case snapshotsKept
    case commandsPerCheckpoint
    case peerSecretFile
    case peerLogMegabytes
    case feedRetentionMinutes, feedRetentionMegabytes
    case peerWildcard
    case peerListenRetries
    case snapshotMegabytes
    case storeGigabytes
    case archiveDirectory
    case archiveInterval
    case archiveRetention
    case quotaEnforcement
    case reconfiguration
    case standalone
    /// A line of `ClusterPolicy`.
    case policy
    case linearizableReads
    case clientLoops
    case groupWait
    case audit
    /// `server.N`.
    case server
    case dynamicConfiguration
    /// Depends on other keys, so `SecuritySettingsParser` or `HTTPSettingsParser` reads it after the last line.
    case deferred
    case ignored(reason: String)
    case unsupported(UnsupportedSetting)
    case unknown

    /// The keys that ZooKeeper does not have.
    private static let own: [String: ConfigurationKey] = [
        "aviary.peerSecretFile": .peerSecretFile,
        "aviary.peerLogMegabytes": .peerLogMegabytes,
        "aviary.feedRetentionMinutes": .feedRetentionMinutes, "aviary.feedRetentionMegabytes": .feedRetentionMegabytes,
        "aviary.snapshotMegabytes": .snapshotMegabytes,
        "aviary.storeGigabytes": .storeGigabytes,
        "aviary.archiveDir": .archiveDirectory,
        "aviary.archiveIntervalSeconds": .archiveInterval,
        "aviary.archiveRetentionDays": .archiveRetention,
        "aviary.linearizableReads": .linearizableReads,
        "aviary.clientLoops": .clientLoops,
        "aviary.groupWaitMicroseconds": .groupWait,
        "aviary.tlsDirectory": .deferred,
        "aviary.x509Identity": .deferred,
        "aviary.usersFile": .deferred,
        "aviary.acceptSha1Digests": .deferred,
        "aviary.allowSkipACL": .deferred,
        "aviary.closedRoot": .deferred,
        "aviary.rootOwnersAdminister": .deferred,
        "aviary.showAllNames": .deferred,
        "aviary.maxUnauthenticated": .deferred,
        "aviary.maxUnauthenticatedPerAddress": .deferred,
        "aviary.maxStrangers": .deferred,
        "aviary.maxStrangersPerAddress": .deferred,
        "aviary.rateLimit.session.requests": .deferred,
        "aviary.rateLimit.session.bytes": .deferred,
        "aviary.rateLimit.user.requests": .deferred,
        "aviary.rateLimit.user.bytes": .deferred,
        "aviary.rateLimit.address.requests": .deferred,
        "aviary.rateLimit.address.bytes": .deferred,
        "aviary.slowRequestMilliseconds": .deferred,
        "aviary.backoff": .deferred,
        "aviary.auditFile": .deferred,
        "ssl.crl.location": .deferred,
        "ssl.quorum.crl.location": .deferred,
        "metricsProvider.ssl.crl.location": .deferred,
        "metricsProvider.ssl.keyStore.passwordPath": .deferred,
        "metricsProvider.ssl.trustStore.passwordPath": .deferred,
    ]

    init(_ key: String) {
        let name = Self.name(of: key)
        self =
            switch ZooKeeperSetting.treatment(of: name) {
            case .honored(let key, _)?: key
            case .ignored(let reason)?: .ignored(reason: reason)
            case .unsupported(let setting)?: .unsupported(setting)
            case nil: Self.own[name] ?? (ClusterPolicy.knows(key) ? .policy : .unknown)
            }
    }

    /// The key without the `zookeeper.` prefix that it has as a system property.
    static func name(of key: String) -> String { String(key.trimmingPrefix("zookeeper.")) }

    /// The sorted names of all supported keys, for messages. The TLS keys are abbreviated to `ssl.*`.
    static var names: [String] {
        let policy = [
            ClusterPolicy.groupPrefix + "*", ClusterPolicy.leadersKey, ClusterPolicy.neverLeadKey,
            ClusterPolicy.leaseKey,
        ]
        let names = (HonoredSettings.rows.flatMap(\.names) + own.keys + policy).map { name in
            name.firstRange(of: "ssl.").map { "\(name[..<$0.upperBound])*" } ?? name
        }
        return Set(names).sorted()
    }

    /// Whether a key is `server.N`, of which there may be many.
    static func namesServer(_ key: String) -> Bool {
        if case .server = ConfigurationKey(key) { true } else { false }
    }
}
