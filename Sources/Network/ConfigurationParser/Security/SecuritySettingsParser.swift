internal import Cryptography
internal import Gateway
internal import Login
internal import TLS
internal import ZnodeTree
internal import ZooKeeperServer

/// The keys of `SecuritySettings`. A setting that asks for a protection that would not take effect is an error.
enum SecuritySettingsParser {
    static let keys = ports + identities + access + limits

    private static let ports: [ConfigurationKey] = [
        .honored(
            "secureClientPort secureClientPortAddress client.portUnification ssl.clientAuth "
                + "ssl.clientHostnameVerification", atEnd: security(readClientPorts)),
        .honored("sslQuorum portUnification", atEnd: security(readPeerPort)),
    ]

    private static let identities: [ConfigurationKey] = [
        .own(
            "aviary.x509Identity",
            atEnd: security { settings, values in
                guard let word = values.text("aviary.x509Identity") else { return }
                guard let field = X509Certificate.Field(rawValue: word.lowercased()) else {
                    return values.refuse("aviary.x509Identity", "must be subject, cn, dns, uri or email, not \(word)")
                }
                settings.certificateField = field
            }),
        // Java accepts a URL, and a second equals sign that means "use only this file".
        .honored(
            SecuritySettings.jaasKey,
            atEnd: .text { $0.security.jaasPath = String($1.trimmingPrefix("=").trimmingPrefix("file:")) }),
        .honored("sasl.serverconfig", atEnd: .text { $0.security.jaasSection = $1 }),
        .honored("kerberos.removeHostFromPrincipal", atEnd: .flag { $0.security.kerberosNaming.removesHost = $1 }),
        .honored("kerberos.removeRealmFromPrincipal", atEnd: .flag { $0.security.kerberosNaming.removesRealm = $1 }),
        .honored("allowSaslFailedClients", atEnd: .flag { $0.security.keepsFailedSASLClients = $1 }),
        .own("aviary.usersFile", atEnd: .text { $0.security.usersPath = $1 }),
        .honored(
            "X509AuthenticationProvider.superUser", atEnd: .text { $0.security.superUsers.append(.init("x509", $1)) }),
        .honored(
            "SASLAuthenticationProvider.superPassword",
            atEnd: security { settings, values in
                guard settings.jaasPath != nil else { return }
                settings.superPassword = values.text("SASLAuthenticationProvider.superPassword").map(Password.init)
            }, note: "The user `super` is exempt from all ACLs, not only from `sasl` entries."),
        .honored("superUser*", atEnd: security(readSuperUsers)),
    ]

    private static let access: [ConfigurationKey] = [
        .honored(
            "sessionRequireClientSASLAuth enforce.auth.enabled enforce.auth.schemes", atEnd: security(readEnforcement)),
        .own("aviary.closedRoot", atEnd: .flag { $0.security.closesRoot = $1 }),
        .own("aviary.rootOwnersAdminister", atEnd: .flag { $0.security.rootOwnersAdminister = $1 }),
        .honored(
            "DigestAuthenticationProvider.enabled", atEnd: security(readDigests),
            note: "With `false`, ACLs may still name `digest` identities."),
        .honored(
            "DigestAuthenticationProvider.digestAlg", atEnd: .consulted,
            note: "SHA-1, SHA-2, SHA-3 or MD5. SHA-1 entries keep matching unless `aviary.acceptSha1Digests=false`."),
        .own("aviary.acceptSha1Digests", atEnd: .consulted),
        .honored(
            "superDigest DigestAuthenticationProvider.superDigest",
            atEnd: FinalReader { server, values, names in
                // These are two names of one setting. Apply them in line order, so that the usual precedence holds: the
                // file overrides a system property (line 0), and a later line overrides an earlier one.
                for key in names.sorted(by: { values.line(of: $0) < values.line(of: $1) }) {
                    readSuperDigest(key, &server.security, values)
                }
            }),
        .honored(
            "skipACL", atEnd: security(readSkipACL),
            note: "The leader's setting applies to all servers. A tree that started with ACL checks also needs "
                + "`aviary.allowSkipACL=true`."),
        .own("aviary.allowSkipACL", atEnd: .consulted),
        .honored(
            "quorum.auth.serverRequireSasl", atEnd: .flag { $0.security.requiresPeerAuthentication = $1 },
            note: "Servers must authenticate each other, but with `aviary.peerSecretFile` or `sslQuorum` instead of "
                + "SASL."),
        .own("aviary.showZnodes", atEnd: .flag { $0.security.showsZnodes = $1 }),
        .own("aviary.showAllNames", atEnd: .flag { $0.security.showsAllNames = $1 }),
        .own("aviary.auditFile", atEnd: .text { ($0.security.auditPath, $0.isAudited) = ($1, true) }),
    ]

