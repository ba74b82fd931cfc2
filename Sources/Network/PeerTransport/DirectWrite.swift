package import NIOCore
internal import SystemPackage

/// Writes to the socket at once, past its channel, whose queue costs a quarter as much as a small write itself. It is the first
/// handler, behind those that flush whatever they write.
///
/// Order: what the socket does not take goes to the channel, and so does everything behind it until the channel has written that.
package final class DirectWrite: ChannelOutboundHandler {
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// Who writes more counts on the channel to say that it is behind, and then that it no longer is.
    private static let byteCountMax = 1 << 15

    private let descriptor: SystemPackage.FileDescriptor
    private let channel: any Channel
    /// Writes that the channel has, and has not finished.
    private var heldCount = 0

    /// Puts one before all handlers of a channel; nil if that has no socket.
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
        // The descriptor of a channel that has closed may be somebody else's by now.
        if isEmpty, promise == nil, bytes.readableBytes <= Self.byteCountMax, channel.isActive {
            // An error shows again when the channel writes, and ends it.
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
