/// The server's side of one login by SASL. After a failure, or a name, it is not used again.
package protocol SASLExchange: Sendable {
    /// Takes the client's next token. May read files.
    mutating func step(_ token: [UInt8]) throws(LoginError) -> SASLStep
}

package struct SASLStep: Equatable, Sendable {
    /// For the client; ZooKeeper's clients tell none from an empty one.
    package var token: [UInt8]?
    /// Who the client is, once that is proven.
    package var name: String?
}

/// A login that failed, or a file that cannot be used. It never holds a password.
package struct LoginError: Error, Equatable, CustomStringConvertible {
    package let description: String
    /// Who the client said it was.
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

/// 128 bits that nobody can guess, as text.
package func randomSecret() -> String {
    var random = SystemRandomNumberGenerator()
    return (0..<16).map { _ in UInt8.random(in: 0...255, using: &random) }.hexadecimal
}
