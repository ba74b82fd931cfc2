internal import Cryptography

/// How the `digest` scheme turns a password into an identity.
struct DigestSettings: Equatable, Sendable {
    var isEnabled = true
    var algorithm = Digest.sha1
    /// Whether a client also gets its SHA-1 identity. Releases before 0.3 stored those whatever the configured algorithm.
    var acceptsSHA1 = true
    /// The identity that ACLs do not restrict, as `user:hash`.
    var superIdentity: String?

    /// The configured algorithm first.
    var algorithms: [Digest] { acceptsSHA1 && algorithm != .sha1 ? [algorithm, .sha1] : [algorithm] }
}
