import NIOCore
import NIOPosix
import SystemPackage

/// Runs a callback in the event loop's next poll, together with the sockets that are ready then.
///
/// A task or a timer cannot do that, because the event loop polls only when no task is due. This uses a pipe instead.
final class PollSignal: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    var onPoll: (() -> Void)?
    private var writeEnd: SystemPackage.FileDescriptor?
    /// Fails if the event loop cannot poll the pipe.
    private(set) var channel: EventLoopFuture<any Channel>?

    init(on eventLoop: any EventLoop) throws {
        let pipe = try SystemPackage.FileDescriptor.pipe(options: .closeOnExec)
        writeEnd = pipe.writeEnd
        let handler = NIOLoopBound(self, eventLoop: eventLoop)
        channel = NIOPipeBootstrap(group: eventLoop)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelInitializer { channel in
                eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(handler.value) }
            }
            .takingOwnershipOfDescriptor(input: pipe.readEnd.rawValue)
    }

    /// Requests one call of `onPoll`. The caller must wait for it before the next request, so the pipe never fills.
    func raise() { _ = try? writeEnd?.writeAll([0]) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { onPoll?() }

    func close() {
        onPoll = nil
        try? writeEnd.take()?.close()
        channel.take()?.whenSuccess { $0.close(promise: nil) }
    }
}
