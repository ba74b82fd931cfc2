import CoreTypes
import Logging
import NIOCore
internal import PeerTransport
import ReplicaEngine
import SystemPackage
internal import TLS
import ZooKeeperWire

/// One client's connection: the last handler of its channel, from bytes to requests and from results to bytes.
///
/// The rules of order live in `ConnectionStateMachine`; this class moves bytes and does what that value says. Requests
/// are decoded where they were read; what is copied is a command's body, once, into the engine's batch. Replies gather
/// in `output` and leave in one write: for each read from the socket, or at the end of the event loop's turn.
///
/// What each request touches is not checked at run time for overlapping accesses, which took a tenth of the server's time: those are
/// values whose methods call nobody, so none can overlap.
///
/// Thread: the event loop of the channel, which is the server's and drives the engine.
final class ClientConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let server: ZooKeeperServer
    /// The server's, and its tree: from here a request has them without retaining them.
    let engine: ReplicaEngine
    let tree: SharedTree
    let address: SocketAddress?
    @exclusivity(unchecked) var identities: ClientIdentities
    /// That of `identities`, which stays the same object: from here a request has it without retaining it.
    let encodedIdentities: ByteBuilder
    @exclusivity(unchecked) var login: LoginState
    @exclusivity(unchecked) var machine = ConnectionStateMachine()
    @exclusivity(unchecked) var lifecycle = ConnectionLifecycle()
    /// The name under which this connection holds its session; none before the first frame.
    @exclusivity(unchecked) var attachment = AttachmentID.none
    @exclusivity(unchecked) var statistics = ConnectionStatistics()
    /// Where this connection stands in the server's list. Kept by the list.
    var listIndex = 0
    /// When it was accepted, in nanoseconds of the monotonic clock.
    let acceptedAt: Int64
    /// When the client last sent a request or read its responses, on the same clock. Read-only sessions expire by it.
    @exclusivity(unchecked) var lastContactAt: Int64 = 0

    var context: ChannelHandlerContext?
    /// The channel was given something to write, and may still have it.
    @exclusivity(unchecked) var mayChannelHoldOutput = false
    /// Of the socket, as long as there is a context; nil for what is no socket, and with TLS.
    @exclusivity(unchecked) var descriptor: SystemPackage.FileDescriptor?
    /// With TLS: what writes the encrypted bytes.
    var directWrite: DirectWrite?
    /// The channel, if its socket lies on another loop.
    private(set) var relayed: RelayedChannel?
    /// The bytes of a frame that is not whole yet, or of requests that must wait unread.
    var unread = ByteBuffer()
    /// Bytes of a large frame of which that is the beginning, as counted by the server; else 0.
    @exclusivity(unchecked) var expectedByteCount = 0
    /// Replies and events that have not been written to the channel.
    let output = ByteBuilder(capacity: 0)
    /// Bodies of requests that wait for their turn.
    @exclusivity(unchecked) var kept = KeptRequests()
    /// `sync` requests that have not been answered yet.
    var pendingSyncCount = 0
    /// The engine's batch that took this connection's last command or barrier.
    @exclusivity(unchecked) var lastBatchNumber: UInt64 = 0
    /// The connection is in the server's list of those that have something to write, or are to end, at the end of the turn; or
    /// it is being read from, and sees to that itself.
    @exclusivity(unchecked) var isMarked = false
    /// The connection is in the server's list of those whose requests are taken at the end of the turn.
    @exclusivity(unchecked) var hasInput = false
    /// The channel wanted to read on, and was held back.
    @exclusivity(unchecked) var isReadHeld = false
    /// Of answers since the client had last taken everything, or nearly.
    @exclusivity(unchecked) var answerByteCount = 0
    private var endTimer: Scheduled<Void>?
    /// It asked what a server can do beyond ZooKeeper's protocol, and was told.
    var isOfKeeperClient = false
    /// Whether its reads are to see all that was acknowledged anywhere before.
    @exclusivity(unchecked) var readsAreLinearizable = false
    /// Nothing leaves for now: an answer to `reconfig` is among it.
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

    /// Takes the requests in what was read from the socket, and keeps a copy of the rest.
    func take(input incoming: inout ByteBuffer) {
        server.statistics.receivedByteCount += UInt64(incoming.readableBytes)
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

    /// Replies leave at once, while socket and bytes are in the cache, and the client goes on while others are read from. Unless
    /// the server has a reason to wait for the end of the turn; and client loops are handed all replies together.
    private func answerInput() {
        isMarked = false
        guard output.count > 0 || isFinished else { return }
        if relayed == nil, server.takeAnswerAtOnce() { flush() } else { server.mark(self) }
    }

    /// The channel wants to read on. It waits while as many requests are under way as may be.
    func read(context: ChannelHandlerContext) {
        if mustWait, !lifecycle.discardsInput { isReadHeld = true } else { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable else { return }
        answerByteCount = output.count
        // Not here: the bytes that the channel is taking may still be in use.
        if lifecycle.isPaused { server.noteInput(of: self) }
        // Whoever takes its answers lives, though what it says may wait unread.
        server.heard(from: machine.session, attachment)
        lastContactAt = server.now
        resumeReading()
    }

    /// The client sends no more. It still gets what it was promised: the answer to a four-letter word, or to the end of its
    /// session, behind which the channel closes by itself.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSEvent { return take(event) }
        guard case .inputClosed? = event as? ChannelEvent else { return context.fireUserInboundEventTriggered(event) }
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
        server.logger.debug("connection failed", metadata: ["client": "\(endpoint)", "error": "\(error)"])
        context.close(promise: nil)
    }

    // MARK: Ends

    var isFinished: Bool { inPlace(&machine) { $0.isFinished } }

    var endpoint: String { address?.endpoint ?? "local" }

    /// Cuts the connection off: what is outstanding is not answered.
    func cutOff(_ reason: String) {
        guard machine.phase != .closed else { return }
        server.statistics.droppedConnections += 1
        server.endings.note("connection cut off", reason, client: endpoint)
        closeChannel()
    }

    /// Closes the channel behind what was written to it.
    func closeChannel() {
        machine.closed()
        kept.removeAll()
        unread = ByteBuffer()
        expectNothing()
        context?.close(promise: nil)
    }

    /// Closes the channel behind the last reply.
    func endChannel(_ context: ChannelHandlerContext) {
        guard lifecycle.handle(.lastResponseQueued) else { return }
        if login.isInHandshake { return context.close(promise: nil) }
        endTimer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.patienceWithReader) {
            context.close(promise: nil)
        }
        // Behind all that was written before.
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).assumeIsolated().whenComplete { _ in
            if self.lifecycle.handle(.lastResponseWritten) { self.linger() } else { context.close(promise: nil) }
        }
    }

    /// Bytes that nobody has read would make the system throw the answer away: so the client closes first, if it does soon.
    private func linger() {
        guard let context else { return }
        context.close(mode: .output, promise: nil)
        // With TLS that is the end, if the client has said farewell already.
        guard self.context != nil else { return }
        endTimer?.cancel()
        endTimer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.patienceAfterAnswer) {
            context.close(promise: nil)
        }
    }

    private static let patienceAfterAnswer = TimeAmount.seconds(1)
    /// How long a slow reader may take for an answer.
    private static let patienceWithReader = TimeAmount.seconds(30)

    /// The channel is gone: the session waits for its timeout or for another attachment.
    private func end() {
        endTimer?.cancel()
        // Requests that came together with the end still count: one of them may close the session.
        if hasInput { consumeUnread() }
        lifecycle.handle(.channelClosed)
        machine.closed()
        kept.removeAll()
        unread = ByteBuffer()
        expectNothing()
        output.removeAll(keepingAtMost: 0)
        // Who asked with a four-letter word, or got no session here, has done nothing wrong.
        server.doorkeeper.release(self, hasFailed: login.isInHandshake || machine.session != .none)
        server.connectionClosed(self)
    }
}
