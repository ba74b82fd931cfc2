package import NIOCore
import NIOPosix

/// Serves the control socket of a data directory. Each connection carries one request.
///
/// The caller holds the directory's lock, so an existing socket file is stale and is replaced.
package final class ControlListener: Sendable {
    /// Called on the event loop.
    package typealias Answer = @Sendable (ControlMessage) -> EventLoopFuture<ControlMessage>

    private let listener: any Channel

    private init(_ listener: any Channel) { self.listener = listener }

    /// Listens in a data directory.
    package static func start(
        in dataDirectory: String, on eventLoop: any EventLoop, answer: @escaping Answer
    ) async throws -> ControlListener {
        let address = try ControlAddress(in: dataDirectory, isMade: true)
        let listener = try await ServerBootstrap(group: eventLoop)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(ControlConnection(answer: answer))
                }
            }
            .bind(unixDomainSocketPath: address.socketPath, cleanupExistingSocketFile: true).get()
        withExtendedLifetime(address) {}
        return ControlListener(listener)
    }

    /// Stops accepting connections.
    package func stop() async { try? await listener.close().get() }
}

/// Handles one request, sends the response, and closes the connection.
private final class ControlConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let answer: ControlListener.Answer
    private var text = ""
    private var isAnswered = false

    init(answer: @escaping ControlListener.Answer) { self.answer = answer }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isAnswered else { return }
        text += String(buffer: unwrapInboundIn(data))
        if text.utf8.count > ControlMessage.byteCountMax { return context.close(promise: nil) }
        guard text.hasSuffix("\n\n") else { return }
        guard let request = ControlMessage(text) else {
            return end(
                context,
                with: .failure(
                    """
                    malformed request or unsupported protocol version; use the aviaryctl of the same release as the \
                    server
                    """))
        }
        isAnswered = true
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        answer(request).hop(to: context.eventLoop).whenComplete { result in
            let (connection, context) = bound.value
            switch result {
            case .success(let message): connection.end(context, with: message)
            case .failure(let error): connection.end(context, with: .failure("\(error)"))
            }
        }
    }

    /// A client may half-close and still wait for its response. Without a complete request, the connection is closed.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent, !isAnswered { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func end(_ context: ChannelHandlerContext, with message: ControlMessage) {
        isAnswered = true
        let channel = context.channel
        // The client may have disconnected already.
        channel.writeAndFlush(ByteBuffer(string: message.text)).whenComplete { _ in channel.close(promise: nil) }
    }
}
