internal import Login
internal import TLS

/// Makes `SecuritySettings` of the keys that concern them. What asks for a protection that it would not get is refused.
struct SecurityJudge {
    /// A value, and where it stands.
    struct Entry: Equatable, Sendable {
        var value: String
        var file: String
        var line: Int
    }

    static let jaasKey = "java.security.auth.login.config"
    static let keys = [
        "secureClientPort", "secureClientPortAddress", "client.portUnification", "sslQuorum", "portUnification",
        "sessionRequireClientSASLAuth", "enforce.auth.enabled", "enforce.auth.schemes", "allowSaslFailedClients",
        "netty.server.outstandingHandshake.limit", jaasKey, "superUser", "aviary.tlsDirectory", "aviary.x509Identity",
        "aviary.usersFile", "aviary.closedRoot", "aviary.showAllNames", "aviary.maxStrangers",
        "aviary.maxStrangersPerAddress", "aviary.auditFile",
    ]
    static let prefixes = [
        "ssl.", "sasl.", "kerberos.", "superUser.", "X509AuthenticationProvider.", "SASLAuthenticationProvider.",
        "authProvider.",
    ]

    private let entries: [String: Entry]
    private var unread: Set<String>
    private var settings = SecuritySettings()
    private(set) var warnings: [ConfigurationNote] = []
    private(set) var problems: [ConfigurationNote] = []

    init(_ entries: [String: Entry]) {
        self.entries = entries
        unread = Set(entries.keys)
    }

    mutating func judge() -> SecuritySettings {
        judgeClientPorts()
        judgePeerPort()
        judgeIdentities()
        judgeEnforcement()
        settings.closesRoot = flag("aviary.closedRoot")
        settings.showsAllNames = flag("aviary.showAllNames")
        settings.auditPath = text("aviary.auditFile")
        // ZooKeeper's -1 is no limit, and there is always one.
        if let count = number("netty.server.outstandingHandshake.limit", -1...65_536), count > 0 {
            settings.strangerCountMax = count
        }
        if let count = number("aviary.maxStrangers", 1...65_536) { settings.strangerCountMax = count }
        if let count = number("aviary.maxStrangersPerAddress", 1...65_536) { settings.strangersPerAddressMax = count }
        for key in unread.sorted() { warn(key, "has no effect here, or with this configuration; the line is ignored") }
        return settings
    }

    // MARK: TLS

    private mutating func judgeClientPorts() {
        let (port, isUnified) = (
            number("secureClientPort", -1...65_535).flatMap { $0 < 0 ? nil : $0 }, flag("client.portUnification")
        )
        guard port != nil || isUnified else { return }
        let cause = port == nil ? "client.portUnification" : "secureClientPort"
        guard var tls = tls("ssl.") else {
            return warn(cause, "is not served without a key: name ssl.keyStore.location or aviary.tlsDirectory")
        }
        if let word = text("ssl.clientAuth") {
            let wish = TLSSettings.ClientCertificate(rawValue: word.lowercased())
            if wish == nil { refuse("ssl.clientAuth", "is none, want or need, not \(word)") }
            tls.clientCertificate = wish ?? .need
        }
        if tls.trust == nil, tls.clientCertificate != .none {
            refuse(cause, "needs ssl.trustStore.location, to know the clients' certificates by; or ssl.clientAuth=none")
        }
        tls.checksHost = flag("ssl.clientHostnameVerification") && tls.checksHost
        (settings.clientTLS, settings.securePort, settings.unifiesClientPort) = (tls, port, isUnified)
        settings.secureAddress = text("secureClientPortAddress")
    }

