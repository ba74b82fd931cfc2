internal import Cryptography
internal import Gateway
internal import Login
internal import TLS
internal import ZnodeTree

/// Builds `SecuritySettings` from the configuration. A setting that asks for a protection that would not take effect is
/// an error.
struct SecuritySettingsParser {
    static let jaasKey = "java.security.auth.login.config"

    private let values: SettingValues
    private var settings = SecuritySettings()

    init(_ values: SettingValues) { self.values = values }

    mutating func parse() -> SecuritySettings {
        parseClientPorts()
        parsePeerPort()
        parseIdentities()
        parseEnforcement()
        settings.closesRoot = values.flag("aviary.closedRoot")
        settings.rootOwnersAdminister = values.flag("aviary.rootOwnersAdminister")
        parseDigests()
        readSkipACL()
        settings.requiresPeerAuthentication = values.flag("quorum.auth.serverRequireSasl")
        settings.showsAllNames = values.flag("aviary.showAllNames")
        settings.auditPath = values.text("aviary.auditFile")
        // In ZooKeeper -1 means no limit. Aviary always has one, so it keeps the default.
        for key in ["outstandingHandshake.limit", "netty.server.outstandingHandshake.limit"] {
            if let count = values.number(key, -1...65_536), count > 0 { settings.unauthenticatedCountMax = count }
        }
        for key in ["aviary.maxStrangers", "aviary.maxUnauthenticated"] {
            if let count = values.number(key, 1...65_536) { settings.unauthenticatedCountMax = count }
            if let count = values.number(key + "PerAddress", 1...65_536) {
                settings.unauthenticatedPerAddressMax = count
            }
        }
        return settings
    }

    // MARK: TLS

    private mutating func parseClientPorts() {
        let (port, isUnified) = (
            values.number("secureClientPort", -1...65_535).flatMap { $0 < 0 ? nil : $0 },
            values.flag("client.portUnification")
        )
        guard port != nil || isUnified else { return }
        let cause = port == nil ? "client.portUnification" : "secureClientPort"
        guard var tls = TLSKeyFamily("ssl.", values).settings() else {
            return values.warn(
                cause, "has no effect without a key store: set ssl.keyStore.location or aviary.tlsDirectory")
        }
        if let word = values.text("ssl.clientAuth") {
            let wish = TLSSettings.ClientCertificate(rawValue: word.lowercased())
            if wish == nil { values.refuse("ssl.clientAuth", "must be none, want or need, not \(word)") }
            tls.clientCertificate = wish ?? .need
        }
        if tls.trust == nil, tls.clientCertificate != .none {
            values.refuse(
                cause,
                """
                needs a trust store to verify client certificates: set ssl.trustStore.location, or \
                ssl.clientAuth=none
                """)
        }
        tls.checksHost = values.flag("ssl.clientHostnameVerification") && tls.checksHost
        (settings.clientTLS, settings.securePort, settings.unifiesClientPort) = (tls, port, isUnified)
        settings.secureAddress = values.text("secureClientPortAddress").map(hostWithoutBrackets)
    }

    private mutating func parsePeerPort() {
        let (isDialled, isUnified) = (values.flag("sslQuorum"), values.flag("portUnification"))
        guard isDialled || isUnified else { return }
        guard let tls = TLSKeyFamily("ssl.quorum.", values).settings(), tls.trust != nil else {
            let text = "needs ssl.quorum.keyStore.location and ssl.quorum.trustStore.location, or aviary.tlsDirectory"
            return isDialled ? values.refuse("sslQuorum", text) : values.warn("portUnification", text)
        }
        (settings.peerTLS, settings.dialsPeersWithTLS, settings.unifiesPeerPort) = (tls, isDialled, isUnified)
    }

    // MARK: Identities

    private mutating func parseIdentities() {
        if let word = values.text("aviary.x509Identity") {
            let field = X509Certificate.Field(rawValue: word.lowercased())
            if field == nil {
                values.refuse("aviary.x509Identity", "must be subject, cn, dns, uri or email, not \(word)")
            }
            settings.certificateField = field ?? .subject
        }
        // Java accepts a URL, and a second equals sign that means "use only this file".
        settings.jaasPath = values.text(Self.jaasKey).map { String($0.trimmingPrefix("=").trimmingPrefix("file:")) }
        settings.jaasSection = values.text("sasl.serverconfig") ?? settings.jaasSection
        settings.kerberosNaming.removesHost = values.flag("kerberos.removeHostFromPrincipal")
        settings.kerberosNaming.removesRealm = values.flag("kerberos.removeRealmFromPrincipal")
        settings.keepsFailedSASLClients = values.flag("allowSaslFailedClients")
        settings.usersPath = values.text("aviary.usersFile")
        if let name = values.text("X509AuthenticationProvider.superUser") {
            settings.superUsers.append(.init("x509", name))
        }
        if settings.jaasPath != nil, let password = values.text("SASLAuthenticationProvider.superPassword") {
            settings.superPassword = Password(text: password)
        }
        for key in values.keys where key.hasPrefix("superUser") {
            guard key == "superUser" || key.hasPrefix("superUser.") else {
                values.warn(key, "is ignored, as in ZooKeeper: to add a superuser, write superUser or superUser.SUFFIX")
                continue
            }
            if let name = values.text(key) { settings.superUsers.append(.init("sasl", name)) }
        }
    }

