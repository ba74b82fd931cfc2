package import NIOCore
import NIOPosix
package import PosixIO

/// Serves the control socket of a data directory. Each connection carries one request.
///
/// The caller holds the directory's lock, so an existing socket file is stale and is replaced.
package final class ControlListener: Sendable {
    /// Called on the event loop.
    package typealias Answer = @Sendable (ControlMessage) -> EventLoopFuture<ControlResponse>

    private let listener: any Channel
    private let sender: NIOLoopBound<ResponseSender>

    private init(_ listener: any Channel, _ sender: NIOLoopBound<ResponseSender>) {
        self.listener = listener
        self.sender = sender
    }

    /// Listens in a data directory.
    package static func start(
        in dataDirectory: String, fileSystem: any FileSystem = RealFileSystem(), on eventLoop: any EventLoop,
        answer: @escaping Answer
    ) async throws -> ControlListener {
        let address = try ControlAddress(in: dataDirectory, of: fileSystem, isMade: true)
        let sender = try await eventLoop.submit { NIOLoopBound(ResponseSender(), eventLoop: eventLoop) }.get()
        let listener = try await ServerBootstrap(group: eventLoop)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(ControlConnection(sender.value, answer: answer))
                }
            }
            .bind(unixDomainSocketPath: address.socketPath, cleanupExistingSocketFile: true).get()
        // Closing removes the socket by its path.
        listener.closeFuture.whenComplete { _ in address.release() }
        return ControlListener(listener, sender)
    }

    /// Stops accepting connections, and cuts off the bodies in flight.
    package func stop() async {
        listener.close(promise: nil)
        try? await listener.closeFuture.get()
        let transfers = try? await listener.eventLoop.submit { [sender] in sender.value.stop() }.get()
        for transfer in transfers ?? [] { try? await transfer.get() }
    }
}

/// Handles one request, sends the response, and closes the connection.
private final class ControlConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let sender: ResponseSender
    private let answer: ControlListener.Answer
    private var text = ""
    private var isAnswered = false

    init(_ sender: ResponseSender, answer: @escaping ControlListener.Answer) {
        self.sender = sender
        self.answer = answer
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isAnswered else { return }
        text += String(buffer: unwrapInboundIn(data))
        if text.utf8.count > ControlMessage.byteCountMax { return context.close(promise: nil) }
        guard text.hasSuffix("\n\n") else { return }
        isAnswered = true
        let (sender, channel) = (sender, context.channel)
        guard let request = ControlMessage(text) else {
            let failure =
                "malformed request or unsupported protocol version; use the aviaryctl of the same release as the server"
            return sender.send(ControlResponse(.failure(failure)), on: channel)
        }
        answer(request).recover { ControlResponse(.failure("\($0)")) }
            .hop(to: context.eventLoop).assumeIsolated().whenSuccess { sender.send($0, on: channel) }
    }

    /// A client may half-close and still wait for its response. Without a complete request, the connection is closed.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent, !isAnswered { context.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
