internal import CoreTypes
package import NIOCore
internal import NIOSSL
internal import NIOTLS
internal import PosixIO

/// What the handler behind those of TLS is told. It is given no bytes before `plain` or `established`, and none after `refused`.
package enum TLSEvent: Sendable {
    /// The other end does not speak TLS, and need not.
    case plain
    /// A handshake is about to be answered; to close the channel now saves its work.
    case beginning
    case established(ShownCertificate?)
    /// The channel closes.
    case refused(reason: String, holder: String?)
}

extension ChannelPipeline.SynchronousOperations {
    /// Answers TLS on a channel that was accepted.
    ///
    /// - Parameters:
    ///   - fromServers: who connects shows a server's certificate, too.
    ///   - heard: if events are judged on another loop, completes once `beginning` was; the handshake waits for that.
    package func acceptTLS(
        _ keys: WatchedFiles<TLSKeys>, allowsPlain: Bool, fromServers: Bool = false,
        heard: (() -> EventLoopFuture<Void>)? = nil
    ) throws {
        try addHandler(FirstByte(keys, allowsPlain: allowsPlain, fromServers: fromServers, heard: heard))
    }

    /// Speaks TLS on a channel that is being connected.
    ///
    /// - Parameter host: whom the certificate must be for; nil if the caller judges its names.
    package func dialTLS(_ keys: WatchedFiles<TLSKeys>, host: String?) throws {
        let judge = HandshakeJudge(keys, isOfServer: true, host: host)
        // Only a name may be sent, for a proxy on the way.
        let name = host.flatMap { HostAddress($0) == nil ? $0 : nil }
        try addHandler(
            NIOSSLClientHandler(
                context: judge.keys.dialling, serverHostname: name, customVerificationCallback: judge.verify))
        try addHandler(judge)
    }
}

/// Tells TLS from the rest by the first byte, and leaves. Who says nothing costs none of the memory of a handshake.
private final class FirstByte: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private static let handshakeRecord: UInt8 = 0x16

    private let keys: WatchedFiles<TLSKeys>
    private let allowsPlain: Bool
    private let fromServers: Bool
    private let heard: (() -> EventLoopFuture<Void>)?
    /// What came while that is waited for.
    private var held: ByteBuffer?

    init(_ keys: WatchedFiles<TLSKeys>, allowsPlain: Bool, fromServers: Bool, heard: (() -> EventLoopFuture<Void>)?) {
        self.heard = heard
        self.keys = keys
        self.allowsPlain = allowsPlain
        self.fromServers = fromServers
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard held?.writeImmutableBuffer(unwrapInboundIn(data)) == nil else { return }
        let isTLS = unwrapInboundIn(data).readableBytesView.first == Self.handshakeRecord
        guard isTLS || allowsPlain else {
            context.fireUserInboundEventTriggered(
                TLSEvent.refused(reason: "it does not speak TLS, and this port serves nothing else", holder: nil))
            return context.close(promise: nil)
        }
        context.fireUserInboundEventTriggered(isTLS ? TLSEvent.beginning : .plain)
        guard isTLS, let heard else { return leave(context, data, isTLS: isTLS) }
        held = unwrapInboundIn(data)
        heard().assumeIsolated().whenSuccess {
            guard let held = self.held.take() else { return }
            let pipeline = context.pipeline
            self.leave(context, NIOAny(held), isTLS: true)
            pipeline.fireChannelReadComplete()
        }
    }

    private func leave(_ context: ChannelHandlerContext, _ data: NIOAny, isTLS: Bool) {
        guard context.channel.isActive else { return }
        let pipeline = context.pipeline.syncOperations
        if isTLS {
            let judge = HandshakeJudge(keys, isOfServer: fromServers, host: nil)
            let handler = NIOSSLServerHandler(context: judge.keys.accepting, customVerificationCallback: judge.verify)
            guard (try? pipeline.addHandlers([handler, judge], position: .after(self))) != nil else {
                return context.close(promise: nil)
            }
        }
        context.fireChannelRead(data)
        pipeline.removeHandler(context: context, promise: nil)
    }
}

/// Judges the other end's certificate, and says how the handshake ended.
private final class HandshakeJudge: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private enum Phase { case handshake, established, refused }

    let keys: TLSKeys
    private let files: WatchedFiles<TLSKeys>
    private let isOfServer: Bool
    private let host: String?
    private var phase = Phase.handshake
    private var refusal: TLSEvent?

    init(_ files: WatchedFiles<TLSKeys>, isOfServer: Bool, host: String?) {
        keys = files.value
        self.files = files
        self.isOfServer = isOfServer
        self.host = host
    }

    func verify(_ shown: [NIOSSLCertificate], _ promise: EventLoopPromise<NIOSSLVerificationResult>) {
        guard let chain = try? shown.map(ShownCertificate.init), let own = chain.first else {
            return promise.succeed(.failed)
        }
        var reason = files.value.refusal(of: chain, isOfServer: isOfServer)
        if reason == nil, let host, keys.settings.checksHost, !keys.finds(host: host, in: own) {
            reason = "certificate is not for \(host)"
        }
        refusal = reason.map { .refused(reason: $0, holder: own.holder) }
        promise.succeed(reason == nil ? .certificateVerified : .failed)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .handshakeCompleted? = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        guard phase == .handshake else { return }
        do {
            let shown = try context.pipeline.syncOperations.nioSSL_peerCertificate().map(ShownCertificate.init)
            // A session that is resumed was judged when it began, and a slow handshake some seconds ago.
            if let shown, shown.expirySeconds < WallClock.now.rawValue / 1_000 {
                throw TLSError("certificate has expired")
            }
            if let shown, files.value !== keys, files.value.hasRevoked(shown) { throw TLSError("certificate revoked") }
            phase = .established
            context.fireUserInboundEventTriggered(TLSEvent.established(shown))
        } catch {
            errorCaught(context: context, error: error)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if phase == .established { context.fireChannelRead(data) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch phase {
        case .handshake:
            phase = .refused
            context.fireUserInboundEventTriggered(
                refusal ?? TLSEvent.refused(reason: Self.words(for: error), holder: nil))
            context.close(promise: nil)
        // Most clients just close.
        case .established where error as? NIOSSLError == .uncleanShutdown, .refused: break
        case .established: context.fireErrorCaught(TLSError(Self.words(for: error)))
        }
    }

    private static func words(for error: any Error) -> String {
        let text = "\(error)"
        if text.contains("EOF during handshake") { return "it closed the connection during the handshake" }
        guard let mark = text.firstRange(of: "OPENSSL_internal:") else { return text }
        let code = text[mark.upperBound...].prefix { $0.isUppercase || $0.isNumber || $0 == "_" }
        let words = code.lowercased().replacing("_", with: " ")
        switch code {
        case "UNSUPPORTED_PROTOCOL": return "it offers no version of TLS that is allowed here"
        case "NO_SHARED_CIPHER": return "it offers no cipher suite that is allowed here"
        case "PEER_DID_NOT_RETURN_A_CERTIFICATE": return "it shows no certificate, and one is needed"
        // OpenSSL sends that alert of TLS 1.3 without encrypting it.
        case "BAD_PACKET_LENGTH":
            return "it sends an alert that cannot be read: most likely it has refused the certificate of this end"
        case "WRONG_VERSION_NUMBER": return "it does not speak TLS"
        default:
            return words.firstRange(of: "alert ").map { "it refuses this end: \(words[$0.upperBound...])" } ?? words
        }
    }
}
