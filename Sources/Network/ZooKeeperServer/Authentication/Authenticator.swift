internal import Cryptography
import FoundationEssentials
internal import Gateway

/// Turns an auth packet into the identities that it proves.
///
/// The credentials of the `digest` scheme are `user:password`, and the identity is
/// `user:base64(hash("user:password"))`, as in ZooKeeper's `DigestAuthenticationProvider`. As in ZooKeeper, credentials
/// without a colon are used whole as the user name. The hash only identifies the password; it does not protect the
/// password from a client that can read the ACLs. The `ip` scheme always succeeds, because every connection already has
/// its address as an identity.
struct Authenticator {
    private let settings: DigestSettings

    init(_ settings: DigestSettings) { self.settings = settings }

    /// - Returns: false if the scheme is not known or the identity was not proven; the connection is then closed.
    func prove(scheme: [UInt8], credentials: [UInt8], to identities: inout ClientIdentities) -> Bool {
        switch scheme {
        case Authenticator.digest: return settings.isEnabled && proveDigest(credentials, to: &identities)
        case Authenticator.address:
            return true
        case Array("x509".utf8):
            // Only the TLS handshake can prove this identity.
            return identities.proven.contains { $0.scheme == scheme }
        default:
            return false
        }
    }

    private func proveDigest(_ credentials: [UInt8], to identities: inout ClientIdentities) -> Bool {
        // ZooKeeper decodes the credentials as UTF-8 before it hashes them, which replaces invalid bytes. ACLs imported
        // from ZooKeeper therefore hold a different digest for a password that is not valid UTF-8, so the client gets
        // the identities of both forms.
        let text = Array(String(decoding: credentials, as: UTF8.self).utf8)
        for algorithm in settings.algorithms {
            for form in text == credentials ? [credentials] : [credentials, text] {
                let id = Self.digestIdentity(of: form, algorithm: algorithm)
                if form == credentials, isSuper(id), !identities.add(.init("super", "")) { return false }
                let isAlias = algorithm != settings.algorithm
                guard identities.add(.init(scheme: Self.digest, id: id), isAlias: isAlias) else { return false }
            }
        }
        return true
    }

    private func isSuper(_ id: [UInt8]) -> Bool {
        // Compare hashes of the two identities, so that the timing reveals neither the contents nor the length of the
        // superuser's identity.
        settings.superIdentity.map { areEqualInConstantTime(Digest.sha256.hash(id), Digest.sha256.hash($0.utf8)) }
            == true
    }

    /// `user:base64(hash(credentials))`.
    static func digestIdentity(of credentials: [UInt8], algorithm: Digest) -> [UInt8] {
        let colon = UInt8(ascii: ":")
        let user = credentials.prefix { $0 != colon }
        return Array(user) + [colon] + Data(algorithm.hash(credentials)).base64EncodedData()
    }

    /// Whether any algorithm derives `id` from these credentials. Another server may have used a different algorithm.
    static func isDigestIdentity(_ id: [UInt8], of credentials: [UInt8]) -> Bool {
        let hashLength = id.reversed().prefix { $0 != UInt8(ascii: ":") }.count
        return algorithmsByHashLength[hashLength, default: []].contains {
            digestIdentity(of: credentials, algorithm: $0) == id
        }
    }

    /// The number of characters after the colon of a digest identity.
    static func hashLength(of algorithm: Digest) -> Int { Data(algorithm.hash([])).base64EncodedData().count }

    private static let algorithmsByHashLength = Dictionary(grouping: Digest.allCases, by: hashLength)
    private static let digest = Array("digest".utf8)
    private static let address = Array("ip".utf8)
}
