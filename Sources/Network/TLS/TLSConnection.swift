internal import COpenSSL
internal import CoreTypes
internal import NIOCore
internal import PosixIO

/// One end of a TLS connection, without I/O: it turns the peer's bytes into plaintext and back, and validates the peer's
/// certificate. It never calls its owner, so the owner's reactions cannot re-enter OpenSSL.
///
/// Threads: one at a time.
final class TLSConnection {
    enum Role {
        /// - Parameter fromServers: the peer must present a server's certificate.
        case accepting(fromServers: Bool)
        /// - Parameter host: the certificate must be for this host; nil if the caller checks its names.
        case dialling(host: String?)
    }

    private enum Credentials {
        /// `keys` are those that the handshake began with; `files` may have newer ones.
        case certificates(files: WatchedFiles<TLSKeys>, keys: TLSKeys, Role)
        case sharedKey([UInt8], isClient: Bool)
    }

    struct Failure: Error {
        var reason: String
        /// The subject of the certificate that was refused.
        var holder: String?
    }

    /// The result of processing bytes from the peer. The events happened in the order of the fields.
    struct Received {
        /// The handshake was completed and the peer is accepted.
        var isNewlyEstablished = false
        var plaintext = ByteBuffer()
        /// The peer sent close_notify.
        var isEnd = false
        var failure: Failure?
    }

    static let closedInHandshake = Failure(reason: "the peer closed the connection during the handshake")

    /// The peer's certificate, once the handshake is complete.
    private(set) var peer: X509Certificate?
    private let credentials: Credentials
    private var isEstablished = false
    private var refusal: Failure?
    private var output = ByteBuffer()
    /// The last buffers that were given away. They are used again if their receivers have released them.
    private var spare = (output: ByteBuffer(), plaintext: ByteBuffer())
    /// Nil if a record may hold several messages.
    private var boundaries: MessageBoundaries?
    /// Lazy because OpenSSL's callbacks need the address of `self`.
    private lazy var pointer = open()

    init(_ files: WatchedFiles<TLSKeys>, _ role: Role, separatesMessages: Bool = false) {
        boundaries = separatesMessages ? MessageBoundaries() : nil
        credentials = .certificates(files: files, keys: files.value, role)
        _ = pointer
    }

    /// Creates a connection that a pre-shared key of 32 bytes authenticates.
    init(sharedKey: [UInt8], isClient: Bool) {
        invariant(sharedKey.count == 32, "a shared key of \(sharedKey.count) bytes")
        credentials = .sharedKey(sharedKey, isClient: isClient)
        _ = pointer
    }

    deinit { aviary_connection_free(pointer) }

    /// Processes bytes from the peer. A call without bytes starts the handshake of the end that dials.
    func receive(_ bytes: ByteBuffer) -> Received {
        var received = Received()
        bytes.withUnsafeReadableBytes { input in
            aviary_connection_lend(pointer, input.baseAddress, input.count)
            defer { aviary_connection_lend(pointer, nil, 0) }
            do throws(Failure) {
                if !isEstablished {
                    isEstablished = try continueHandshake()
                    received.isNewlyEstablished = isEstablished
                }
                guard isEstablished else { return }
                received.isEnd = try decrypt(into: &received.plaintext, expecting: input.count)
            } catch {
                received.failure = error
            }
        }
        return received
    }

    /// Encrypts plaintext into the output. The handshake must be complete.
    func send(_ buffers: [ByteBuffer]) throws(Failure) {
        // A record holds 16 KiB and adds less than 128 bytes.
        let byteCount = buffers.reduce(0) { $0 + $1.readableBytes + $1.readableBytes / 128 + 128 }
        if output.readableBytes == 0 { output = Self.reuse(&spare.output, byteCount: byteCount) }
        output.reserveCapacity(minimumWritableBytes: byteCount)
        for buffer in buffers {
            guard buffer.withUnsafeReadableBytes(encrypt) else { throw failure }
        }
    }

    private func encrypt(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var rest = bytes
        while !rest.isEmpty {
            let count = boundaries?.advance(in: rest) ?? rest.count
            guard aviary_connection_write(pointer, rest.baseAddress, count, count < rest.count) == .done else {
                return false
            }
            rest = UnsafeRawBufferPointer(rebasing: rest[count...])
        }
        return true
    }

    /// Adds close_notify to the output. The handshake must be complete.
    func shutDown() { aviary_connection_shut_down(pointer) }

    /// Removes the bytes that must be written to the peer.
    func takeOutput() -> ByteBuffer {
        if isWorthKeeping(output) { spare.output = output }
        return exchange(&output, with: ByteBuffer())
    }

