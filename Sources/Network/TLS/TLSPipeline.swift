package import NIOCore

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
        try addHandler(TLSHandler(TLSConnection(keys, .dialling(host: host))))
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
            let handler = TLSHandler(TLSConnection(keys, .accepting(fromServers: fromServers)))
            guard (try? pipeline.addHandler(handler, position: .after(self))) != nil else {
                return context.close(promise: nil)
            }
        }
        context.fireChannelRead(data)
        pipeline.removeHandler(context: context, promise: nil)
    }
}
