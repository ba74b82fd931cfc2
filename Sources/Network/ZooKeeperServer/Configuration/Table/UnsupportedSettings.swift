/// ZooKeeper's settings that are refused, with the remedy.
enum UnsupportedSettings {
    static let rows: [ZooKeeperSetting] = [
        row(
            "group.* weight.*",
            .init(
                trigger: .anyValue, cause: "a quorum is always a majority of the voters, each with one vote",
                remedy: "remove the setting, and make servers without weight observers")),
        row(
            "oraclePath",
            .init(
                trigger: .anyValue, cause: "a cluster of two voters needs both",
                remedy: "remove the setting, and add a third voter")),
        row(
            "emulate353TTLNodes",
            .init(
                trigger: .value("true"), cause: "the TTL znodes of ZooKeeper 3.5.3 cannot be imported",
                remedy: "recreate them with a later ZooKeeper before the import, and remove the setting")),
        row(
            "znode.container.maxNeverUsedIntervalMs",
            .init(
                trigger: .otherThan(["0"]), cause: "a container that never had a child is not deleted",
                remedy: "remove the setting, and delete such containers from a client")),
        row(
            "authProvider*",
            .init(
                trigger: .otherThan(builtInProviders),
                cause: "Java classes cannot be loaded, so clients of that scheme cannot log in",
                remedy: "move them to digest, sasl, x509 or aviary.usersFile, and remove the setting")),
        row(
            "ensembleAuthName",
            .init(
                trigger: .anyValue, cause: "clients that send the ensemble scheme are disconnected",
                remedy: "remove that login from the clients, and remove the setting")),
        row(
            "security.auth_to_local",
            .init(
                trigger: .otherThan(["DEFAULT"]), cause: "Kerberos principals are not mapped by rules",
                remedy:
                    "use kerberos.removeHostFromPrincipal and kerberos.removeRealmFromPrincipal, and remove the setting"
            )),
        row(
            "letAnySaslUserDoX",
            .init(
                trigger: .anyValue, cause: "a sasl ACL entry matches only the user that it names",
                remedy: "name the users in the ACLs, and remove the setting")),
        row(
            "audit.impl.class",
            .init(
                trigger: .otherThan(["Slf4jAuditLogger", "Log4jAuditLogger"]), onlyWith: ["audit.enable"],
                cause: "Java classes cannot be loaded",
                remedy: "collect the audit log from aviary.auditFile, and remove the setting")),
        row(
            "admin.commandURL",
            .init(
                trigger: .otherThan(["/commands"]), cause: "commands are served only below /commands",
                remedy: "change the URLs of probes and scripts, and remove the setting")),
        row(
            "ssl.allowReverseDnsLookup",
            .init(
                trigger: .value("true"), onlyWith: ["ssl.clientHostnameVerification"],
                cause: "a client's certificate is checked against its IP address only",
                remedy: "add the addresses to the certificates, and remove the setting")),
        row(
            "ssl.quorum.allowReverseDnsLookup",
            .init(
                trigger: .value("true"), onlyWith: peerTLS,
                cause: "a server's certificate is checked against the host in its server.N line only",
                remedy: "use the certificates' names in those lines, and remove the setting")),
        row(
            "ssl.authProvider",
            .init(
                trigger: .otherThan(["x509"]), onlyWith: clientTLS, isProtection: true,
                cause: "Java classes cannot be loaded, so only the trust store would decide which clients are admitted",
                remedy: "limit the trust store to those clients, and remove the setting")),
        row(
            "ssl.context.supplier.class",
            .init(
                trigger: .anyValue, onlyWith: clientTLS, isProtection: true, cause: "Java classes cannot be loaded",
                remedy: "configure a key store and a trust store, and remove the setting")),
        row(
            "ssl.quorum.context.supplier.class",
            .init(
                trigger: .anyValue, onlyWith: peerTLS + ["admin.forceHttps", "admin.portUnification"],
                isProtection: true, cause: "Java classes cannot be loaded",
                remedy: "configure a key store and a trust store, and remove the setting")),
        row(
            "ssl.ocsp",
            .init(
                trigger: .value("true"), onlyWith: clientTLS, isProtection: true,
                cause: "OCSP responders are never asked",
                remedy: "list revoked certificates in ssl.crl.location, and remove the setting")),
        row(
            "ssl.quorum.ocsp",
            .init(
                trigger: .value("true"), onlyWith: peerTLS + ["admin.needClientAuth"], isProtection: true,
                cause: "OCSP responders are never asked",
                remedy: "list revoked certificates in ssl.quorum.crl.location, and remove the setting")),
    ]

    private static let clientTLS = ["secureClientPort", "client.portUnification"]
    private static let peerTLS = ["sslQuorum", "portUnification"]
    private static let builtInProviders = ["SASL", "X509", "Digest", "IP"].map { $0 + "AuthenticationProvider" }

    private static func row(_ names: String, _ setting: UnsupportedSetting) -> ZooKeeperSetting {
        ZooKeeperSetting(names, .unsupported(setting))
    }
}
