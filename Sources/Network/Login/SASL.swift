/// The server's side of one SASL authentication. It must not be used after it has failed or returned a name.
package protocol SASLExchange: Sendable {
    /// Processes the client's next token. It may block on reading files.
    mutating func step(_ token: [UInt8]) throws(LoginError) -> SASLStep
}

/// The client's side of one SASL authentication. It must not be used after it has failed or returned nil.
package protocol SASLClient: Sendable {
    /// Processes the server's next token, which is empty in the first call. It may block on files and on the KDC.
    ///
    /// - Returns: the token for the server, or nil if the authentication has succeeded.
    mutating func respond(to challenge: [UInt8]) throws(LoginError) -> [UInt8]?
}

package struct SASLStep: Equatable, Sendable {
    /// The token for the client. ZooKeeper's clients distinguish nil from an empty token.
    package var token: [UInt8]?
    /// The client's name, once it is authenticated.
    package var name: String?
}

/// A failed authentication, or an unusable credentials file. It never contains a password.
package struct LoginError: Error, Equatable, CustomStringConvertible {
    package let description: String
    /// The name that the client claimed.
    package let name: String?

    package init(_ description: String, name: String? = nil) {
        self.description = description
        self.name = name
    }
}

extension Sequence<UInt8> {
    /// Two lower-case digits for each byte.
    var hexadecimal: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
}

/// 128 cryptographically random bits, in hexadecimal.
package func randomSecret() -> String {
    var random = SystemRandomNumberGenerator()
    return (0..<16).map { _ in UInt8.random(in: 0...255, using: &random) }.hexadecimal
}
