import NIOCore
internal import TLS

/// Stands on the engine's loop for a socket that lies on one of the `ClientLoops`, so that a connection's handler is the same either
/// way: it gets input when it asks for it, and learns when the client is behind in reading.
final class RelayedChannel: Channel, ChannelCore, RelayReceiver, @unchecked Sendable {
    // Confined to the engine's loop: only its handler has it.

    enum Message {
        case input(ByteBuffer)
        case tls(TLSEvent)
        /// To be answered with `heard`.
        case ask
        /// The oldest receipt that was asked for.
        case written(Result<Void, any Error>)
        case inputClosed
        case failed(any Error)
        case closed
    }

    /// A receipt for each write would double the messages; so much may wait at the other end uncounted.
    private static let byteCountPerReceipt = 32 << 10

    let localAddress: SocketAddress?
    let remoteAddress: SocketAddress?
    let descriptorNumber: Int
    private(set) lazy var pipeline = ChannelPipeline(channel: self)
    private(set) var isWritable = true
    private(set) var isActive = false

    private let socket: SocketEnd
    private let relay: Relay<SocketEnd>
    private let socketClosed: EventLoopFuture<Void>
    private var isClosing = false

    private var input = CircularBuffer<ByteBuffer>(initialCapacity: 2)
    private var wantsInput = true
    private var isDelivering = false
    private var takenWeight = 0

    private var receipts = CircularBuffer<(byteCount: Int, promise: EventLoopPromise<Void>?)>(initialCapacity: 1)
    private var uncountedByteCount = 0
    /// Of the receipts that are waited for.
    private(set) var unwrittenByteCount = 0

    /// On the socket's loop.
    init(for channel: any Channel, _ socket: SocketEnd, _ relay: Relay<SocketEnd>) {
        (localAddress, remoteAddress) = (channel.localAddress, channel.remoteAddress)
        descriptorNumber = channel.socketNumber
        socketClosed = channel.closeFuture
        self.socket = socket
        self.relay = relay
    }

    func open(_ prepare: (RelayedChannel) throws -> Void) throws {
        try prepare(self)
        isActive = true
        pipeline.syncOperations.fireChannelActive()
    }

    func receive(_ message: Message) {
        switch message {
        case .input(let bytes):
            input.append(bytes)
            deliver()
        case .tls(let event): pipeline.syncOperations.fireUserInboundEventTriggered(event)
        case .ask: relay.send(.heard, to: socket)
        case .written(let result):
            guard let receipt = receipts.popFirst() else { return }
            noteUnwritten(-receipt.byteCount)
            receipt.promise?.completeWith(result)
        case .inputClosed:
            deliver(all: true)
            pipeline.syncOperations.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        case .failed(let error):
            deliver(all: true)
            pipeline.syncOperations.fireErrorCaught(error)
        case .closed:
            deliver(all: true)
            (isActive, isClosing) = (false, true)
            while let receipt = receipts.popFirst() { receipt.promise?.fail(ChannelError.ioOnClosedChannel) }
            pipeline.syncOperations.fireChannelInactive()
            removeHandlers(pipeline: pipeline)
        }
    }

    // MARK: Input

    func read0() {
        wantsInput = true
        // Never from inside this call, as with a socket: the handler may be in the middle of a slot's results.
        if !isDelivering, !input.isEmpty { eventLoop.execute { self.deliver() } }
    }

    /// - Parameter all: even if it is not asked for, as a socket does at the end of its input.
    private func deliver(all: Bool = false) {
        isDelivering = true
        defer { isDelivering = false }
        while wantsInput || all || isClosing, let bytes = input.popFirst() {
            takenWeight += SocketEnd.weight(bytes)
            if isClosing { continue }
            wantsInput = false
            pipeline.syncOperations.fireChannelRead(NIOAny(bytes))
            pipeline.syncOperations.read()
        }
        guard takenWeight >= SocketEnd.weightAheadMax / 2 else { return }
        relay.send(.taken(takenWeight), to: socket)
        takenWeight = 0
    }

    // MARK: Output

    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard !isClosing else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        var bytes = unwrapData(data, as: ByteBuffer.self)
        // The writer uses its memory again, which may be far larger than what is counted here.
        if bytes.capacity <= 1 << 16 { bytes = bytes.withUnsafeReadableBytes { ByteBuffer(bytes: $0) } }
        let byteCount = uncountedByteCount + bytes.readableBytes
        let wantsReceipt = promise != nil || byteCount >= Self.byteCountPerReceipt
        relay.send(.write(bytes, wantsReceipt: wantsReceipt), to: socket)
        uncountedByteCount = wantsReceipt ? 0 : byteCount
        guard wantsReceipt else { return }
        receipts.append((byteCount, promise))
        noteUnwritten(byteCount)
    }

    private func noteUnwritten(_ change: Int) {
        unwrittenByteCount += change
        let marks = ClientConnection.unreadMarks
        guard isWritable ? unwrittenByteCount > marks.high : unwrittenByteCount < marks.low else { return }
        isWritable.toggle()
        pipeline.syncOperations.fireChannelWritabilityChanged()
    }

    /// It stays active until the socket is closed: so long it counts against the limits.
    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if let promise { closeFuture.cascade(to: promise) }
        guard !isClosing else { return }
        isClosing = mode == .all
        relay.send(.close(mode), to: socket)
    }
}

/// The rest of what a channel must have.
extension RelayedChannel {
    var eventLoop: any EventLoop { relay.source }
    var allocator: ByteBufferAllocator { ByteBufferAllocator() }
    var closeFuture: EventLoopFuture<Void> { socketClosed.hop(to: eventLoop) }
    var parent: (any Channel)? { nil }
    // swift-format-ignore: NoLeadingUnderscores
    var _channelCore: any ChannelCore { self }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        eventLoop.makeFailedFuture(unsupported)
    }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        eventLoop.makeFailedFuture(unsupported)
    }

    func localAddress0() throws -> SocketAddress { throw unsupported }
    func remoteAddress0() throws -> SocketAddress { throw unsupported }
    func register0(promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func flush0() {}
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}

    private var unsupported: ChannelError { .operationUnsupported }
}

extension Channel {
    /// The number of the socket's descriptor, wherever it lies; 0 for what is no socket.
    var socketNumber: Int {
        if let relayed = self as? RelayedChannel { return relayed.descriptorNumber }
        return (try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { Int($0) })
            ?? 0
    }
}
