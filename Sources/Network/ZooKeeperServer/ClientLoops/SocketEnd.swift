import NIOCore
internal import PeerTransport
internal import TLS

/// The last handler of a socket on one of the `ClientLoops`. It forwards events to its `RelayedChannel`, and executes
/// that channel's commands.
final class SocketEnd: ChannelDuplexHandler, RelayReceiver, @unchecked Sendable {
    // Confined to the socket's loop.

    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Message {
        case write(ByteBuffer, wantsReceipt: Bool)
        /// The engine's loop has consumed this much input, measured by `weight(_:)` in approximate bytes of memory.
        case taken(Int)
        /// The engine's loop has processed all messages up to the `ask` message that requested this confirmation.
        case heard
        case close(CloseMode)
    }

    /// Reading from the socket pauses while this many bytes of forwarded input, measured by `weight(_:)`, have not been
    /// consumed by the engine's loop. TCP flow control then slows the client just as it does without client loops.
    static let weightAheadMax = 64 << 10

    /// The approximate memory that a buffer of input uses: its bytes plus a fixed overhead. The overhead matters,
    /// because a client may send one byte at a time.
    static func weight(_ bytes: ByteBuffer) -> Int { bytes.readableBytes + 128 }

    private let channel: any Channel
    private let line: ClientLoops.Line
    private var context: ChannelHandlerContext?
    private var relayed: RelayedChannel?
    private var weightAhead = 0
    private var isReadHeld = false
    private var pendingRequest: EventLoopPromise<Void>?

    init(_ channel: any Channel, _ line: ClientLoops.Line) throws {
        self.channel = channel
        self.line = line
        try DirectWrite.install(in: channel)
    }

    /// Adds this handler at the end of the pipeline, and creates the `RelayedChannel`.
    func attach() throws -> RelayedChannel {
        try channel.pipeline.syncOperations.addHandler(self)
        let relayed = RelayedChannel(for: channel, self, line.toSockets)
        self.relayed = relayed
        return relayed
    }

    /// Completes when the engine's loop has processed all forwarded events and its responses have arrived. Reading
    /// pauses meanwhile.
    func heard() -> EventLoopFuture<Void> {
        let promise = channel.eventLoop.makePromise(of: Void.self)
        pendingRequest = promise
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
            pendingRequest.take()?.succeed()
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
        // Copy: the channel reuses its read buffer, which may be a thousand times as large.
        let bytes = unwrapInboundIn(data).withUnsafeReadableBytes { ByteBuffer(bytes: $0) }
        weightAhead += Self.weight(bytes)
        send(.input(bytes))
    }

    func read(context: ChannelHandlerContext) {
        isReadHeld = weightAhead >= Self.weightAheadMax || pendingRequest != nil
        if !isReadHeld { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSEvent { send(.tls(event)) }
        if case .inputClosed? = event as? ChannelEvent { send(.inputClosed) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { send(.failed(error)) }

    /// Also called for a channel that closes before it became active.
    func handlerRemoved(context: ChannelHandlerContext) {
        pendingRequest.take()?.fail(ChannelError.alreadyClosed)
        send(.closed)
        relayed = nil
        self.context = nil
    }
}
