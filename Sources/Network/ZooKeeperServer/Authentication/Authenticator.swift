internal import Cryptography

/// Turns an auth packet into the identities that it proves.
///
/// Schemes: `digest`, whose credentials are `user:password` and whose identity is `user:base64(sha1("user:password"))`
/// as in ZooKeeper's `DigestAuthenticationProvider` (a packet without a colon is its own user, as there), and `ip`,
/// which proves the address that the connection has anyway. SHA-1 is what the access lists of existing trees hold; it is
/// a name for a secret here, not a defence against whoever can read the lists.
struct Authenticator {
    /// `user:digest` of who may do everything.
    private let superDigest: [UInt8]?

    init(superDigest: String?) { self.superDigest = superDigest.map { Array($0.utf8) } }

    /// - Returns: false if the scheme is not known or the identity was not proven; the connection is then closed.
    func prove(scheme: [UInt8], credentials: [UInt8], to identities: inout ClientIdentities) -> Bool {
        switch scheme {
        case Authenticator.digest:
            let id = Authenticator.digestIdentity(of: credentials)
            // Hashed first, so that the time does not reveal the length either.
            if let superDigest, areEqualInConstantTime(Digest.sha256.hash(id), Digest.sha256.hash(superDigest)) {
                guard identities.add(ClientIdentities.Identity(scheme: Authenticator.superScheme, id: [])) else {
                    return false
                }
            }
            guard identities.add(ClientIdentities.Identity(scheme: scheme, id: id)) else { return false }
            // ZooKeeper hashes text. A password that is none has another identity there, and access lists that came from
            // there name that one.
            let text = Authenticator.digestIdentity(of: Array(String(decoding: credentials, as: UTF8.self).utf8))
            return text == id || identities.add(ClientIdentities.Identity(scheme: scheme, id: text))
        case Authenticator.address:
            return true
        case Array("x509".utf8):
            // Proven by the handshake, or not at all.
            return identities.proven.contains { $0.scheme == scheme }
        default:
            return false
        }
    }

    /// `user:base64(sha1(credentials))`.
    static func digestIdentity(of credentials: [UInt8]) -> [UInt8] {
        let colon = UInt8(ascii: ":")
        let user = credentials.prefix { $0 != colon }
        return Array(user) + [colon] + Base64.encode(Digest.sha1.hash(credentials))
    }

    private static let digest = Array("digest".utf8)
    private static let address = Array("ip".utf8)
    private static let superScheme = Array("super".utf8)
}
