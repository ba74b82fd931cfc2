package import Logging
package import NIOCore

/// Pauses a listener briefly when `accept` fails for lack of file descriptors or memory, and logs that at most once a
/// minute.
///
/// Without the pause the listener would become readable again immediately, fail again, and use a full core. NIO's own
/// backoff does not help: it starts with the next read, and NIO does not treat a read that failed in this way as
/// complete.
package final class AcceptPause: ChannelInboundHandler {
    package typealias InboundIn = any Channel

    private static let pause = TimeAmount.milliseconds(100)
    private let logger: Logger
    private var quietUntil = NIODeadline.uptimeNanoseconds(0)

    package init(logger: Logger) { self.logger = logger }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let error = error as? IOError, let options = context.channel.syncOptions else {
            return context.fireErrorCaught(error)
        }
        if NIODeadline.now() >= quietUntil {
            quietUntil = .now() + .minutes(1)
            logger.warning("cannot accept connections, retrying", metadata: ["reason": "\(socketErrorText(error))"])
        }
        try? options.setOption(.autoRead, value: false)
        // This fails harmlessly if the listener has been closed in the meantime.
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.pause) {
            try? options.setOption(.autoRead, value: true)
        }
    }
}
