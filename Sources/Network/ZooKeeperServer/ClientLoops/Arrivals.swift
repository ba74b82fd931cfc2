import NIOCore

/// Sockets that were accepted for another loop and are neither admitted nor closed yet. The listeners, whose first handler this is,
/// wait while there are many: no limit counts them, and they would take the descriptors that are left to the log.
final class Arrivals: ChannelDuplexHandler, @unchecked Sendable {
    // Confined to the engine's loop.

    typealias InboundIn = any Channel
    typealias OutboundIn = Never

    private static let countMax = 32

    private var channels: [ObjectIdentifier: any Channel] = [:]
    private var heldListeners: [ChannelHandlerContext] = []

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let channel = unwrapInboundIn(data)
        channels[ObjectIdentifier(channel)] = channel
        channel.closeFuture.hop(to: context.eventLoop).whenComplete { _ in self.remove(channel) }
        context.fireChannelRead(data)
    }

    func read(context: ChannelHandlerContext) {
        if channels.count < Self.countMax { context.read() } else { heldListeners.append(context) }
    }

    func remove(_ channel: any Channel) {
        channels[ObjectIdentifier(channel)] = nil
        while channels.count < Self.countMax, let listener = heldListeners.popLast() { listener.read() }
    }

    /// Once the listeners are closed, each of these sockets is about to be.
    var ends: [EventLoopFuture<Void>] { channels.values.map(\.closeFuture) }
}
