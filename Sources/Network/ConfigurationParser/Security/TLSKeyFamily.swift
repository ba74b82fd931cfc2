internal import TLS
internal import ZooKeeperServer

/// The configuration keys with one prefix, such as `ssl.quorum.`, that specify a port's key store, trust store and TLS
/// protocols.
struct TLSKeyFamily {
    static let keys: [ConfigurationKey] = [
        .own("aviary.tlsDirectory ssl.crl.location ssl.quorum.crl.location", atEnd: .consulted),
        .honored(
            "ssl.keyStore.location ssl.quorum.keyStore.location ssl.keyStore.password "
                + "ssl.quorum.keyStore.password ssl.keyStore.passwordPath ssl.quorum.keyStore.passwordPath",
            atEnd: .consulted, note: "PEM, PKCS#12 or JKS; not BCFKS."),
        .honored(
            "ssl.trustStore.location ssl.quorum.trustStore.location ssl.trustStore.password "
                + "ssl.quorum.trustStore.password ssl.trustStore.passwordPath ssl.quorum.trustStore.passwordPath",
            atEnd: .consulted, note: "In PKCS#12 and JKS, only trusted-certificate entries are trusted."),
        .honored(
            "ssl.keyStore.type ssl.quorum.keyStore.type ssl.trustStore.type ssl.quorum.trustStore.type",
            atEnd: .consulted, note: "The format is detected from the file's content."),
        .honored(
            "ssl.protocol ssl.quorum.protocol ssl.enabledProtocols ssl.quorum.enabledProtocols "
                + "ssl.ciphersuites ssl.quorum.ciphersuites",
            atEnd: .consulted, note: "Only TLS 1.2 with ECDHE and TLS 1.3 are available."),
        .honored("ssl.hostnameVerification ssl.quorum.hostnameVerification", atEnd: .consulted),
        .honored(
            "ssl.crl ssl.quorum.crl", atEnd: .consulted,
            note: "Revocation lists are never downloaded, so `true` requires `ssl.crl.location` or "
                + "`ssl.quorum.crl.location`."),
    ]

    private let prefix: String
    private let values: SettingValues

    init(_ prefix: String, _ values: SettingValues) {
        self.prefix = prefix
        self.values = values
    }

    /// Nil if no key store is configured.
    func settings() -> TLSSettings? {
        let folder = values.text("aviary.tlsDirectory")
        guard let keys = store(prefix + "keyStore.", otherwise: folder.map { $0 + "/key.pem" }) else { return nil }
        var tls = TLSSettings(
            keys: keys, trust: store(prefix + "trustStore.", otherwise: folder.map { $0 + "/ca.pem" }),
            revocationPath: values.text(prefix + "crl.location") ?? folder.map { $0 + "/revoked.pem" })
        tls.checksHost = values.text(prefix + "hostnameVerification")?.lowercased() != "false"
        if values.flag(prefix + "crl"), tls.revocationPath == nil {
            values.refuse(
                prefix + "crl",
                """
                is true, but revocation lists are never downloaded: set \(prefix)crl.location to a file that \
                contains them
                """)
        }
        parseProtocols(&tls)
        return tls
    }

    private func store(_ prefix: String, otherwise: String?) -> TLSSettings.Store? {
        // The store's type is detected from the file's contents. The `type` key is read only to avoid a warning that it
        // is unused.
        _ = values.text(prefix + "type")
        guard let path = values.text(prefix + "location") ?? otherwise else { return nil }
        return TLSSettings.Store(
            path, password: values.text(prefix + "password"), passwordPath: values.text(prefix + "passwordPath"))
    }

    private func parseProtocols(_ tls: inout TLSSettings) {
        let (suitesKey, versionsKey) = (prefix + "ciphersuites", prefix + "enabledProtocols")
        let suitesOf13 = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"]
        let suites = values.list(suitesKey, outOf: TLSSettings.knownCiphers + suitesOf13)
        if let suites {
            tls.ciphers = suites.filter(TLSSettings.knownCiphers.contains)
            tls.allowsVersion13 = suites.contains(where: suitesOf13.contains)
        }
        let both = ["TLSv1.2", "TLSv1.3"]
        let usual = values.text(prefix + "protocol") == "TLSv1.3" ? ["TLSv1.3"] : both
        let versions = values.list(versionsKey, outOf: both) ?? usual
        if !versions.contains("TLSv1.2") { tls.ciphers = [] }
        if !versions.contains("TLSv1.3") { tls.allowsVersion13 = false }
        if tls.ciphers.isEmpty, !tls.allowsVersion13 {
            values.refuse(
                suites == nil || versions.isEmpty ? versionsKey : suitesKey,
                "disables both TLSv1.2 and TLSv1.3: remove the line")
        }
    }
}