    private mutating func judgePeerPort() {
        let (isDialled, isUnified) = (flag("sslQuorum"), flag("portUnification"))
        guard isDialled || isUnified else { return }
        guard let tls = tls("ssl.quorum."), tls.trust != nil else {
            let text = "needs ssl.quorum.keyStore.location and ssl.quorum.trustStore.location, or aviary.tlsDirectory"
            return isDialled ? refuse("sslQuorum", text) : warn("portUnification", text)
        }
        if text("ssl.quorum.clientAuth")?.lowercased() ?? "need" != "need" {
            warn("ssl.quorum.clientAuth", "is always need: a server is known by its certificate")
        }
        (settings.peerTLS, settings.dialsPeersWithTLS, settings.unifiesPeerPort) = (tls, isDialled, isUnified)
    }

    /// Nil without a key.
    private mutating func tls(_ prefix: String) -> TLSSettings? {
        let folder = text("aviary.tlsDirectory")
        guard let keys = store(prefix + "keyStore.", otherwise: folder.map { $0 + "/key.pem" }) else { return nil }
        var tls = TLSSettings(
            keys: keys, trust: store(prefix + "trustStore.", otherwise: folder.map { $0 + "/ca.pem" }),
            revocationPath: text(prefix + "crl.location") ?? folder.map { $0 + "/revoked.pem" })
        tls.checksHost = text(prefix + "hostnameVerification")?.lowercased() != "false"
        for key in [prefix + "crl", prefix + "ocsp"] where flag(key) {
            if tls.revocationPath == nil {
                refuse(
                    key,
                    "is true, and nothing is fetched here: name a file with revocation lists by \(prefix)crl.location")
            } else if key.hasSuffix("ocsp") {
                warn(key, "asks nobody: only \(tls.revocationPath ?? "") says who is revoked")
            }
        }
        judgeProtocols(prefix, &tls)
        return tls
    }

    private mutating func store(_ prefix: String, otherwise: String?) -> TLSSettings.Store? {
        // What is in the file says it.
        _ = text(prefix + "type")
        guard let path = text(prefix + "location") ?? otherwise else { return nil }
        return TLSSettings.Store(path, password: text(prefix + "password"), passwordPath: text(prefix + "passwordPath"))
    }

    private mutating func judgeProtocols(_ prefix: String, _ tls: inout TLSSettings) {
        let (suitesKey, versionsKey) = (prefix + "ciphersuites", prefix + "enabledProtocols")
        let suitesOf13 = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"]
        let suites = list(suitesKey, outOf: TLSSettings.knownCiphers + suitesOf13)
        if let suites {
            tls.ciphers = suites.filter(TLSSettings.knownCiphers.contains)
            tls.allowsVersion13 = suites.contains(where: suitesOf13.contains)
        }
        let both = ["TLSv1.2", "TLSv1.3"]
        let usual = text(prefix + "protocol") == "TLSv1.3" ? ["TLSv1.3"] : both
        let versions = list(versionsKey, outOf: both) ?? usual
        if !versions.contains("TLSv1.2") { tls.ciphers = [] }
        if !versions.contains("TLSv1.3") { tls.allowsVersion13 = false }
        if tls.ciphers.isEmpty, !tls.allowsVersion13 {
            refuse(
                suites == nil || versions.isEmpty ? versionsKey : suitesKey,
                "leaves nothing of TLSv1.2 or TLSv1.3: remove the line")
        }
    }

    // MARK: Identities

