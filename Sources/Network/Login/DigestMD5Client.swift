internal import Cryptography

/// The client's side of DIGEST-MD5 (RFC 2831). It succeeds only if the server proves that it knows the password too.
package struct DigestMD5Client: SASLClient {
    private enum Awaited { case start, challenge, proof(String) }

    private let user: String
    private let password: String
    private let uri: String
    private let nonce: String
    private var awaited = Awaited.start

    package init(user: String, password: String, uri: String = "zookeeper/zk-sasl-md5", nonce: String = randomSecret())
    {
        self.user = user
        self.password = password
        self.uri = uri
        self.nonce = nonce
    }

    package mutating func respond(to challenge: [UInt8]) throws(LoginError) -> [UInt8]? {
        let fields = try DigestMD5.fields(of: challenge, name: "the server's challenge")
        switch awaited {
        case .start:
            awaited = .challenge
            return []
        case .challenge:
            guard let realm = fields["realm"], let serverNonce = fields["nonce"] else {
                throw LoginError("the server does not offer DIGEST-MD5; check its JAAS file")
            }
            let proofs = DigestMD5.proofs(
                secret: [user, realm, password].map(DigestMD5.latinIfPossible), nonce: serverNonce, clientNonce: nonce,
                authorizationID: nil, uri: uri)
            awaited = .proof(proofs.server)
            let response = """
                charset=utf-8,username=\(Self.quoted(user)),realm=\(Self.quoted(realm)),\
                nonce=\(Self.quoted(serverNonce)),nc=00000001,cnonce=\(Self.quoted(nonce)),\
                digest-uri=\(Self.quoted(uri)),response=\(proofs.client),qop=auth
                """
            return Array(response.utf8)
        case .proof(let expected):
            guard areEqualInConstantTime(Array(expected.utf8), Array(fields["rspauth", default: ""].utf8)) else {
                throw LoginError("the server did not confirm the password; compare it with the server's JAAS file")
            }
            return nil
        }
    }

    private static func quoted(_ text: String) -> String {
        "\"" + text.unicodeScalars.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : "\($0)" }.joined() + "\""
    }
}
