internal import ZooKeeperServer

/// ZooKeeper's settings that are refused, with the remedy.
enum UnsupportedSettings {
    static let keys: [ConfigurationKey] = [
        .unsupported(
            "group.* weight.*",
            .init(
                trigger: .anyValue, cause: "a quorum is always a majority of the voters, each with one vote",
                remedy: "remove the setting, and make servers without weight observers")),
        .unsupported(
            "oraclePath",
            .init(
                trigger: .anyValue, cause: "a cluster of two voters needs both",
                remedy: "remove the setting, and add a third voter")),
        .unsupported(
            "emulate353TTLNodes",
            .init(
                trigger: .value("true"), cause: "the TTL znodes of ZooKeeper 3.5.3 cannot be imported",
                remedy: "recreate them with a later ZooKeeper before the import, and remove the setting")),
        .unsupported(
            "znode.container.maxNeverUsedIntervalMs",
            .init(
                trigger: .otherThan(["0"]), cause: "a container that never had a child is not deleted",
                remedy: "remove the setting, and delete such containers from a client")),
        .unsupported(
            "authProvider*",
            .init(
                trigger: .otherThan(builtInProviders),
                cause: "Java classes cannot be loaded, so clients of that scheme cannot log in",
                remedy: "move them to digest, sasl, x509 or aviary.usersFile, and remove the setting")),
        .unsupported(
            "ensembleAuthName",
            .init(
                trigger: .anyValue, cause: "clients that send the ensemble scheme are disconnected",
                remedy: "remove that login from the clients, and remove the setting")),
        .unsupported(
            "security.auth_to_local",
            .init(
                trigger: .otherThan(["DEFAULT"]), cause: "Kerberos principals are not mapped by rules",
                remedy:
                    "use kerberos.removeHostFromPrincipal and kerberos.removeRealmFromPrincipal, and remove the setting"
            )),
        .unsupported(
            "letAnySaslUserDoX",
            .init(
                trigger: .anyValue, cause: "a sasl ACL entry matches only the user that it names",
                remedy: "name the users in the ACLs, and remove the setting")),
        .unsupported(
            "audit.impl.class",
            .init(
                trigger: .otherThan(["Slf4jAuditLogger", "Log4jAuditLogger"]), onlyWith: ["audit.enable"],
                cause: "Java classes cannot be loaded",
                remedy: "collect the audit log from aviary.auditFile, and remove the setting")),
        .unsupported(
            "admin.commandURL",
            .init(
                trigger: .otherThan(["/commands"]), cause: "commands are served only below /commands",
                remedy: "change the URLs of probes and scripts, and remove the setting")),
        .unsupported(
            "ssl.allowReverseDnsLookup",
            .init(
                trigger: .value("true"), onlyWith: ["ssl.clientHostnameVerification"],
                cause: "a client's certificate is checked against its IP address only",
                remedy: "add the addresses to the certificates, and remove the setting")),
        .unsupported(
            "ssl.quorum.allowReverseDnsLookup",
            .init(
                trigger: .value("true"), onlyWith: peerTLS,
                cause: "a server's certificate is checked against the host in its server.N line only",
                remedy: "use the certificates' names in those lines, and remove the setting")),
        .unsupported(
            "ssl.authProvider",
            .init(
                trigger: .otherThan(["x509"]), onlyWith: clientTLS, isProtection: true,
                cause: "Java classes cannot be loaded, so only the trust store would decide which clients are admitted",
                remedy: "limit the trust store to those clients, and remove the setting")),
        .unsupported(
            "ssl.context.supplier.class",
            .init(
                trigger: .anyValue, onlyWith: clientTLS, isProtection: true, cause: "Java classes cannot be loaded",
                remedy: "configure a key store and a trust store, and remove the setting")),
        .unsupported(
            "ssl.quorum.context.supplier.class",
            .init(
                trigger: .anyValue, onlyWith: peerTLS + ["admin.forceHttps", "admin.portUnification"],
                isProtection: true, cause: "Java classes cannot be loaded",
                remedy: "configure a key store and a trust store, and remove the setting")),
        .unsupported(
            "ssl.ocsp",
            .init(
                trigger: .value("true"), onlyWith: clientTLS, isProtection: true,
                cause: "OCSP responders are never asked",
                remedy: "list revoked certificates in ssl.crl.location, and remove the setting")),
        .unsupported(
            "ssl.quorum.ocsp",
            .init(
                trigger: .value("true"), onlyWith: peerTLS + ["admin.needClientAuth"], isProtection: true,
                cause: "OCSP responders are never asked",
                remedy: "list revoked certificates in ssl.quorum.crl.location, and remove the setting")),
    ]

    private static let clientTLS = ["secureClientPort", "client.portUnification"]
    private static let peerTLS = ["sslQuorum", "portUnification"]
    private static let builtInProviders = ["SASL", "X509", "Digest", "IP"].map { $0 + "AuthenticationProvider" }
}

/// A setting that would change access, identity or availability if it were ignored.
struct UnsupportedSetting: Sendable {
    /// The values of a setting that ask for behavior that Aviary lacks. Any other value describes what Aviary does
    /// anyway, and is accepted.
    enum Trigger: Sendable {
        case anyValue
        case value(String)
        /// Any value except the listed ones. A Java class name matches a listed name even if it has a package prefix.
        case otherThan([String])

        func matches(_ value: String) -> Bool {
            let value = value.lowercased()
            return switch self {
            case .anyValue: !value.isEmpty
            case .value(let trigger): value == trigger
            case .otherThan(let harmless):
                !value.isEmpty
                    && !harmless.map { $0.lowercased() }.contains { value == $0 || value.hasSuffix("." + $0) }
            }
        }
    }

    var trigger: Trigger
    /// The setting has an effect only if one of these keys is enabled; always, if there are none.
    var onlyWith: [String] = []
    /// Whether ignoring the setting would weaken security. Such a setting is an error even on an existing data
    /// directory, where other unsupported settings are only warnings.
    var isProtection = false
    var cause: String
    var remedy: String

    /// The text that follows `key=value` in the error or warning.
    var message: String { "is not supported: \(cause); \(remedy)" }
}
