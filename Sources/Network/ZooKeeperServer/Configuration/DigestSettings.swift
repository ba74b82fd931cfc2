package import Cryptography

/// How the `digest` scheme turns a password into an identity.
package struct DigestSettings: Equatable, Sendable {
    package var isEnabled = true
    package var algorithm = Digest.sha1
    /// Whether a client also gets the SHA-1 digest of its credentials as an identity. Stored ACLs can have
    /// such entries, whatever the configured algorithm.
    package var acceptsSHA1 = true
    /// The identity that ACLs do not restrict, as `user:hash`.
    package var superIdentity: String?

    /// The algorithms with which a client's credentials are hashed, the configured one first.
    package var algorithms: [Digest] { acceptsSHA1 && algorithm != .sha1 ? [algorithm, .sha1] : [algorithm] }

    /// The valid numbers of characters after the colon of a digest identity.
    package var hashLengths: [Int] { algorithms.map(Authenticator.hashLength) }
}
