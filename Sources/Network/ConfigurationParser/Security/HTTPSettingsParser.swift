internal import TLS
internal import ZooKeeperServer

/// Reads the keys of the admin port and the metrics ports. A port that asks for TLS never falls back to plain HTTP silently.
struct HTTPSettingsParser {
    static let keys: [ConfigurationKey] = [
        .honored(
            "admin.enableServer admin.serverPort", atEnd: .values { $0.administration = Self(values: $1).adminPort() }),
        .honored(
            "admin.serverAddress", atEnd: .consulted,
            note: "The default is 127.0.0.1. The container also answers health probes on all addresses."),
        .honored(
            "admin.forceHttps admin.portUnification", atEnd: .consulted,
            note: "Uses the `ssl.quorum.*` key store and protocols, as in ZooKeeper, or `aviary.tlsDirectory`."),
        .honored(
            "admin.needClientAuth", atEnd: .consulted,
            note: "Requires `admin.forceHttps` or `admin.portUnification`. The certificate gives no ACL identity."),
        .honored(
            "metricsProvider.className", atEnd: .values { $0.metrics = Self(values: $1).metricsPorts() },
            note: "Only `PrometheusMetricsProvider` opens a metrics port."),
        .honored("metricsProvider.httpHost", atEnd: .consulted, note: "The default is the address of the client port."),
        .honored(
            "metricsProvider.httpPort metricsProvider.httpsPort", atEnd: .consulted,
            note: "With `httpsPort`, plain HTTP is served only if `httpPort` is set too."),
        .honored(
            "metricsProvider.ssl.keyStore.location metricsProvider.ssl.keyStore.password "
                + "metricsProvider.ssl.keyStore.type metricsProvider.ssl.trustStore.location "
                + "metricsProvider.ssl.trustStore.password metricsProvider.ssl.trustStore.type "
                + "metricsProvider.ssl.need.client.auth metricsProvider.ssl.want.client.auth "
                + "metricsProvider.ssl.enabledProtocols metricsProvider.ssl.ciphersuites",
            atEnd: .consulted, note: "Requires `metricsProvider.httpsPort`."),
        .own(
            "metricsProvider.ssl.crl.location metricsProvider.ssl.keyStore.passwordPath "
                + "metricsProvider.ssl.trustStore.passwordPath", atEnd: .consulted),
    ]

    let values: SettingValues

    /// As in ZooKeeper the admin port is on by default, but here it listens on loopback.
    private func adminPort() -> HTTPEndpoint? {
        let isEnabled = values.flag("admin.enableServer", default: true)
        let address = values.text("admin.serverAddress").map(hostWithoutBrackets)
        let port = values.number("admin.serverPort", 0...65_535) ?? 8_080
        guard isEnabled || values.forcesAdminPort else { return nil }
        var place = HTTPEndpoint(address: (isEnabled ? address : nil) ?? "127.0.0.1", port: port)
        place.tls = adminTLS()
        place.allowsPlain = place.tls != nil && !values.flag("admin.forceHttps")
        return place
    }

    private func adminTLS() -> TLSSettings? {
        let (forcesHTTPS, isUnified) = (values.flag("admin.forceHttps"), values.flag("admin.portUnification"))
        let needsCertificate = values.flag("admin.needClientAuth")
        guard forcesHTTPS || isUnified else {
            if needsCertificate {
                values.refuse("admin.needClientAuth", "cannot be enforced over plain HTTP: add admin.forceHttps=true")
            }
            return nil
        }
        guard var tls = TLSKeyFamily("ssl.quorum.", values).settings() else {
            let text = "needs a key store: set ssl.quorum.keyStore.location or aviary.tlsDirectory"
            if forcesHTTPS || needsCertificate {
                values.refuse(forcesHTTPS ? "admin.forceHttps" : "admin.needClientAuth", text)
            } else {
                values.warn("admin.portUnification", "serves only plain HTTP, because HTTPS \(text)")
            }
            return nil
        }
        tls.clientCertificate = needsCertificate ? .need : .none
        if needsCertificate, tls.trust == nil {
            values.refuse("admin.needClientAuth", "needs a trust store: set ssl.quorum.trustStore.location")
        }
        if needsCertificate, !forcesHTTPS {
            values.warn(
                "admin.needClientAuth",
                "does not apply to the plain HTTP that admin.portUnification accepts: set admin.forceHttps=true")
        }
        return tls
    }

    /// The ports that serve metrics: none, one or two. If the HTTP and HTTPS port numbers are equal, one port serves
    /// both protocols.
    private func metricsPorts() -> [HTTPEndpoint] {
        let address = values.text("metricsProvider.httpHost").map(hostWithoutBrackets)
        let className = values.text("metricsProvider.className")
        let isEnabled = className?.contains("Prometheus") == true
        if className != nil, !isEnabled {
            values.warn(
                "metricsProvider.className",
                "is ignored: metrics are available only in the Prometheus format and through mntr")
        }
        // -1 disables a port.
        let securePort = isEnabled ? values.number("metricsProvider.httpsPort", -1...65_535) ?? -1 : -1
        let plainPort = values.number("metricsProvider.httpPort", (securePort < 0 ? 0 : -1)...65_535)
        guard isEnabled else { return [] }
        guard securePort >= 0 else {
            if values.text("metricsProvider.ssl.keyStore.location") != nil {
                values.refuse(
                    "metricsProvider.ssl.keyStore.location",
                    "is unused, so metrics would be served over plain HTTP: set metricsProvider.httpsPort")
            }
            return [HTTPEndpoint(address: address, port: plainPort ?? 7_000)]
        }
        var secure = HTTPEndpoint(address: address, port: securePort)
        secure.tls = metricsTLS()
        secure.allowsPlain = plainPort == securePort
        guard let plainPort, plainPort >= 0, !secure.allowsPlain else { return [secure] }
        return [secure, HTTPEndpoint(address: address, port: plainPort)]
    }

    private func metricsTLS() -> TLSSettings? {
        let prefix = "metricsProvider.ssl."
        guard var tls = TLSKeyFamily(prefix, values).settings() else {
            values.refuse(
                "metricsProvider.httpsPort", "needs a key store: set \(prefix)keyStore.location or aviary.tlsDirectory")
            return nil
        }
        let needsCertificate = values.flag(prefix + "need.client.auth", default: true)
        let wantsCertificate = values.flag(prefix + "want.client.auth", default: true) && tls.trust != nil
        tls.clientCertificate = needsCertificate ? .need : wantsCertificate ? .want : .none
        if needsCertificate, tls.trust == nil {
            values.refuse(
                "metricsProvider.httpsPort",
                "requires client certificates: set \(prefix)trustStore.location, or \(prefix)need.client.auth=false")
        }
        return tls
    }
}
