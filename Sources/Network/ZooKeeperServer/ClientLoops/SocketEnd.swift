import NIOCore
internal import PeerTransport
internal import TLS

/// The last handler of a socket that lies on one of the `ClientLoops`: passes on what happens, and does what it is told.
final class SocketEnd: ChannelDuplexHandler, RelayReceiver, @unchecked Sendable {
    // Confined to the socket's loop.

    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Message {
        case write(ByteBuffer, wantsReceipt: Bool)
        /// Input of this weight was taken.
        case taken(Int)
        /// The answer to `ask`.
        case heard
        case close(CloseMode)
    }

    /// Reading stops while input of this weight is not taken, so the client's own kernel holds it back as on one loop.
    static let weightAheadMax = 64 << 10

    /// About the memory that some input takes: a client may send byte by byte.
    static func weight(_ bytes: ByteBuffer) -> Int { bytes.readableBytes + 128 }

    private let channel: any Channel
    private let line: ClientLoops.Line
    private var context: ChannelHandlerContext?
    private var relayed: RelayedChannel?
    private var weightAhead = 0
    private var isReadHeld = false
    private var question: EventLoopPromise<Void>?

    init(_ channel: any Channel, _ line: ClientLoops.Line) throws {
        self.channel = channel
        self.line = line
        try DirectWrite.install(in: channel)
    }

    /// Takes its place behind all other handlers, and makes the other end.
    func attach() throws -> RelayedChannel {
        try channel.pipeline.syncOperations.addHandler(self)
        let relayed = RelayedChannel(for: channel, self, line.toSockets)
        self.relayed = relayed
        return relayed
    }

    /// Completes when all that was passed on has had its effect here; nothing is read meanwhile.
    func heard() -> EventLoopFuture<Void> {
        let promise = channel.eventLoop.makePromise(of: Void.self)
        question = promise
        send(.ask)
        return promise.futureResult
    }

    func receive(_ message: Message) {
        guard let context else { return }
        switch message {
        case .write(let bytes, wantsReceipt: false):
            context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
        case .write(let bytes, wantsReceipt: true):
            context.writeAndFlush(wrapOutboundOut(bytes)).whenComplete { self.send(.written($0)) }
        case .taken(let weight):
            weightAhead -= weight
            if isReadHeld { read(context: context) }
        case .heard:
            question.take()?.succeed()
            if isReadHeld { read(context: context) }
        case .close(let mode):
            context.close(mode: mode, promise: nil)
        }
    }

    private func send(_ message: RelayedChannel.Message) {
        if let relayed { line.toEngine.send(message, to: relayed) }
    }

    // MARK: The channel's calls

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // A copy: the channel reads into the same memory again, which may be a thousand times as large.
        let bytes = unwrapInboundIn(data).withUnsafeReadableBytes { ByteBuffer(bytes: $0) }
        weightAhead += Self.weight(bytes)
        send(.input(bytes))
    }

    func read(context: ChannelHandlerContext) {
        isReadHeld = weightAhead >= Self.weightAheadMax || question != nil
        if !isReadHeld { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSEvent { send(.tls(event)) }
        if case .inputClosed? = event as? ChannelEvent { send(.inputClosed) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { send(.failed(error)) }

    /// Also of a channel that closes before it was ever active.
    func handlerRemoved(context: ChannelHandlerContext) {
        question.take()?.fail(ChannelError.alreadyClosed)
        send(.closed)
        relayed = nil
        self.context = nil
    }
}
