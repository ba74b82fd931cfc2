package import NIOCore

/// An event for the handler after the TLS handlers. That handler gets no bytes before `plain` or `established`, and
/// none after `refused`.
package enum TLSEvent: Sendable {
    /// The peer does not use TLS, and the port allows that.
    case plain
    /// A handshake is about to start. If the handler closes the channel now, the server avoids the CPU cost of the
    /// handshake.
    case beginning
    case established(X509Certificate?)
    /// The handshake failed, and the channel is closing.
    case refused(reason: String, holder: String?)
}

extension ChannelPipeline.SynchronousOperations {
    /// Adds the server side of TLS to an accepted channel.
    ///
    /// - Parameters:
    ///   - fromServers: the connecting peer must present a server certificate too.
    ///   - separatesMessages: ends a record with each length-prefixed message, as ZooKeeper does. kazoo reads one message
    ///     each time its socket is readable, and would overlook the rest of a record.
    ///   - delay: called after `TLSEvent.beginning`. The handshake waits for the future that it returns, if any.
    package func acceptTLS(
        _ keys: WatchedFiles<TLSKeys>, allowsPlain: Bool, fromServers: Bool = false, separatesMessages: Bool = false,
        delay: @escaping () -> EventLoopFuture<Void>? = { nil }
    ) throws {
        try addHandler(
            FirstByte(allowsPlain: allowsPlain, delay: delay) {
                TLSConnection(keys, .accepting(fromServers: fromServers), separatesMessages: separatesMessages)
            })
    }

    /// Adds the client side of TLS to a channel that is connecting.
    ///
    /// - Parameter host: the host that the certificate must be valid for; nil if the caller checks its names.
    package func dialTLS(_ keys: WatchedFiles<TLSKeys>, host: String?) throws {
        try addHandler(TLSHandler(TLSConnection(keys, .dialling(host: host))))
    }

    /// Starts TLS 1.3 with a pre-shared key on an active channel that has carried plain text so far.
    ///
    /// - Parameters:
    ///   - sharedKey: 32 secret bytes.
    ///   - received: the bytes of the TLS handshake that `next` has read already.
    ///   - next: the handler that gets the plaintext.
    package func startTLS(sharedKey: [UInt8], isClient: Bool, received: ByteBuffer, before next: any ChannelHandler)
        throws
    {
        let handler = TLSHandler(TLSConnection(sharedKey: sharedKey, isClient: isClient))
        try addHandler(handler, position: .before(next))
        handler.channelRead(context: try context(handler: handler), data: NIOAny(received))
    }
}

/// Detects TLS from the first byte, then removes itself. A silent connection therefore allocates no handshake state.
private final class FirstByte: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private static let handshakeRecord: UInt8 = 0x16
    /// A client sends only its hello before the server answers.
    private static let heldByteCountMax = 256 << 10

    private let allowsPlain: Bool
    private let delay: () -> EventLoopFuture<Void>?
    private let makeConnection: () -> TLSConnection
    /// Input that arrived while the handshake waits for `delay`.
    private var held: ByteBuffer?

    init(
        allowsPlain: Bool, delay: @escaping () -> EventLoopFuture<Void>?, makeConnection: @escaping () -> TLSConnection
    ) {
        self.allowsPlain = allowsPlain
        self.delay = delay
        self.makeConnection = makeConnection
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if held?.readableBytes ?? 0 > Self.heldByteCountMax { return context.close(promise: nil) }
        guard held?.writeImmutableBuffer(unwrapInboundIn(data)) == nil else { return }
        let isTLS = unwrapInboundIn(data).readableBytesView.first == Self.handshakeRecord
        guard isTLS || allowsPlain else {
            context.fireUserInboundEventTriggered(
                TLSEvent.refused(reason: "the peer does not speak TLS, which this port requires", holder: nil))
            return context.close(promise: nil)
        }
        context.fireUserInboundEventTriggered(isTLS ? TLSEvent.beginning : .plain)
        guard isTLS, let delayed = delay() else { return leave(context, data, isTLS: isTLS) }
        held = unwrapInboundIn(data)
        delayed.assumeIsolated().whenSuccess {
            guard let held = self.held.take() else { return }
            let pipeline = context.pipeline
            self.leave(context, NIOAny(held), isTLS: true)
            pipeline.fireChannelReadComplete()
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { held = nil }

    private func leave(_ context: ChannelHandlerContext, _ data: NIOAny, isTLS: Bool) {
        guard context.channel.isActive else { return }
        let pipeline = context.pipeline.syncOperations
        if isTLS {
            let handler = TLSHandler(makeConnection())
            guard (try? pipeline.addHandler(handler, position: .after(self))) != nil else {
                return context.close(promise: nil)
            }
        }
        context.fireChannelRead(data)
        pipeline.removeHandler(context: context, promise: nil)
    }
}
