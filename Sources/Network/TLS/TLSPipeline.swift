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
    /// - heard: needed if the `TLSEvent`s are handled on another event loop. It returns a future that completes once
    ///   that loop has handled `beginning`. The handshake waits for that future.
    package func acceptTLS(
        _ keys: WatchedFiles<TLSKeys>, allowsPlain: Bool, fromServers: Bool = false,
        heard: (() -> EventLoopFuture<Void>)? = nil
    ) throws {
        try addHandler(FirstByte(keys, allowsPlain: allowsPlain, fromServers: fromServers, heard: heard))
    }

    /// Adds the client side of TLS to a channel that is connecting.
    ///
    /// - Parameter host: the host that the certificate must be valid for; nil if the caller checks its names.
    package func dialTLS(_ keys: WatchedFiles<TLSKeys>, host: String?) throws {
        try addHandler(TLSHandler(TLSConnection(keys, .dialling(host: host))))
    }
}

/// Detects TLS from the first byte, then removes itself. A silent connection therefore allocates no handshake state.
private final class FirstByte: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private static let handshakeRecord: UInt8 = 0x16

    private let keys: WatchedFiles<TLSKeys>
    private let allowsPlain: Bool
    private let fromServers: Bool
    private let heard: (() -> EventLoopFuture<Void>)?
    /// Input that arrived while the handshake waits for another event loop to handle `TLSEvent.beginning`.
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
                TLSEvent.refused(reason: "the peer does not speak TLS, which this port requires", holder: nil))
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
            let handler = TLSHandler(TLSConnection(keys, .accepting(fromServers: fromServers)))
            guard (try? pipeline.addHandler(handler, position: .after(self))) != nil else {
                return context.close(promise: nil)
            }
        }
        context.fireChannelRead(data)
        pipeline.removeHandler(context: context, promise: nil)
    }
}