    private mutating func readSkipACL() {
        let optInKey = "aviary.allowSkipACL"
        let isAllowed = values.text(optInKey) == nil ? nil : values.flag(optInKey)
        guard let value = values.text("skipACL"), value != "no" else { return }
        guard value == "yes" else {
            return values.warn("skipACL", "is neither yes nor no, so ACLs are checked, as in ZooKeeper")
        }
        if isAllowed == false {
            values.warn("skipACL", "is ignored, because \(optInKey) is false")
        } else if settings.closesRoot {
            values.noteUnsupported(
                "skipACL", "is not supported with aviary.closedRoot, which needs ACL checks; remove one of the two")
        } else {
            settings.aclSetting = isAllowed == true ? .skip : .skipIfStartedSo
        }
    }

    private mutating func parseDigests() {
        let (enabledKey, algorithmKey) = (
            "DigestAuthenticationProvider.enabled", "DigestAuthenticationProvider.digestAlg"
        )
        settings.digest.isEnabled = values.flag(enabledKey, default: true)
        if !settings.digest.isEnabled, settings.closesRoot {
            values.refuse(
                enabledKey,
                "is false, but aviary.closedRoot needs digest authentication: remove one of the two settings")
        }
        if let name = values.text(algorithmKey) {
            if let algorithm = Digest(javaName: name) {
                settings.digest.algorithm = algorithm
            } else {
                values.noteUnsupported(
                    algorithmKey,
                    "is not supported: SHA-1 would be used instead; change the ACLs and the setting to SHA-256 or another "
                        + "algorithm of SHA-2 or SHA-3")
            }
        }
        settings.digest.acceptsSHA1 = values.flag("aviary.acceptSha1Digests", default: true)
        if settings.digest.algorithms.count > 1, values.text("aviary.acceptSha1Digests") == nil {
            values.warn(
                algorithmKey,
                "is used in addition to SHA-1, so that entries of earlier releases keep matching, and an auth ACL stores "
                    + "both; set aviary.acceptSha1Digests=false if no ACL needs its SHA-1 entry")
        }
        // These keys are two names of one setting. Apply them in line order, so that the usual precedence holds: the
        // file overrides a system property (line 0), and a later line overrides an earlier one.
        let superKeys = ["superDigest", "DigestAuthenticationProvider.superDigest"]
        for key in superKeys.sorted(by: { values.line(of: $0) < values.line(of: $1) }) { takeSuperDigest(key) }
    }

    private mutating func takeSuperDigest(_ key: String) {
        guard let identity = values.text(key) else { return }
        let parts = identity.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        let lengths = settings.digest.algorithms.map(Authenticator.hashLength)
        guard parts.count == 2, !parts[0].isEmpty, lengths.contains(parts[1].utf8.count) else {
            return values.refuse(
                key,
                "is not user:digest; the digest is base64(\(settings.digest.algorithm.rawValue)(\"user:password\")), "
                    + "\(lengths[0]) characters long")
        }
        settings.digest.superIdentity = identity
    }

    private mutating func parseEnforcement() {
        var cause = "sessionRequireClientSASLAuth"
        if values.flag(cause) {
            settings.requiredSchemes = ["sasl"]
        } else if values.flag("enforce.auth.enabled") {
            cause = "enforce.auth.enabled"
            settings.requiredSchemes =
                values.list("enforce.auth.schemes", outOf: ["sasl", "x509", "user", "digest", "ip"]) ?? []
            if settings.requiredSchemes.isEmpty {
                values.refuse(cause, "needs enforce.auth.schemes: sasl, x509 or user")
            }
        }
        for scheme in settings.requiredSchemes {
            switch scheme {
            case "sasl" where settings.jaasPath == nil:
                values.refuse(cause, "requires SASL: set \(Self.jaasKey) to a JAAS file")
            case "user" where settings.usersPath == nil:
                values.refuse(cause, "requires the user scheme: set aviary.usersFile")
            case "x509" where ![.want, .need].contains(settings.clientTLS?.clientCertificate):
                values.refuse(
                    cause, "requires client certificates: add secureClientPort, with ssl.clientAuth want or need")
            case "digest", "ip":
                values.warn(
                    cause, "does not restrict access with the scheme \(scheme): any client can obtain such an identity")
            default: break
            }
        }
    }
}