    private static let limits: [ConfigurationKey] = [
        // In ZooKeeper -1 means no limit. Aviary always has one, so it keeps the default.
        .honored(
            "outstandingHandshake.limit netty.server.outstandingHandshake.limit",
            atEnd: .number(-1...65_536) { if $1 > 0 { $0.security.unauthenticatedCountMax = $1 } },
            note: "The same as `aviary.maxUnauthenticated`."),
        .own("aviary.maxUnauthenticated", atEnd: .number(1...65_536) { $0.security.unauthenticatedCountMax = $1 }),
        .own(
            "aviary.maxUnauthenticatedPerAddress",
            atEnd: .number(1...65_536) { $0.security.unauthenticatedPerAddressMax = $1 }),
    ]

    private static func security(_ read: @escaping @Sendable (inout SecuritySettings, SettingValues) -> Void)
        -> FinalReader
    {
        .values { read(&$0.security, $1) }
    }

    // MARK: TLS

    private static func readClientPorts(_ settings: inout SecuritySettings, _ values: SettingValues) {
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

    private static func readPeerPort(_ settings: inout SecuritySettings, _ values: SettingValues) {
        let (isDialled, isUnified) = (values.flag("sslQuorum"), values.flag("portUnification"))
        guard isDialled || isUnified else { return }
        guard let tls = TLSKeyFamily("ssl.quorum.", values).settings(), tls.trust != nil else {
            let text = "needs ssl.quorum.keyStore.location and ssl.quorum.trustStore.location, or aviary.tlsDirectory"
            return isDialled ? values.refuse("sslQuorum", text) : values.warn("portUnification", text)
        }
        (settings.peerTLS, settings.dialsPeersWithTLS, settings.unifiesPeerPort) = (tls, isDialled, isUnified)
    }

    // MARK: Identities

    private static func readSuperUsers(_ settings: inout SecuritySettings, _ values: SettingValues) {
        for key in values.keys where key.hasPrefix("superUser") {
            guard key == "superUser" || key.hasPrefix("superUser.") else {
                values.warn(key, "is ignored, as in ZooKeeper: to add a superuser, write superUser or superUser.SUFFIX")
                continue
            }
            if let name = values.text(key) { settings.superUsers.append(.init("sasl", name)) }
        }
    }

    private static func readSkipACL(_ settings: inout SecuritySettings, _ values: SettingValues) {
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

    private static func readDigests(_ settings: inout SecuritySettings, _ values: SettingValues) {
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
                "is used in addition to SHA-1, so that stored SHA-1 entries keep matching; "
                    + "set aviary.acceptSha1Digests=false if no ACL needs its SHA-1 entry")
        }
    }

    private static func readSuperDigest(_ key: String, _ settings: inout SecuritySettings, _ values: SettingValues) {
        guard let identity = values.text(key) else { return }
        let parts = identity.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        let lengths = settings.digest.hashLengths
        guard parts.count == 2, !parts[0].isEmpty, lengths.contains(parts[1].utf8.count) else {
            return values.refuse(
                key,
                "is not user:digest; the digest is base64(\(settings.digest.algorithm.rawValue)(\"user:password\")), "
                    + "\(lengths[0]) characters long")
        }
        settings.digest.superIdentity = identity
    }

    private static func readEnforcement(_ settings: inout SecuritySettings, _ values: SettingValues) {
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
                values.refuse(cause, "requires SASL: set \(SecuritySettings.jaasKey) to a JAAS file")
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
