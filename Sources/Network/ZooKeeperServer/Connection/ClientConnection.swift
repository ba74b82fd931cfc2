import CoreTypes
import Logging
import NIOCore
internal import PeerTransport
import ReplicaEngine
import SystemPackage
internal import TLS
import ZooKeeperWire

/// One client connection: the last handler of its channel, which decodes requests and encodes replies.
///
/// `ConnectionStateMachine` holds the ordering rules; this class moves bytes and executes its decisions. Requests are
/// decoded in place. Only a command's body is copied, once, into the engine's batch. Replies accumulate in `output` and
/// leave in one write, either after each socket read or at the end of the turn (the event-loop iteration).
///
/// Run-time exclusivity checks are off for the properties that every request touches, because they are expensive. These
/// properties are values whose methods make no callbacks, so accesses cannot overlap.
///
/// Thread: the channel's event loop, which is the server's and drives the engine.
final class ClientConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let server: ZooKeeperServer
    /// Cached from `server` to avoid retain/release on every request.
    let engine: ReplicaEngine
    let tree: SharedTree
    let address: SocketAddress?
    @exclusivity(unchecked) var identities: ClientIdentities
    /// Cached from `identities`, where it never changes, to avoid retain/release on every request.
    let encodedIdentities: ByteBuilder
    @exclusivity(unchecked) var login: LoginState
    @exclusivity(unchecked) var machine = ConnectionStateMachine()
    @exclusivity(unchecked) var lifecycle = ConnectionLifecycle()
    /// Binds this connection to its session; `.none` before the connect request.
    @exclusivity(unchecked) var attachment = AttachmentID.none
    @exclusivity(unchecked) var statistics = ConnectionStatistics()
    let trace = RequestTrace()
    /// A cache that `ClientNames` maintains.
    var names: ClientNames?
    /// Nil if the server has no rate limits.
    let throttle: ConnectionThrottle?
    /// The connection's index in `ConnectionList`, which maintains it.
    var listIndex = 0
    var views = ConnectionViews()
    /// When it was accepted, in nanoseconds of the monotonic clock.
    let acceptedAt: Int64
    /// When the client last sent a request or read its responses, in nanoseconds of the monotonic clock. It determines
    /// when a read-only session expires.
    @exclusivity(unchecked) var lastContactAt: Int64 = 0
    /// Nil without a session, and for a read-only session, which no leader can expire.
    @exclusivity(unchecked) var lease: SessionLease?
    /// Whether the connection is in the server's list `withheld`.
    var isWithheld = false
    /// When the server took the connect request, before it submitted the command for the session.
    var connectedAt = Tick(rawValue: 0)

    var context: ChannelHandlerContext?
    /// The channel was given output and may not have written all of it.
    @exclusivity(unchecked) var mayChannelHoldOutput = false
    /// The socket's file descriptor, for reads and writes that bypass the channel. It is nil if this handler is not in
    /// a pipeline, if the channel is not a real socket, or if the connection uses TLS.
    @exclusivity(unchecked) var descriptor: SystemPackage.FileDescriptor?
    /// With TLS: the handler that writes the encrypted bytes.
    var directWrite: DirectWrite?
    /// The proxy channel, if the socket is on a client loop.
    private(set) var relayed: RelayedChannel?
    /// Buffered input: an incomplete frame, or requests that must wait.
    var unread = ByteBuffer()
    /// The full size of the large frame that has partly arrived in `unread`; 0 if there is none. It counts towards the
    /// server's limit on partly received requests.
    @exclusivity(unchecked) var expectedByteCount = 0
    /// Replies and events that have not been written to the channel.
    let output = ByteBuilder(capacity: 0)
    /// The bodies of requests that wait for earlier ones.
    @exclusivity(unchecked) var kept = KeptRequests()
    @exclusivity(unchecked) var cold = ColdRequests()
    /// The replies that another thread encodes, oldest first. They precede `output`.
    @exclusivity(unchecked) var largeReads: [LargeRead] = []
    var provisionalWatches = ProvisionalWatches()
    /// Whether the connection is queued in `HeavyClients`, which maintains this.
    @exclusivity(unchecked) var isQueued = false
    /// Whether the next write has already waited for a transaction with priority.
    @exclusivity(unchecked) var hasAwaitedPriority = false
    /// The number and the approximate size of the submitted commands that have no result yet.
    @exclusivity(unchecked) var submittedCount = 0
    @exclusivity(unchecked) var submittedByteCount = 0
    /// The approximate number of znodes that lists have visited since the connection last took input.
    @exclusivity(unchecked) var visitedCount = 0
    /// `sync` requests that have not been answered yet.
    var pendingSyncCount = 0
    /// The number of the engine's batch of commands to which this connection's last command or barrier was added.
    @exclusivity(unchecked) var lastBatchNumber: UInt64 = 0
    /// Whether the server will flush or close the connection at the end of the event-loop iteration. It is also set
    /// while the connection processes input, to keep the connection off the server's list, because it then flushes
    /// itself.
    @exclusivity(unchecked) var isMarked = false
    /// Whether the server will process the connection's buffered input at the end of the event-loop iteration.
    @exclusivity(unchecked) var hasInput = false
    /// Whether reading from the socket is paused: the channel asked to read, and the request was deferred for
    /// backpressure.
    @exclusivity(unchecked) var isReadHeld = false
    /// The approximate size of the replies produced since the client last caught up with reading.
    @exclusivity(unchecked) var answerByteCount = 0
    private var endTimer: Scheduled<Void>?
    /// The client has read ClickHouse Keeper's feature flags or API version.
    @exclusivity(unchecked) var isOfKeeperClient = false
    /// Whether reads must see every previously acknowledged write.
    @exclusivity(unchecked) var readsAreLinearizable = false
    /// Whether the output is held back because it contains the reply to a `reconfig` request, which the client must not
    /// see before the new membership is active. It is also held while the response to a four-letter word is prepared.
    @exclusivity(unchecked) var isOutputHeld = false

    init(server: ZooKeeperServer, address: SocketAddress?, now: Int64) {
        self.server = server
        engine = server.engine
        tree = server.engine.shared
        self.address = address
        let identities = ClientIdentities(address: address?.addressBytes ?? [])
        self.identities = identities
        encodedIdentities = identities.encoded
        acceptedAt = now
        throttle = server.rateLimits.map(ConnectionThrottle.init)
        login = LoginState(isRequired: server.configuration.security.requiresLogin)
    }

    // MARK: The channel's calls

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelActive(context: ChannelHandlerContext) {
        descriptor = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            SystemPackage.FileDescriptor(rawValue: $0)
        }
        relayed = context.channel as? RelayedChannel
        server.connectionOpened(self)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        server.noteTime()
        var incoming = unwrapInboundIn(data)
        guard engine.isClustered, machine.phase == .served else {
            if descriptor != nil, !engine.isClustered { server.directReads.channelWasRead(at: server.now) }
            return take(input: &incoming)
        }
        server.statistics.receivedByteCount += UInt64(incoming.readableBytes)
        if unread.readableBytes == 0 { unread = incoming } else { unread.writeBuffer(&incoming) }
        server.noteInput(of: self)
    }

    /// Processes the requests in the bytes that were just read, and buffers a copy of the rest.
    func take(input incoming: inout ByteBuffer) {
        server.statistics.receivedByteCount += UInt64(incoming.readableBytes)
        if ColdRequests.isWorthSharing(incoming, on: server), machine.phase == .served {
            unread.writeBuffer(&incoming)
            return server.noteInput(of: self)
        }
        let wasMarked = isMarked
        isMarked = true
        if unread.readableBytes == 0 {
            consume(&incoming)
            if incoming.readableBytes > 0 { unread = ByteBuffer(buffer: incoming) }
        } else {
            unread.writeBuffer(&incoming)
            consumeUnread()
        }
        server.inputTaken()
        if !wasMarked { answerInput() }
    }

    /// Flushes the replies immediately if possible, because the socket and the bytes are still in the CPU cache, and
    /// the client can continue while the server reads other connections. The server may instead defer the replies to
    /// the end of the event-loop iteration, and always does so if the socket is on a client loop.
    private func answerInput() {
        isMarked = false
        guard output.count > 0 || isFinished else { return }
        if relayed == nil, server.takeAnswerAtOnce() { flush() } else { server.mark(self) }
    }

    /// Defers the channel's next read while the connection must not take more requests.
    func read(context: ChannelHandlerContext) {
        if mustWait, !lifecycle.discardsInput { isReadHeld = true } else { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable else { return }
        answerByteCount = output.count
        // Process the paused input later, because this callback can run during a write whose bytes are still in use.
        if lifecycle.isPaused { server.heavyClients.add(self, server) }
        // A client that reads its replies is alive, even if its pings are waiting unread.
        heardFromClient()
        resumeReading()
    }

    /// Handles TLS events and half-closure. A half-closed client still gets the response to a four-letter word or to
    /// `closeSession`, after which the channel closes.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSEvent { return take(event) }
        guard case .inputClosed? = event as? ChannelEvent else { return context.fireUserInboundEventTriggered(event) }
        if hasInput, machine.phase == .served { lifecycle.handle(.inputPaused) }
        if lifecycle.isPaused {
            lifecycle.handle(.inputClosed)
        } else if machine.phase != .closing || lifecycle.state == .lingering {
            context.close(promise: nil)
        }
    }

    func channelInactive(context: ChannelHandlerContext) { end() }

    func handlerRemoved(context: ChannelHandlerContext) {
        end()
        descriptor = nil
        relayed = nil
        self.context = nil
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        server.logger.debug(
            "connection failed", metadata: ["client": "\(endpoint)", "error": "\(socketErrorText(error))"])
        context.close(promise: nil)
    }

    // MARK: Closing

    var isFinished: Bool { inPlace(&machine) { $0.isFinished } }

    var endpoint: String { address?.endpoint ?? "local" }

    /// Drops the connection without answering its outstanding requests.
    func cutOff(_ reason: String) {
        guard machine.phase != .closed else { return }
        server.statistics.droppedConnections += 1
        server.endings.note("connection dropped", reason, client: endpoint)
        closeChannel()
    }

    /// Discards the buffered requests and closes the channel.
    func closeChannel() {
        machine.closed()
        kept.removeAll()
        unread = ByteBuffer()
        expectNothing()
        context?.close(promise: nil)
    }

    /// Closes the channel after the last reply has been written.
    func endChannel(_ context: ChannelHandlerContext) {
        guard lifecycle.handle(.lastResponseQueued) else { return }
        if login.isInHandshake { return context.close(promise: nil) }
        endTimer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.patienceWithReader) {
            context.close(promise: nil)
        }
        // The empty write completes after all earlier writes.
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).assumeIsolated().whenComplete { _ in
            if self.lifecycle.handle(.lastResponseWritten) { self.linger() } else { context.close(promise: nil) }
        }
    }

    /// Half-closes, and gives the client a moment to close first. Closing with unread input would reset the connection
    /// and discard the response.
    private func linger() {
        guard let context else { return }
        context.close(mode: .output, promise: nil)
        // With TLS, the channel has closed fully if the client already sent close_notify.
        guard self.context != nil else { return }
        endTimer?.cancel()
        endTimer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.patienceAfterAnswer) {
            context.close(promise: nil)
        }
    }

    private static let patienceAfterAnswer = TimeAmount.seconds(1)
    /// How long a slow client may take to read its last replies.
    private static let patienceWithReader = TimeAmount.seconds(30)

    /// Cleans up after the channel has closed. The session lives until it times out or the client reconnects.
    private func end() {
        endTimer?.cancel()
        // Process requests that arrived together with the close: one of them may be `closeSession`.
        let hasRequests = hasInput || isDelayed || lifecycle.isPaused
        (cold, largeReads, isQueued) = (ColdRequests(), [], false)
        lifecycle.handle(.channelClosed)
        if hasRequests { consumeUnread() }
        throttle?.close(at: server.now)
        machine.closed()
        kept.removeAll()
        unread = ByteBuffer()
        expectNothing()
        output.removeAll(keepingAtMost: 0)
        server.admissionControl.release(self)
        server.heavyClients.connectionClosed(self)
        server.connectionClosed(self)
    }
}
