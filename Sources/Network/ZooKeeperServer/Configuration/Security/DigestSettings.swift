internal import Cryptography

/// How the `digest` scheme turns a password into an identity.
struct DigestSettings: Equatable, Sendable {
    var isEnabled = true
    var algorithm = Digest.sha1
    /// Whether a client also gets the SHA-1 digest of its credentials as an identity. Releases before 0.3 stored SHA-1
    /// digests in ACLs regardless of the configured algorithm.
    var acceptsSHA1 = true
    /// The identity that ACLs do not restrict, as `user:hash`.
    var superIdentity: String?

    /// The algorithms with which a client's credentials are hashed, the configured one first.
    var algorithms: [Digest] { acceptsSHA1 && algorithm != .sha1 ? [algorithm, .sha1] : [algorithm] }
}
