/// The paths of one endpoint's key files, and its requirements for the peer. No file is read here.
package struct TLSSettings: Equatable, Sendable {
    /// A key store or trust store. Its format, PEM, PKCS#12 or JKS, is detected from its contents.
    package struct Store: Equatable, Sendable, CustomStringConvertible, CustomReflectable {
        package var path: String
        package var password: String?
        /// A file that contains the password. It overrides `password`.
        package var passwordPath: String?

        package init(_ path: String, password: String? = nil, passwordPath: String? = nil) {
            self.path = path
            self.password = password
            self.passwordPath = passwordPath
        }

        /// Omits the password, which must not appear in messages.
        package var description: String { path }
        package var customMirror: Mirror { Mirror(self, children: []) }
    }

    /// Whether a client must present a certificate. A presented certificate must always be valid.
    package enum ClientCertificate: String, Sendable { case none, want, need }

    /// This endpoint's key and certificate chain; optional for a client.
    package var keys: Store?
    /// The CAs that may sign the peer's certificate.
    package var trust: Store?
    package var revocationPath: String?
    package var clientCertificate = ClientCertificate.need
    /// Whether the peer's certificate must match its host.
    package var checksHost = true
    /// The enabled TLS 1.2 cipher suites, a subset of `knownCiphers`. If it is empty, TLS 1.2 is disabled.
    package var ciphers = knownCiphers.filter { !$0.hasSuffix("CBC_SHA") }
    package var allowsVersion13 = true

    /// The supported TLS 1.2 cipher suites. All have forward secrecy.
    package static let knownCiphers = [
        "AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256", "AES_128_CBC_SHA", "AES_256_CBC_SHA",
    ].flatMap { ["TLS_ECDHE_ECDSA_WITH_\($0)", "TLS_ECDHE_RSA_WITH_\($0)"] }

    package init(keys: Store? = nil, trust: Store? = nil, revocationPath: String? = nil) {
        self.keys = keys
        self.trust = trust
        self.revocationPath = revocationPath
    }

    /// Two stores with one password.
    package init(keyStore: String?, trustStore: String, password: String?, revoked: String?) {
        self.init(
            keys: keyStore.map { Store($0, password: password) }, trust: Store(trustStore, password: password),
            revocationPath: revoked)
    }

    /// The trust store to load. It is nil for a port that asks for no client certificate, so that an invalid trust
    /// store that would never be consulted cannot prevent the server from starting.
    var usedTrust: Store? { clientCertificate == .none ? nil : trust }

    var paths: [String] {
        [keys?.path, keys?.passwordPath, usedTrust?.path, usedTrust?.passwordPath, revocationPath].compactMap { $0 }
    }
}

/// An unusable key file, or a refused peer, with the cause.
package struct TLSError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
