internal import Cryptography

/// SASL authentication with DIGEST-MD5 (RFC 2831), without a security layer, as in ZooKeeper.
package struct DigestMD5: SASLExchange {
    private static let tokenByteCountMax = 4_096

    private let passwords: [String: String]
    private let realm: String
    private let service: String
    private let nonce: String
    private var hasChallenged = false

    package init(
        passwords: [String: String], realm: String = "zk-sasl-md5", service: String = "zookeeper",
        nonce: String = randomSecret()
    ) {
        self.passwords = passwords
        self.realm = realm
        self.service = service
        self.nonce = nonce
    }

    package mutating func step(_ token: [UInt8]) throws(LoginError) -> SASLStep {
        guard hasChallenged else {
            guard token.isEmpty else { throw LoginError("the client uses a SASL mechanism other than DIGEST-MD5") }
            hasChallenged = true
            return SASLStep(token: Array("realm=\"\(realm)\",nonce=\"\(nonce)\",charset=utf-8,algorithm=md5-sess".utf8))
        }
        let fields = try Self.fields(of: token, name: "the client's response")
        guard let name = fields["username"], let clientNonce = fields["cnonce"], let response = fields["response"],
            fields["nonce"] == nonce, fields["nc"] == "00000001", fields["qop", default: "auth"] == "auth",
            fields["realm"] == realm, fields["digest-uri"] == "\(service)/\(realm)"
        else { throw LoginError("the client's response does not match this server's challenge") }
        guard fields["authzid", default: name] == name else {
            throw LoginError("the authorization ID must be the user's own name", name: name)
        }
        // An unknown user takes the same work and gets the same reply as a wrong password, so that a client cannot find
        // out which users exist.
        let user = passwords.index(forKey: name).map { passwords[$0] }
        let parts = [name, realm, user?.value ?? nonce]
        // Try both encodings of the credentials: the RFC and Java clients hash text as ISO 8859-1 where possible, but
        // Python clients hash UTF-8.
        for secret in [parts.map(Self.latinIfPossible), parts.map { Array($0.utf8) }] {
            let proofs = Self.proofs(
                secret: secret, nonce: nonce, clientNonce: clientNonce, authorizationID: fields["authzid"],
                uri: "\(service)/\(realm)")
            let isRight = areEqualInConstantTime(Array(proofs.client.utf8), Array(response.utf8))
            if isRight, let user { return SASLStep(token: Array("rspauth=\(proofs.server)".utf8), name: user.key) }
        }
        throw LoginError(user == nil ? "no such user" : "wrong password", name: user?.key)
    }

    /// The values with which the client (`response`) and the server (`rspauth`) prove that they know the password.
    ///
    /// - Parameter secret: the encoded user name, realm and password.
    static func proofs(
        secret: [[UInt8]], nonce: String, clientNonce: String, authorizationID: String?, uri: String
    ) -> (client: String, server: String) {
        let tail = ":\(nonce):\(clientNonce)" + (authorizationID.map { ":\($0)" } ?? "")
        let key = hash(hash(secret.joined(separator: ":".utf8)) + tail.utf8).hexadecimal
        func proof(_ method: String) -> String {
            let request = hash("\(method):\(uri)".utf8).hexadecimal
            return hash("\(key):\(nonce):00000001:\(clientNonce):auth:\(request)".utf8).hexadecimal
        }
        return (proof("AUTHENTICATE"), proof(""))
    }

    private static func hash(_ bytes: some Sequence<UInt8>) -> [UInt8] { Digest.md5.hash(bytes) }

    static func latinIfPossible(_ text: String) -> [UInt8] {
        let bytes = text.unicodeScalars.compactMap { UInt8(exactly: $0.value) }
        return bytes.count == text.unicodeScalars.count ? bytes : Array(text.utf8)
    }

    /// Parses `key=value,key="value"`. A repeated key is an error.
    ///
    /// - Parameter name: how an error refers to the token.
    static func fields(of token: [UInt8], name: String) throws(LoginError) -> [String: String] {
        let malformed = LoginError("\(name) is malformed")
        guard token.count <= tokenByteCountMax, let text = String(validating: token, as: UTF8.self) else {
            throw malformed
        }
        var fields: [String: String] = [:]
        var (key, word, isQuoted): (String?, String, Bool) = (nil, "", false)
        var rest = (text + ",").unicodeScalars[...]
        while let scalar = rest.popFirst() {
            switch scalar {
            case "\"": isQuoted.toggle()
            case "\\" where isQuoted: word.unicodeScalars.append(rest.popFirst() ?? scalar)
            case _ where isQuoted: word.unicodeScalars.append(scalar)
            case "=" where key == nil: (key, word) = (word.lowercased(), "")
            case ",":
                if let key, fields.updateValue(word, forKey: key) != nil { throw malformed }
                (key, word) = (nil, "")
            default: if !scalar.properties.isWhitespace { word.unicodeScalars.append(scalar) }
            }
        }
        if isQuoted { throw malformed }
        return fields
    }
}