    private mutating func judgeIdentities() {
        if let word = text("aviary.x509Identity") {
            let field = ShownCertificate.Field(rawValue: word.lowercased())
            if field == nil { refuse("aviary.x509Identity", "is subject, cn, dns, uri or email, not \(word)") }
            settings.certificateField = field ?? .subject
        }
        // Java takes a URL, and a second equals sign for "no other file".
        settings.jaasPath = text(Self.jaasKey).map { String($0.trimmingPrefix("=").trimmingPrefix("file:")) }
        settings.jaasSection = text("sasl.serverconfig") ?? settings.jaasSection
        settings.kerberosNaming.removesHost = flag("kerberos.removeHostFromPrincipal")
        settings.kerberosNaming.removesRealm = flag("kerberos.removeRealmFromPrincipal")
        settings.keepsFailedSASLClients = flag("allowSaslFailedClients")
        settings.usersPath = text("aviary.usersFile")
        if let name = text("X509AuthenticationProvider.superUser") { settings.superUsers.append(.init("x509", name)) }
        if settings.jaasPath != nil, let password = text("SASLAuthenticationProvider.superPassword") {
            settings.superPassword = Password(text: password)
        }
        for key in entries.keys.sorted() {
            if key.hasPrefix("superUser"), let name = text(key) { settings.superUsers.append(.init("sasl", name)) }
            guard key.hasPrefix("authProvider."), let name = text(key) else { continue }
            if !["SASL", "X509", "Digest", "IP"].contains(where: { name.hasSuffix(".\($0)AuthenticationProvider") }) {
                warn(key, "names a class of Java, which cannot run here; the line is ignored")
            }
        }
    }

    private mutating func judgeEnforcement() {
        var cause = "sessionRequireClientSASLAuth"
        if flag(cause) {
            settings.requiredSchemes = ["sasl"]
        } else if flag("enforce.auth.enabled") {
            cause = "enforce.auth.enabled"
            settings.requiredSchemes =
                list("enforce.auth.schemes", outOf: ["sasl", "x509", "user", "digest", "ip"]) ?? []
            if settings.requiredSchemes.isEmpty { refuse(cause, "needs enforce.auth.schemes: sasl, x509 or user") }
        }
        for scheme in settings.requiredSchemes {
            switch scheme {
            case "sasl" where settings.jaasPath == nil:
                refuse(cause, "asks for SASL: name a JAAS file by \(Self.jaasKey)")
            case "user" where settings.usersPath == nil: refuse(cause, "asks for users: name them by aviary.usersFile")
            case "x509" where ![.want, .need].contains(settings.clientTLS?.clientCertificate):
                refuse(cause, "asks for certificates: add secureClientPort, with ssl.clientAuth want or need")
            case "digest", "ip": warn(cause, "keeps nobody out with \(scheme): everybody can have such an identity")
            default: break
            }
        }
    }

    // MARK: Values

    private mutating func text(_ key: String) -> String? {
        unread.remove(key)
        return entries[key].flatMap { $0.value.isEmpty ? nil : $0.value }
    }

    /// Of ZooKeeper's keys whatever is not `true` is false, as there.
    private mutating func flag(_ key: String) -> Bool {
        let value = text(key)?.lowercased() ?? "false"
        if value != "true", value != "false" {
            if key.hasPrefix("aviary.") { refuse(key, "is true or false, not \(value)") }
            warn(key, "is neither true nor false, and taken for false as in ZooKeeper")
        }
        return value == "true"
    }

    private mutating func number(_ key: String, _ range: ClosedRange<Int>) -> Int? {
        guard let word = text(key) else { return nil }
        if let number = Int(word), range.contains(number) { return number }
        refuse(key, "is a number from \(range.lowerBound) to \(range.upperBound), not \(word)")
        return nil
    }

    private mutating func list(_ key: String, outOf known: [String]) -> [String]? {
        guard let words = text(key)?.split(whereSeparator: { $0 == "," || $0.isWhitespace }).map(String.init) else {
            return nil
        }
        let others = words.filter { !known.contains($0) }
        if !others.isEmpty { warn(key, "names what is not served, and left out: \(others.joined(separator: ", "))") }
        return words.filter(known.contains)
    }

    private func note(_ key: String, _ text: String) -> ConfigurationNote {
        ConfigurationNote(file: entries[key]?.file ?? "", line: entries[key]?.line ?? 0, text: "\(key) \(text)")
    }

    private mutating func warn(_ key: String, _ text: String) { warnings.append(note(key, text)) }

    private mutating func refuse(_ key: String, _ text: String) { problems.append(note(key, text)) }
}
