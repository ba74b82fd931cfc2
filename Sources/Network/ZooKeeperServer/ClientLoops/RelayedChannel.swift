import NIOCore
internal import TLS

/// A proxy, on the engine's loop, for a socket on one of the `ClientLoops`. It lets `ClientChannel` work the same
/// with and without client loops: it delivers input on demand, and reports when the client reads too slowly.
final class RelayedChannel: Channel, ChannelCore, RelayReceiver, @unchecked Sendable {
    // Confined to the engine's event loop: only its channel handler, which runs there, uses this channel.

    enum Message {
        case input(ByteBuffer)
        case tls(TLSEvent)
        /// Asks the engine's loop to confirm that it has processed all earlier messages: see `SocketEnd.heard`.
        case ask
        /// A write receipt: the result of the oldest pending socket write for which this channel requested one.
        case written(Result<Void, any Error>)
        case inputClosed
        case failed(any Error)
        case closed
    }

    /// This channel asks the socket's loop to confirm a write (a receipt) only once per this many bytes, because
    /// confirming every write would double the number of messages. Up to this many bytes can therefore be buffered at
    /// the socket without counting in `unwrittenByteCount`.
    private static let byteCountPerReceipt = 32 << 10
    /// A larger write is split, so that its receipts show the progress of a slow download.
    private static let sliceByteCount = 256 << 10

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
    /// The output bytes that were sent to the socket's loop and whose write it has not confirmed yet.
    private(set) var unwrittenByteCount = 0

    /// Call it on the socket's event loop.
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
        // Deliver the buffered input in a later task, as a real socket would, because the handler may be in the middle
        // of processing a slot's results.
        if !isDelivering, !input.isEmpty { eventLoop.execute { self.deliver() } }
    }

    /// - Parameter all: delivers input that the handler has not asked for, as a socket does at the end of its input.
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
        // Copy the bytes, because the caller reuses its buffer. The buffer's capacity may also far exceed its contents,
        // so keeping it would hold more memory than `unwrittenByteCount` accounts for.
        if bytes.capacity <= 1 << 16 { bytes = bytes.withUnsafeReadableBytes { ByteBuffer(bytes: $0) } }
        var countedByteCount = 0
        while bytes.readableBytes > Self.sliceByteCount, let slice = bytes.readSlice(length: Self.sliceByteCount) {
            countedByteCount += send(slice, promise: nil)
        }
        countedByteCount += send(bytes, promise: promise)
        if countedByteCount > 0 { noteUnwritten(countedByteCount) }
    }

    /// - Returns: the bytes that a new receipt covers; 0 if the write needs none.
    private func send(_ bytes: ByteBuffer, promise: EventLoopPromise<Void>?) -> Int {
        let byteCount = uncountedByteCount + bytes.readableBytes
        let wantsReceipt = promise != nil || byteCount >= Self.byteCountPerReceipt
        relay.send(.write(bytes, wantsReceipt: wantsReceipt), to: socket)
        uncountedByteCount = wantsReceipt ? 0 : byteCount
        guard wantsReceipt else { return 0 }
        receipts.append((byteCount, promise))
        return byteCount
    }

    private func noteUnwritten(_ change: Int) {
        unwrittenByteCount += change
        let marks = ClientChannel.unreadMarks
        guard isWritable ? unwrittenByteCount > marks.high : unwrittenByteCount < marks.low else { return }
        isWritable.toggle()
        pipeline.syncOperations.fireChannelWritabilityChanged()
    }

    /// Asks the socket's loop to close the socket. This channel stays active, and counts against the connection limits,
    /// until the socket has closed.
    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if let promise { closeFuture.cascade(to: promise) }
        guard !isClosing else { return }
        isClosing = mode == .all
        relay.send(.close(mode), to: socket)
    }
}

/// The remaining `Channel` requirements.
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
    /// The socket's file descriptor number, on any event loop; 0 if the channel is not a socket.
    var socketNumber: Int {
        if let relayed = self as? RelayedChannel { return relayed.descriptorNumber }
        return (try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { Int($0) })
            ?? 0
    }
}
