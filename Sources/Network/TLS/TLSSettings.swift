/// Where the keys of one end lie, and what it asks of the other. Nothing is looked up.
package struct TLSSettings: Equatable, Sendable {
    /// A file of keys or certificates: PEM, PKCS#12 or JKS, told apart by what is in it.
    package struct Store: Equatable, Sendable, CustomStringConvertible, CustomReflectable {
        package var path: String
        package var password: String?
        /// A file with the password; it wins.
        package var passwordPath: String?

        package init(_ path: String, password: String? = nil, passwordPath: String? = nil) {
            self.path = path
            self.password = password
            self.passwordPath = passwordPath
        }

        /// Without the password: it must not get into messages.
        package var description: String { path }
        package var customMirror: Mirror { Mirror(self, children: []) }
    }

    /// Whether who connects must show a certificate. One that is shown must be good.
    package enum ClientCertificate: String, Sendable { case none, want, need }

    /// The own key and its certificates; a client may have none.
    package var keys: Store?
    /// Who may sign the other end's certificate.
    package var trust: Store?
    package var revocationPath: String?
    package var clientCertificate = ClientCertificate.need
    /// Whether the other end's certificate must be for its host.
    package var checksHost = true
    /// The cipher suites of TLS 1.2, out of `knownCiphers`; without any that version is off.
    package var ciphers = knownCiphers.filter { !$0.hasSuffix("CBC_SHA") }
    package var allowsVersion13 = true

    /// All of them keep what was recorded secret when a key is stolen later.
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

    /// Nil for a port that asks for no certificate, so that a store that it never consults cannot prevent its start.
    var usedTrust: Store? { clientCertificate == .none ? nil : trust }

    var paths: [String] {
        [keys?.path, keys?.passwordPath, usedTrust?.path, usedTrust?.passwordPath, revocationPath].compactMap { $0 }
    }
}

/// A file that cannot be used, or another end that is refused: which, and why.
package struct TLSError: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
