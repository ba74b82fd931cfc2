/// Which settings Apache ZooKeeper reads. Aviary accepts more spellings, and the keys of all versions.
struct ZooKeeperRules {
    /// The N of version 3.N; nil if it is unknown.
    let minorVersion: Int?

    /// The version that introduced the keys with each prefix.
    private static let introductions: KeyValuePairs<String, Int> = [
        "secureClientPort": 5, "client.portUnification": 5, "reconfigEnabled": 5, "sslQuorum": 5,
        "sessionRequireClientSASLAuth": 5, "maxCnxns": 6, "audit.enable": 6, "request_throttle_max_requests": 6,
        "enforceQuota": 7, "enforce.auth.": 7, "DigestAuthenticationProvider.enabled": 7,
        "DigestAuthenticationProvider.digestAlg": 7, "superUser.": 7,
    ]
    /// Names from ZooKeeper's manual that its code does not read.
    private static let aliases = ["superDigest", "requestThrottleLimit", "outstandingHandshake.limit"]

    /// ZooKeeper puts `zookeeper.` before each key that it does not know, and makes it a system property.
    func reads(key: String) -> Bool {
        if key.hasPrefix("zookeeper.") || key.hasPrefix("aviary.") || Self.aliases.contains(key) { return false }
        let introduction = Self.introductions.first { key.hasPrefix($0.key) }?.value ?? 0
        return !SystemProperty.isUnprefixed(key) && introduction <= minorVersion ?? .max
    }

    func reads(property: SystemProperty) -> Bool {
        SystemProperty.isUnprefixed(property.name)
            || property.name.hasPrefix("zookeeper.") && reads(key: ConfigurationKey.name(of: property.name))
    }
}
