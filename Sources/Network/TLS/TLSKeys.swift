internal import COpenSSL
internal import CoreTypes
package import Logging
package import NIOCore
internal import PosixIO
internal import TypedText

/// One endpoint's key, trust store and revocations, as loaded from its files at one point in time.
///
/// The session ticket key belongs to this value. After any file changes, no session resumes, so every peer is validated
/// again.
package final class TLSKeys: Sendable {
    package let settings: TLSSettings
    let contexts: TLSContexts
    private let own: X509Certificate?
    private let trust = Trust()
    private let authorityExpirySeconds: Int64?

    /// Reads the files.
    ///
    /// - Throws: `TLSError`.
    package static func load(_ settings: TLSSettings) throws -> WatchedFiles<TLSKeys> {
        try WatchedFiles(settings.paths) { try TLSKeys(settings, $0) }
    }

    private init(_ settings: TLSSettings, _ files: [String: [UInt8]]) throws {
        func read(_ store: TLSSettings.Store, wantsKey: Bool) throws -> KeyStore {
            var password = store.password
            if let path = store.passwordPath, let line = files[path]?.prefix(while: { $0 != 0x0A && $0 != 0x0D }) {
                do { password = try String(typed: Array(line)) } catch { throw TLSError("\(path): \(error)") }
            }
            do throws(TLSError) {
                return try KeyStore(files[store.path] ?? [], password: password, wantsKey: wantsKey)
            } catch {
                throw TLSError("\(store.path): \(error)")
            }
        }
        self.settings = settings
        let trusted = try settings.usedTrust.map { try read($0, wantsKey: false).certificates } ?? []
        if let store = settings.usedTrust { try trust.add(trusted, of: store.path) }
        if let path = settings.revocationPath { try trust.revoke(files[path] ?? [], of: path) }
        let keys = try settings.keys.map { try read($0, wantsKey: true) }
        for case let certificate? in (keys?.certificates ?? []).map({ X509Certificate(der: $0) }) {
            var bits = Int32.max
            if aviary_certificate_has_small_key(certificate.pointer, &bits) {
                throw TLSError(
                    "\(settings.keys?.path ?? ""): the key of \(certificate.holder) is too small; reissue it with 2048-bit "
                        + "RSA or with P-256")
            }
            SystemPolicy.shared.note(certificate, securityBits: bits)
        }
        contexts = try TLSContexts(settings, keys)
        withExtendedLifetime(contexts.current()) { SystemPolicy.shared.note(context: $0.pointer) }
        own = keys?.certificates.first.flatMap { X509Certificate(der: $0) }
        let authorities = (trusted + (keys?.certificates.dropFirst() ?? [])).compactMap { X509Certificate(der: $0) }
        authorityExpirySeconds =
            Dictionary(authorities.map { ($0.subjectAndKey, $0.expirySeconds) }, uniquingKeysWith: max).values.min()
    }

    /// Seconds until the first CA in the trust store or in this endpoint's chain expires. For a renewed CA, only the
    /// latest copy counts.
    package var authoritySecondsLeft: Int64? { authorityExpirySeconds.map { $0 - WallClock.now.rawValue / 1_000 } }

    /// Seconds until this endpoint's certificate expires.
    package var secondsLeft: Int64? { own.map { $0.expirySeconds - WallClock.now.rawValue / 1_000 } }

    /// Why a peer's `aviary_chain` is refused; nil if it is valid.
    func refusal(ofChain chain: OpaquePointer, isOfServer: Bool) -> String? {
        var bits = Int32.max
        if let reason = aviary_trust_refusal(trust.pointer, chain, isOfServer, &bits) { return String(cString: reason) }
        SystemPolicy.shared.note(X509Certificate(owning: aviary_chain_leaf(chain)), securityBits: bits)
        return nil
    }

    package func hasRevoked(_ certificate: X509Certificate) -> Bool {
        aviary_trust_has_revoked(trust.pointer, certificate.pointer)
    }

    /// Whether a certificate is valid for a host name or an address. No DNS lookup is made, so name servers cannot
    /// influence the result.
    package func finds(host: String, in certificate: X509Certificate) -> Bool {
        let name = host.hasSuffix(".") ? String(host.dropLast()) : host
        return aviary_trust_finds_host(trust.pointer, certificate.pointer, name)
    }
}

extension WatchedFiles<TLSKeys> {
    /// Checks the files for changes every second. In a certificate's last two weeks, logs a warning every hour. Call it
    /// on the event loop.
    ///
    /// - Parameter onChange: called on the event loop with the new keys.
    package func watch(on eventLoop: any EventLoop, logger: Logger, onChange: @escaping (TLSKeys) -> Void)
        -> RepeatedTask
    {
        let state = NIOLoopBoundBox((keys: value, seconds: 0, onChange: onChange), eventLoop: eventLoop)
        return eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { [self] _ in
            let keys = value
            if keys !== state.value.keys {
                (state.value.keys, state.value.seconds) = (keys, 0)
                state.value.onChange(keys)
            }
            if state.value.seconds % 3_600 == 0, let left = keys.secondsLeft, left < 14 * 86_400 {
                let when = left < 0 ? "has expired" : "expires in \(left / 3_600) hours"
                logger.warning("the certificate in \(keys.settings.keys?.path ?? "") \(when): replace the file")
            }
            state.value.seconds += 1
            scheduleReload(logger: logger)
        }
    }
}

// Sendable because one thread fills it before it is shared, and OpenSSL guards its later caching with a lock.
private final class Trust: @unchecked Sendable {
    let pointer = aviary_trust_new()

    deinit { aviary_trust_free(pointer) }

    func add(_ certificates: [[UInt8]], of path: String) throws(TLSError) {
        guard certificates.allSatisfy({ aviary_trust_add(pointer, $0, $0.count) }) else {
            throw TLSError("\(path): one of its certificates cannot be read")
        }
    }

    /// Loads revocations. An empty file revokes nothing; a malformed file is an error and must not be treated as empty.
    func revoke(_ bytes: [UInt8], of path: String) throws(TLSError) {
        if bytes.allSatisfy({ $0 == 0x0A || $0 == 0x0D }) { return }
        do throws(TLSError) {
            let items =
                PEMBlock.isPEM(bytes)
                ? try PEMBlock.all(inPEM: bytes).filter { !$0.label.hasSuffix(PEMBlock.key) }.map(\.bytes)
                : try PEMBlock.items(inDER: bytes)
            guard !items.isEmpty, items.allSatisfy({ aviary_trust_revoke(pointer, $0, $0.count) }) else {
                throw TLSError("it has other contents")
            }
        } catch {
            throw TLSError(
                """
                \(path): invalid revocation file; it must contain revocation lists or certificates, as PEM or DER, \
                or be empty: \(error)
                """)
        }
    }
}
