internal import COpenSSL
internal import PosixIO
internal import Synchronization

/// The protocol versions, algorithms, own key and session ticket key that many connections share.
// Sendable because it is immutable after `init`, and OpenSSL has a lock for what connections share.
final class TLSContext: @unchecked Sendable {
    let pointer: OpaquePointer

    /// The context of all connections that use a pre-shared key.
    static let forSharedKeys = TLSContext()

    private init() { pointer = aviary_context_new_for_shared_keys() }

    fileprivate init(_ settings: TLSSettings, _ keys: KeyStore?) throws(TLSError) {
        guard let made = aviary_context_new(settings.ciphers.joined(separator: ":"), settings.allowsVersion13) else {
            throw TLSError("the system's OpenSSL supports none of the enabled cipher suites: check openssl.cnf")
        }
        pointer = made
        guard let keys, let key = keys.key, let path = settings.keys?.path else { return }
        guard aviary_key_can_sign_handshakes(key, key.count) else {
            throw TLSError("\(path): unsupported private key; use RSA, Ed25519, or EC on P-256, P-384 or P-521")
        }
        guard keys.certificates.allSatisfy({ aviary_context_add_certificate(made, $0, $0.count) }),
            aviary_context_set_key(made, key, key.count)
        else { throw TLSError("\(path): the first certificate does not match the private key") }
    }

    deinit { aviary_context_free(pointer) }
}

/// Provides the TLS context for new connections, and replaces it once a day. OpenSSL never rotates a context's session
/// ticket key, and an attacker who obtains that key can decrypt recorded TLS 1.2 sessions that used it.
final class TLSContexts: Sendable {
    static let lifetimeNanoseconds: UInt64 = 86_400 * 1_000_000_000

    private let settings: TLSSettings
    private let keys: KeyStore?
    private let newest: Mutex<(context: TLSContext, madeAt: UInt64)>

    init(_ settings: TLSSettings, _ keys: KeyStore?) throws(TLSError) {
        self.settings = settings
        self.keys = keys
        newest = Mutex((try TLSContext(settings, keys), MonotonicClock.nanoseconds))
    }

    /// The context for a new connection.
    func current(at now: UInt64 = MonotonicClock.nanoseconds) -> TLSContext {
        newest.withLock { newest in
            if now > newest.madeAt + Self.lifetimeNanoseconds, let made = try? TLSContext(settings, keys) {
                newest = (made, now)
            }
            return newest.context
        }
    }
}
