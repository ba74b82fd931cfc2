/// The key and certificate files for TLS, in PEM, PKCS#12 or JKS format. They are reloaded when they change.
///
/// ```swift
/// let files = TLSFiles(directory: "/etc/myapp/tls")
/// ```
public struct TLSFiles: Sendable, CustomReflectable {
    /// The path of this program's private key and certificate. A client needs one only if the servers require client
    /// certificates.
    public var keyStore: String?
    /// The path of the trusted CA certificates, which verify the other side's certificate.
    public var trustStore: String
    /// The password of both stores, if they have one.
    public var password: String?
    /// The path of a file with certificate revocation lists or revoked certificates.
    public var revoked: String?

    /// Creates the settings from individual file paths.
    public init(keyStore: String? = nil, trustStore: String, password: String? = nil, revoked: String? = nil) {
        self.keyStore = keyStore
        self.trustStore = trustStore
        self.password = password
        self.revoked = revoked
    }

    /// Creates the settings from a directory that `aviaryctl certificates` generated.
    public init(directory: String) {
        self.init(
            keyStore: directory + "/key.pem", trustStore: directory + "/ca.pem", revoked: directory + "/revoked.pem")
    }

    /// A mirror that omits the password, to keep it out of logs.
    public var customMirror: Mirror { Mirror(self, children: ["keyStore": keyStore as Any, "trustStore": trustStore]) }
}
