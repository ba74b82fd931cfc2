/// ZooKeeper's settings that take effect.
enum HonoredSettings {
    static let rows: [ZooKeeperSetting] = [
        row("dataDir", .dataDirectory, "ZooKeeper's own files must be converted with `aviaryctl import-zookeeper`."),
        row("dataLogDir", .logDirectory),
        row("datadir.autocreate", .directoryCreation),
        row("clientPort", .clientPort),
        row(
            "clientPortAddress", .clientAddress, "The default is 127.0.0.1, unless the cluster spans several machines."),
        row("clientPortListenBacklog", .listenBacklog, "The default is 1024."),
        row("tickTime", .tickTime, "Only sets the default bounds of session timeouts."),
        row("minSessionTimeout", .sessionTimeoutMin),
        row("maxSessionTimeout", .sessionTimeoutMax),
        row("maxClientCnxns", .connectionsPerAddress),
        row("maxCnxns", .connectionCount, "Counts the plain and the secure port together."),
        row("jute.maxbuffer", .frameByteCount, "Limits requests, to at most 64 MiB. Responses have no limit."),
        row("globalOutstandingLimit", .outstandingRequests, "Applies to each server, not to the cluster."),
        row(
            "request_throttle_max_requests requestThrottleLimit", .deferred,
            "The same as `globalOutstandingLimit`. The lower limit applies."),
        row("4lw.commands.whitelist", .fourLetterWords, "The default is `ruok,srvr,stat,mntr,envi,isro,conf`."),
        row("autopurge.snapRetainCount", .snapshotsKept),
        row("snapCount", .commandsPerCheckpoint, "The number of commands after which a checkpoint is written."),
        row("enforceQuota", .quotaEnforcement),
        row("audit.enable", .audit, "The audit log goes to the server log, or to `aviary.auditFile`."),
        row("server.*", .server, "All traffic between servers uses the first port."),
        row("dynamicConfigFile", .dynamicConfiguration),
        row("reconfigEnabled", .reconfiguration),
        row("standaloneEnabled", .standalone),
        row("readonlymode.enabled", .deferred, "Does not need `localSessionsEnabled`."),
        row(
            "quorumListenOnAllIPs", .peerWildcard,
            "A server whose own host is a loopback address keeps listening on that address."),
        row(
            "electionPortBindRetry", .peerListenRetries,
            "The seconds for which a start waits for the server's own host name. The default is 60; 0 is no limit."),
        row(
            "quorum.auth.serverRequireSasl", .deferred,
            "Servers must authenticate each other, but with `aviary.peerSecretFile` or `sslQuorum` instead of "
                + "SASL."),
        row("secureClientPort secureClientPortAddress client.portUnification sslQuorum portUnification", .deferred),
        row(
            "ssl.keyStore.location ssl.quorum.keyStore.location ssl.keyStore.password "
                + "ssl.quorum.keyStore.password ssl.keyStore.passwordPath ssl.quorum.keyStore.passwordPath", .deferred,
            "PEM, PKCS#12 or JKS; not BCFKS."),
        row(
            "ssl.trustStore.location ssl.quorum.trustStore.location ssl.trustStore.password "
                + "ssl.quorum.trustStore.password ssl.trustStore.passwordPath ssl.quorum.trustStore.passwordPath",
            .deferred, "In PKCS#12 and JKS, only trusted-certificate entries are trusted."),
        row(
            "ssl.keyStore.type ssl.quorum.keyStore.type ssl.trustStore.type ssl.quorum.trustStore.type", .deferred,
            "The format is detected from the file's content."),
        row(
            "ssl.protocol ssl.quorum.protocol ssl.enabledProtocols ssl.quorum.enabledProtocols "
                + "ssl.ciphersuites ssl.quorum.ciphersuites", .deferred,
            "Only TLS 1.2 with ECDHE and TLS 1.3 are available."),
        row(
            "ssl.hostnameVerification ssl.quorum.hostnameVerification ssl.clientHostnameVerification "
                + "ssl.clientAuth", .deferred),
        row(
            "ssl.crl ssl.quorum.crl", .deferred,
            "Revocation lists are never downloaded, so `true` requires `ssl.crl.location` or "
                + "`ssl.quorum.crl.location`."),
        row(
            "netty.server.outstandingHandshake.limit outstandingHandshake.limit", .deferred,
            "The same as `aviary.maxUnauthenticated`."),
        row(
            "DigestAuthenticationProvider.enabled", .deferred, "With `false`, ACLs may still name `digest` identities."),
        row("DigestAuthenticationProvider.superDigest superDigest", .deferred),
        row(
            "DigestAuthenticationProvider.digestAlg", .deferred,
            "SHA-1, SHA-2, SHA-3 or MD5. SHA-1 entries keep matching unless `aviary.acceptSha1Digests=false`."),
        row("X509AuthenticationProvider.superUser superUser*", .deferred),
        row(
            "skipACL", .deferred,
            "The leader's setting applies to all servers. A tree that started with ACL checks also needs "
                + "`aviary.allowSkipACL=true`."),
        row("java.security.auth.login.config sasl.serverconfig", .deferred),
        row(
            "SASLAuthenticationProvider.superPassword", .deferred,
            "The user `super` is exempt from all ACLs, not only from `sasl` entries."),
        row("kerberos.removeHostFromPrincipal kerberos.removeRealmFromPrincipal", .deferred),
        row("sessionRequireClientSASLAuth allowSaslFailedClients enforce.auth.enabled enforce.auth.schemes", .deferred),
        row("admin.enableServer admin.serverPort admin.snapshot.enabled", .deferred),
        row(
            "admin.serverAddress", .deferred,
            "The default is 127.0.0.1. The container also answers health probes on all addresses."),
        row(
            "admin.forceHttps admin.portUnification", .deferred,
            "Uses the `ssl.quorum.*` key store and protocols, as in ZooKeeper, or `aviary.tlsDirectory`."),
        row(
            "admin.needClientAuth", .deferred,
            "Requires `admin.forceHttps` or `admin.portUnification`. The certificate gives no ACL identity."),
        row("metricsProvider.className", .deferred, "Only `PrometheusMetricsProvider` opens a metrics port."),
        row("metricsProvider.httpHost", .deferred, "The default is the address of the client port."),
        row(
            "metricsProvider.httpPort metricsProvider.httpsPort", .deferred,
            "With `httpsPort`, plain HTTP is served only if `httpPort` is set too."),
        row(
            "metricsProvider.ssl.keyStore.location metricsProvider.ssl.keyStore.password "
                + "metricsProvider.ssl.keyStore.type metricsProvider.ssl.trustStore.location "
                + "metricsProvider.ssl.trustStore.password metricsProvider.ssl.trustStore.type "
                + "metricsProvider.ssl.need.client.auth metricsProvider.ssl.want.client.auth "
                + "metricsProvider.ssl.enabledProtocols metricsProvider.ssl.ciphersuites", .deferred,
            "Requires `metricsProvider.httpsPort`."),
    ]

    private static func row(_ names: String, _ key: ConfigurationKey, _ note: String = "") -> ZooKeeperSetting {
        ZooKeeperSetting(names, .honored(key, note: note))
    }
}
