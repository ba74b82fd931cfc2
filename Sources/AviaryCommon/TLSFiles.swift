/// The files with which a program speaks TLS, as PEM, PKCS#12 or JKS. They are read again when they change.
///
/// ```swift
/// let files = TLSFiles(directory: "/etc/myapp/tls")
/// ```
public struct TLSFiles: Sendable, CustomReflectable {
    /// The own key and its certificate. A client needs none if its servers ask for none.
    public var keyStore: String?
    /// The certificates of those who may sign that of the other end.
    public var trustStore: String
    /// Of both stores, if they have one.
    public var password: String?
    /// Revocation lists, or revoked certificates.
    public var revoked: String?

    /// Files of any name.
    public init(keyStore: String? = nil, trustStore: String, password: String? = nil, revoked: String? = nil) {
        self.keyStore = keyStore
        self.trustStore = trustStore
        self.password = password
        self.revoked = revoked
    }

    /// A folder that `aviaryctl certificates` has made.
    public init(directory: String) {
        self.init(
            keyStore: directory + "/key.pem", trustStore: directory + "/ca.pem", revoked: directory + "/revoked.pem")
    }

    /// Without the password, which must not get into logs.
    public var customMirror: Mirror { Mirror(self, children: ["keyStore": keyStore as Any, "trustStore": trustStore]) }
}
