import Cryptography

/// Proves that the sender knows the secret and saw exactly these two greetings on this connection. It is an
/// HMAC-SHA256, keyed with the secret, over the label of the sender's side and both greetings, the dialler's first.
///
/// Without a secret the key is empty, and the proof shows only that both sides saw the same greetings.
///
/// ```
/// 0   1
/// +---+---------------
/// | 2 | HMAC, 32 bytes
/// +---+---------------
/// ```
enum Proof {
    static let kind: UInt8 = 2
    static let byteCount = 33

    enum Side {
        case dialler
        case acceptor

        /// The text that starts this side's HMAC input. Neither side's label is a prefix of the other's, so one side's
        /// HMAC is never valid for the other side.
        var label: [UInt8] {
            switch self {
            case .dialler: Array("aviary peers 1, dialler\n".utf8)
            case .acceptor: Array("aviary peers 1, acceptor\n".utf8)
            }
        }

        var opposite: Side { self == .dialler ? .acceptor : .dialler }
    }

    static func code(of side: Side, greetings: [UInt8], secret: [UInt8]?) -> [UInt8] {
        authenticationCode(for: side.label + greetings, key: secret ?? [])
    }

    /// The pre-shared key of TLS on the connection with these greetings. Its label differs from those of the proofs.
    static func sharedKey(greetings: [UInt8], secret: [UInt8]) -> [UInt8] {
        authenticationCode(for: Array("aviary peers 3, key\n".utf8) + greetings, key: secret)
    }

    /// Verifies a proof in constant time.
    static func isValid(_ code: [UInt8], of side: Side, greetings: [UInt8], secret: [UInt8]?) -> Bool {
        areEqualInConstantTime(code, Self.code(of: side, greetings: greetings, secret: secret))
    }
}
