import NIOCore

/// Tracks sockets that were accepted for a client loop and are not yet admitted or closed. It is the first handler of
/// each listener, and pauses accepting while there are many. No other limit counts these sockets, so they could use up
/// the file descriptors reserved for the transaction log.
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

    /// The close futures of the tracked sockets. They all complete soon after the listeners have closed.
    var ends: [EventLoopFuture<Void>] { channels.values.map(\.closeFuture) }
}
