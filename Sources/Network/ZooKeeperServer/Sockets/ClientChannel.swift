import CoreTypes
import Gateway
import Logging
import NIOCore
internal import PeerTransport
internal import ReplicaEngine
import SystemPackage
internal import TLS
import ZooKeeperWire

/// The owner of a client's socket: the last handler of its channel, which carries the bytes of one `Connection`.
///
/// All reads and writes pass through this class, including those that bypass the channel's queue. It keeps them in order:
/// a write goes directly to the socket only while the channel holds no output.
///
/// Thread: the channel's event loop, which is the server's. Exclusivity checks are off for the reason given in `Connection`.
final class ClientChannel: ChannelDuplexHandler, ClientSocket {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Stage {
        /// The first bytes have not shown yet which protocol the client speaks.
        case identifying
        case frames
        /// The client gets a single response: to a four-letter word, or to a protocol that this port does not speak.
        case text
        /// The server has shut down its output after that response, and waits for the client to close.
        case lingering
    }

    private let server: ZooKeeperServer
    private let gateway: WireGateway
    private let sockets: ClientSockets
    let connection: Connection
    private(set) lazy var login = ConnectionLogin(connection, server)
    @exclusivity(unchecked) private var stage = Stage.identifying
    private var firstBytes = ByteBuffer()
    /// The channel's index in `ClientSockets`, which maintains it.
    var listIndex = 0

    @exclusivity(unchecked) private var context: ChannelHandlerContext?
    /// The socket, for reads and writes that bypass the channel. Nil with TLS, and if the socket is on a client loop.
    @exclusivity(unchecked) private(set) var descriptor: SystemPackage.FileDescriptor?
    /// With TLS: the handler that writes the encrypted bytes.
    private var directWrite: DirectWrite?
    /// The proxy channel, if the socket is on a client loop.
    private var relayed: RelayedChannel?
    /// The channel was given output and may not have written all of it.
    @exclusivity(unchecked) private var mayChannelHoldOutput = false
    /// Whether output waits in the server's `WideWrite`.
    @exclusivity(unchecked) private var isInWideWrite = false
    /// Set once the last output is queued.
    private var endTimer: Scheduled<Void>?

    /// A client is a slow reader from when its unread bytes exceed the high mark until they fall below the low mark.
    static let unreadMarks = ChannelOptions.Types.WriteBufferWaterMark(low: 256 << 10, high: 1 << 20)
    /// Longer output goes through the channel, whose writability events then show that the client is reading.
    private static let directByteCountMax = 2 << 20
    private static let keptByteCountMax = 1 << 16
    private static let patienceAfterAnswer = TimeAmount.seconds(1)
    /// How long a slow client may take to read its last replies.
    private static let patienceWithReader = TimeAmount.seconds(30)

    init(server: ZooKeeperServer, address: SocketAddress?) {
        (self.server, gateway, sockets) = (server, server.gateway, server.sockets)
        connection = Connection(
            gateway, address: ClientAddress(address), isLoginRequired: server.configuration.security.requiresLogin)
    }