    /// Only the few links between servers keep their buffers.
    private func isWorthKeeping(_ buffer: ByteBuffer) -> Bool {
        guard case .sharedKey = credentials else { return false }
        return buffer.readableBytes > 0 && buffer.capacity <= 2 << 20
    }

    private static func reuse(_ spare: inout ByteBuffer, byteCount: Int) -> ByteBuffer {
        var buffer = exchange(&spare, with: ByteBuffer())
        buffer.clear(minimumCapacity: byteCount)
        return buffer
    }

    private func open() -> OpaquePointer {
        let calls = aviary_connection_calls(
            owner: Unmanaged.passUnretained(self).toOpaque(),
            send: { owner, bytes, count in
                Unmanaged<TLSConnection>.fromOpaque(owner).takeUnretainedValue()
                    .output.writeBytes(UnsafeRawBufferPointer(start: bytes, count: count))
            },
            verify: { owner, chain in Unmanaged<TLSConnection>.fromOpaque(owner).takeUnretainedValue().accepts(chain) })
        switch credentials {
        case .certificates(_, let keys, let role): return open(calls, keys, role)
        case .sharedKey(let key, let isClient):
            return aviary_connection_with_key(TLSContext.forSharedKeys.pointer, calls, key, isClient)
        }
    }

    private func open(_ calls: aviary_connection_calls, _ keys: TLSKeys, _ role: Role) -> OpaquePointer {
        let context = keys.contexts.current()
        defer { withExtendedLifetime(context) {} }
        switch role {
        case .accepting:
            let wish = keys.settings.clientCertificate
            return aviary_connection_accept(context.pointer, calls, wish != .none, wish == .need)
        case .dialling(let host):
            // SNI carries names only, never addresses.
            let name = host.flatMap { HostAddress($0) == nil ? $0 : nil }
            return aviary_connection_dial(context.pointer, calls, name ?? "")
        }
    }

    private func accepts(_ chain: OpaquePointer) -> Bool {
        guard case .certificates(let files, let keys, let role) = credentials else { return false }
        let leaf = X509Certificate(owning: aviary_chain_leaf(chain))
        var reason: String?
        switch role {
        case .accepting(let fromServers): reason = files.value.refusal(ofChain: chain, isOfServer: fromServers)
        case .dialling(let host):
            reason = files.value.refusal(ofChain: chain, isOfServer: true)
            if reason == nil, let host, keys.settings.checksHost, !keys.finds(host: host, in: leaf) {
                reason = "certificate is not for \(host)" + leaf.remedy(forHost: host)
            }
        }
        refusal = reason.map { Failure(reason: $0, holder: leaf.holder) }
        return reason == nil
    }

    /// - Returns: whether the handshake is complete.
    private func continueHandshake() throws(Failure) -> Bool {
        switch aviary_connection_handshake(pointer) {
        case .needs_input: return false
        case .closed: throw Self.closedInHandshake
        case .failed: throw refusal ?? failure
        case .done: break
        }
        peer = aviary_connection_peer(pointer).map { X509Certificate(owning: $0) }
        guard let peer, case .certificates(let files, let keys, _) = credentials else { return true }
        // Check expiry and revocation again at the end of the handshake. The certificate of a resumed session was
        // validated long ago, and that of a slow handshake some seconds ago, so it may have become invalid since.
        if peer.expirySeconds < WallClock.now.rawValue / 1_000 { throw Failure(reason: "certificate has expired") }
        if files.value !== keys, files.value.hasRevoked(peer) { throw Failure(reason: "certificate revoked") }
        return true
    }

    /// - Returns: whether the peer sent close_notify.
    private func decrypt(into plaintext: inout ByteBuffer, expecting byteCount: Int) throws(Failure) -> Bool {
        plaintext = Self.reuse(&spare.plaintext, byteCount: byteCount)
        defer { if isWorthKeeping(plaintext) { spare.plaintext = plaintext } }
        var step = aviary_step.done
        while step == .done {
            plaintext.writeWithUnsafeMutableBytes(minimumWritableBytes: 1) { space in
                var count = 0
                step = aviary_connection_read(pointer, space.baseAddress, space.count, &count)
                return count
            }
        }
        if step == .failed { throw failure }
        return step == .closed
    }

    /// OpenSSL's reason for the last failure, in an operator's words.
    private var failure: Failure {
        let text = String(cString: aviary_connection_failure(pointer))
        let reason =
            switch text {
            case "unsupported protocol", "version too low": "the peer offers no enabled TLS version"
            case "no shared cipher": "the peer offers no enabled cipher suite"
            case "peer did not return a certificate": "the peer presented no certificate, but one is required"
            case "wrong version number": "the peer does not speak TLS"
            default: text.firstRange(of: "alert ").map { "the peer sent an alert: \(text[$0.upperBound...])" } ?? text
            }
        return Failure(reason: reason)
    }
}
