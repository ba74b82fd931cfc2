import NIOCore
import NIOPosix
import SystemPackage

/// Sends requests to the server that runs on a local data directory.
package enum ControlClient {
    /// The server could not be reached, or did not respond.
    package struct NoServer: Error {
        package var reason: String
    }

    /// Sends a request and waits for the response, without a timeout.
    ///
    /// - Throws: `NoServer` if no server runs on the directory, or if it closes the connection before responding.
    package static func ask(_ request: ControlMessage, in dataDirectory: String) async throws(NoServer)
        -> ControlMessage
    {
        let group = MultiThreadedEventLoopGroup.singleton
        let text = group.next().makePromise(of: String.self)
        do {
            let address = try ControlAddress(in: dataDirectory, isMade: false)
            let channel = try await ClientBootstrap(group: text.futureResult.eventLoop)
                .channelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(ControlReply(text))
                    }
                }
                .connect(unixDomainSocketPath: address.socketPath).get()
            withExtendedLifetime(address) {}
            try await channel.writeAndFlush(ByteBuffer(string: request.text)).get()
        } catch {
            text.fail(error)
            let reason = (error as? IOError).map { "\(Errno(rawValue: $0.errnoCode))" }
            throw NoServer(reason: reason ?? "\(error)")
        }
        let answer = try? await text.futureResult.get()
        guard let message = answer.flatMap({ ControlMessage($0) }) else {
            throw NoServer(reason: "the server closed the connection before it responded")
        }
        return message
    }
}

/// Collects the response until the server closes the connection.
private final class ControlReply: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let promise: EventLoopPromise<String>
    private var bytes = ByteBuffer()

    init(_ promise: EventLoopPromise<String>) { self.promise = promise }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytes.writeImmutableBuffer(unwrapInboundIn(data))
        if bytes.readableBytes > ControlMessage.byteCountMax { context.close(promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) { promise.succeed(String(buffer: bytes)) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