    // MARK: The channel's calls

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelActive(context: ChannelHandlerContext) {
        descriptor = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            SystemPackage.FileDescriptor(rawValue: $0)
        }
        relayed = context.channel as? RelayedChannel
        sockets.add(self)
        connection.open(on: self)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        gateway.noteTime()
        var incoming = unwrapInboundIn(data)
        if descriptor != nil, !server.engine.isClustered { sockets.directReads.channelWasRead(at: gateway.now) }
        switch stage {
        case .frames where descriptor != nil: gateway.takeInput { receive(incoming) }
        case .frames: receive(incoming)
        case .identifying:
            firstBytes.writeBuffer(&incoming)
            identify()
        case .text, .lingering: gateway.statistics.receivedByteCount += UInt64(incoming.readableBytes)
        }
    }

    private func receive(_ bytes: ByteBuffer) {
        bytes.withUnsafeReadableBytes { connection.receive(RawSpan(_unsafeBytes: $0)) }
    }

    /// Input after a text request, such as the newline after a four-letter word, is read only to be discarded.
    func read(context: ChannelHandlerContext) { if stage != .frames || connection.mayRead() { context.read() } }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        connection.writabilityChanged(context.channel.isWritable)
    }

    /// Handles TLS events and half-closure.
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let event = event as? TLSEvent {
            if case .beginning = event {
                // From now on, no read or write may bypass the TLS handler.
                (descriptor, directWrite) = (nil, try? DirectWrite.install(in: context.channel))
            }
            return login.take(event)
        }
        guard case .inputClosed? = event as? ChannelEvent else { return context.fireUserInboundEventTriggered(event) }
        if stage == .lingering { close() } else { connection.inputEnded() }
    }

    func channelInactive(context: ChannelHandlerContext) { end() }

    func handlerRemoved(context: ChannelHandlerContext) { end() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        server.logger.debug(
            "connection failed", metadata: ["client": "\(connection.endpoint)", "error": "\(socketErrorText(error))"])
        close()
    }

    private func end() {
        guard context.take() != nil else { return }
        (descriptor, relayed) = (nil, nil)
        endTimer?.cancel()
        connection.socketClosed()
        server.admissionControl.release(login)
        server.channelClosed(self)
    }

    // MARK: Direct reads

    /// Whether `readDirectly` can handle this socket's input.
    var allowsDirectReads: Bool { connection.isReadHeld || descriptor != nil && connection.phase == .served }

    /// Reads the socket once, if the connection takes requests.
    ///
    /// - Returns: false at the end of the input or after an error, which the channel must then detect.
    func readDirectly(into buffer: inout ByteBuffer) -> Bool {
        guard let descriptor, !connection.isReadHeld, !connection.mustWait else { return true }
        guard buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0, { (try? descriptor.read(into: $0)) ?? 0 }) > 0
        else { return false }
        gateway.noteTime()
        gateway.statistics.directReadCount += 1
        receive(buffer)
        return true
    }

    // MARK: Other protocols

    private func identify() {
        guard let kind = FirstBytes(firstBytes, frameByteCountMax: server.configuration.frameByteCountMax) else {
            return
        }
        let bytes = exchange(&firstBytes, with: ByteBuffer())
        if case .frame = kind {
            stage = .frames
            return receive(bytes)
        }
        stage = .text
        gateway.statistics.receivedByteCount += UInt64(bytes.readableBytes)
        // The connection must stay open until the response is ready.
        _ = connection.holdOutput()
        connection.finish()
        server.answer(kind, from: connection, closed: context?.channel.closeFuture) { [self] response in
            guard context != nil else { return }
            gateway.statistics.sentByteCount += UInt64(response.readableBytes)
            writeToChannel(response)
            connection.releaseOutput()
        }
    }

    // MARK: ClientSocket

    func write(_ bytes: RawSpan) -> Bool {
        endWideWrite()
        let wasEmpty = isChannelEmpty()
        var writtenCount = 0
        // The channel would add a quarter to the cost of a small write, and a copy to a large one.
        if wasEmpty, let descriptor, bytes.byteCount < Self.directByteCountMax {
            isInWideWrite = sockets.collect(bytes, of: self, to: descriptor)
            // After an error, the channel's own write fails too and closes it.
            writtenCount = isInWideWrite ? bytes.byteCount : bytes.withUnsafeBytes { (try? descriptor.write($0)) ?? 0 }
        }
        guard writtenCount < bytes.byteCount else { return wasEmpty }
        // A channel with a backlog retains the buffers that it is given but counts only their contents, so a large shared
        // buffer would hold memory that no limit accounts for.
        let sharesBuffer = wasEmpty && relayed == nil
        var buffer = sharesBuffer ? exchange(&sockets.spareBuffer, with: ByteBuffer()) : ByteBuffer()
        buffer.clear(minimumCapacity: bytes.byteCount - writtenCount)
        buffer.writeBytes(bytes.extracting(droppingFirst: writtenCount))
        writeToChannel(buffer)
        if sharesBuffer, buffer.capacity <= Self.keptByteCountMax { sockets.spareBuffer = buffer }
        return wasEmpty
    }

    func write(_ blocks: [any OutputBlock]) -> Bool {
        endWideWrite()
        let wasEmpty = isChannelEmpty()
        mayChannelHoldOutput = true
        for block in blocks {
            guard let block = block as? ChannelBlock else { invariantBroken("a block of another host", #fileID, #line) }
            context?.write(wrapOutboundOut(block.bytes), promise: nil)
        }
        context?.flush()
        return wasEmpty
    }

    private func writeToChannel(_ bytes: ByteBuffer) {
        mayChannelHoldOutput = true
        context?.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
    }

    private func isChannelEmpty() -> Bool {
        if mayChannelHoldOutput { mayChannelHoldOutput = directWrite.map { !$0.isEmpty } ?? (unwrittenByteCount > 0) }
        return !mayChannelHoldOutput
    }

    /// Completes this socket's collected write, which must precede any other use of the socket.
    private func endWideWrite() { if isInWideWrite { sockets.writeCollected() } }

    /// Called after the collected write, with the bytes that the socket did not take.
    func wideWriteEnded(rest: ByteBuffer?) {
        isInWideWrite = false
        if let rest { writeToChannel(rest) }
    }

    var unwrittenByteCount: Int {
        guard mayChannelHoldOutput else { return 0 }
        return relayed?.unwrittenByteCount ?? (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes))
            ?? 0
    }

    func resumeReading() { context?.read() }

    func finish() {
        guard let context, endTimer == nil else { return }
        if login.isInHandshake { return close() }
        endWideWrite()
        close(after: Self.patienceWithReader)
        // The empty write completes after all earlier writes.
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).assumeIsolated().whenComplete { [self] _ in
            guard stage == .text else { return close() }
            // Give the client a moment to close first. Closing with unread input would reset the connection and discard
            // the response.
            stage = .lingering
            self.context?.close(mode: .output, promise: nil)
            close(after: Self.patienceAfterAnswer)
        }
    }

    private func close(after patience: TimeAmount) {
        endTimer?.cancel()
        endTimer = context?.eventLoop.assumeIsolated().scheduleTask(in: patience) { self.close() }
    }

    func close() {
        endWideWrite()
        context?.close(promise: nil)
    }

    func admitSession() -> Bool { !connection.isLoginRequired || server.admissionControl.admit(login) }

    func authenticate(_ header: RequestHeader, body: RawSpan) { login.take(header, body: body) }
}

/// A large reply in the form that a channel writes without a copy.
struct ChannelBlock: OutputBlock {
    private(set) var bytes = ByteBuffer()
    var byteCount: Int { bytes.readableBytes }

    init(_ reply: RawSpan) { bytes.writeBytes(reply) }
}
