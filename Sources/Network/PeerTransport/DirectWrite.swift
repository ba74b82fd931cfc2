package import NIOCore
internal import SystemPackage

/// Writes directly to the socket and bypasses the channel's write queue, which adds about 25% to the cost of a small
/// write. It must be the first handler in the pipeline, and the other handlers must flush after every write.
///
/// To preserve order, bytes that the socket does not take go to the channel, and so do all later writes until the
/// channel has drained.
package final class DirectWrite: ChannelOutboundHandler {
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// Larger writes go through the channel, because their senders rely on its writability events for backpressure.
    private static let byteCountMax = 1 << 15

    private let descriptor: SystemPackage.FileDescriptor
    private let channel: any Channel
    /// The number of writes that are pending in the channel.
    private var heldCount = 0

    /// Adds the handler at the front of a channel's pipeline. Returns nil if the channel has no socket.
    @discardableResult
    package static func install(in channel: any Channel) throws -> DirectWrite? {
        let pipeline = channel.pipeline.syncOperations
        guard let handle = try pipeline.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self, { $0 }) else {
            return nil
        }
        let handler = DirectWrite(SystemPackage.FileDescriptor(rawValue: handle), of: channel)
        try pipeline.addHandler(handler, position: .first)
        return handler
    }

    private init(_ descriptor: SystemPackage.FileDescriptor, of channel: any Channel) {
        self.descriptor = descriptor
        self.channel = channel
    }

    /// Whether the socket has taken everything.
    package var isEmpty: Bool { heldCount == 0 }

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        var bytes = unwrapOutboundIn(data)
        // Write directly only while the channel is active, because the descriptor of a closed channel may already have
        // been reused.
        if isEmpty, promise == nil, bytes.readableBytes <= Self.byteCountMax, channel.isActive {
            // Errors are ignored here. They recur when the channel writes, and it then closes.
            bytes.readWithUnsafeReadableBytes { (try? descriptor.write($0)) ?? 0 }
            if bytes.readableBytes == 0 { return }
        }
        heldCount += 1
        let promise = promise ?? context.eventLoop.makePromise()
        promise.futureResult.assumeIsolated().whenComplete { _ in self.heldCount -= 1 }
        context.write(wrapOutboundOut(bytes), promise: promise)
    }

    package func flush(context: ChannelHandlerContext) {
        if !isEmpty { context.flush() }
    }
}
