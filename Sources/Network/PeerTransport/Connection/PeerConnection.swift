import Consensus
import CoreTypes
import NIOCore
import PosixIO
internal import TLS

/// One connection to a peer. It is the last handler in its channel's pipeline, and converts between bytes and messages
/// (frame bodies).
///
/// Thread: the transport's event loop.
final class PeerConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Phase {
        case handshake
        case established
        case ended
    }

    // The buffers that every frame touches skip run-time exclusivity checks. That is safe because their methods make no
    // callbacks.

    let transport: PeerTransport
    /// The replica that this side dialled, or nil for an incoming connection.
    let target: ReplicaID?
    private(set) var phase = Phase.handshake
    /// The peer's authenticated description, or nil during the handshake.
    var facts: PeerInfo?
    /// True once the channel is connected. Set by the transport.
    var isOpen = false
    /// True from the delegate's `peerConnected` until its `peerDisconnected`. Set by the transport.
    var isReported = false
    /// True while the connection is in the transport's list of connections to flush.
    var isMarked = false
    /// Whether a timer is set to flush held-back output.
    var hasFlushTimer = false
    /// When the connection was established, in nanoseconds of the monotonic clock.
    var establishedAt: Int64 = 0

    private(set) var encryption = LinkEncryption.none
    /// The peer's certificate, if certificates authenticate the connection.
    private(set) var certificate: X509Certificate?

    var context: ChannelHandlerContext?
    private var handshake: Handshake?
    /// The secret that the peer has proved.
    private(set) var secret: [UInt8]?
    private var timeout: Scheduled<Void>?
    /// The received bytes of an incomplete frame or handshake message.
    @exclusivity(unchecked) private var unread = ByteBuffer()
    /// The parts received so far of a message that was split into several frames.
    var parts = ByteBuffer()
    /// The queued output that has not been passed to the channel.
    @exclusivity(unchecked) var output = PeerOutput()
    /// Prevents reentry into `writeOutput`, because the channel may report writability during a write.
    var isWriting = false
    /// The size of the last batch passed to the channel. It counts towards the queue limit while the channel is
    /// blocked.
    var handedByteCount = 0
    /// The time of the last flush and the interval since the one before, in nanoseconds of the monotonic clock.
    var flushedAt: Int64 = .min / 2
    var flushInterval: Int64 = .max
    /// Holds back all output while the delegate decides whether to admit the peer.
    var isHeld = false
    var receivedFrames: UInt64 = 0
    var hasDelivered = false

    init(transport: PeerTransport, target: ReplicaID?) {
        self.transport = transport
        self.target = target
    }

    /// The address of the other side, for the log.
    var endpoint: String {
        guard let address = context?.channel.remoteAddress else { return "unknown" }
        return "\(address.ipAddress.map(HostAddress.unmapped) ?? "local"):\(address.port ?? 0)"
    }

    // MARK: Channel events

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        end(.closed)
        self.context = nil
    }

    func channelActive(context: ChannelHandlerContext) {
        guard phase == .handshake, transport.open(self) else { return }
        let milliseconds = transport.options.handshakeMillisecondsMax
        timeout = context.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) {
            self.end(.refused(.tooSlow(milliseconds: milliseconds)))
        }
        let awaitsTLS = transport.tls.map { target == nil || $0.isDialled } ?? false
        if !awaitsTLS { beginHandshake() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event as? TLSEvent {
        case .plain: beginHandshake()
        case .established(let shown?):
            (certificate, encryption) = (shown, .certificates)
            beginHandshake()
        case .established(nil) where encryption == .secret: advanceHandshake { $0.encrypted() }
        case .established(nil): end(.refused(.tls("the peer presented no certificate")))
        case .refused(let reason, let holder): end(.refused(.tls(reason + (holder.map { " (\($0))" } ?? ""))))
        case .beginning, nil: break
        }
    }

    private func beginHandshake() {
        guard phase == .handshake, let terms = transport.terms(for: self) else { return }
        var handshake = target.map { Handshake(dialling: $0, terms) } ?? Handshake(accepting: terms)
        takeOutput(of: &handshake)
        self.handshake = handshake
        writeOutput()
    }

    func channelInactive(context: ChannelHandlerContext) { end(.closed) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(.failed(socketErrorText(error))) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // SwiftNIO drains a socket within a write that has failed, and the delegate must not be reentered.
        guard !transport.isInCall else { return end(.closed) }
        var incoming = unwrapInboundIn(data)
        transport.counters.receivedByteCount += UInt64(incoming.readableBytes)
        if unread.readableBytes == 0 {
            consume(&incoming)
            keep(incoming)
        } else {
            // Move the buffer out of the property, so that reentrant calls do not see it while it is in use.
            var bytes = unread
            unread = ByteBuffer()
            bytes.writeBuffer(&incoming)
            consume(&bytes)
            keep(bytes)
        }
        noteUnread(unread.readableBytes)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        guard hasDelivered else { return }
        hasDelivered = false
        transport.readComplete()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable else { return }
        let isLong = output.hasWaiting
        writeOutput()
        if isLong { transport.reportProgress(self) }
    }

    // MARK: Receiving

    private func consume(_ buffer: inout ByteBuffer) {
        while phase == .handshake, buffer.readableBytes > 0 {
            guard takeHandshake(&buffer) else { break }
        }
        guard phase == .established else { return }
        let consumed = buffer.withUnsafeReadableBytes { takeFrames(RawSpan(_unsafeBytes: $0)) }
        buffer.moveReaderIndex(forwardBy: consumed)
    }

    /// Keeps the unconsumed bytes, and reserves capacity for the rest of their frame.
    private func keep(_ rest: ByteBuffer) {
        guard phase != .ended, rest.readableBytes > 0 else { return }
        var rest = rest
        if phase == .established, rest.readableBytes >= FrameHeader.byteCount {
            let whole = rest.withUnsafeReadableBytes { bytes in
                FrameHeader.byteCount + FrameHeader(RawSpan(_unsafeBytes: bytes), at: 0).bodyByteCount
            }
            rest.discardReadBytes()
            rest.reserveCapacity(whole)
        }
        unread = rest
    }

    // MARK: Handshake

    /// - Returns: false if the handshake needs more bytes to proceed.
    private func takeHandshake(_ buffer: inout ByteBuffer) -> Bool {
        var key: [UInt8]?
        let proceeds = advanceHandshake { handshake in
            let (outcome, byteCount) = buffer.withUnsafeReadableBytes { handshake.take(RawSpan(_unsafeBytes: $0)) }
            buffer.moveReaderIndex(forwardBy: byteCount)
            if case .startsTLS(let derived) = outcome { key = derived }
            return outcome
        }
        // All further bytes go through TLS, so plain text that was appended to the proof is never taken for a message.
        if let key { startTLS(key: key, received: buffer.readSlice(length: buffer.readableBytes) ?? ByteBuffer()) }
        return proceeds
    }

    /// - Returns: false if the handshake needs more bytes to proceed.
    @discardableResult
    private func advanceHandshake(_ step: (inout Handshake) -> Handshake.Outcome) -> Bool {
        guard var handshake else { return false }
        let outcome = step(&handshake)
        takeOutput(of: &handshake)
        self.handshake = handshake
        switch outcome {
        case .needsMore, .startsTLS: return false
        case .proceeded:
            if target != nil, let reason = handshake.unprovedFacts.flatMap(transport.reached) {
                end(.refused(.unwelcome(reason)))
            } else {
                writeOutput()
            }
        case .proved(let facts): establish(facts)
        case .refused(let refusal): end(.refused(refusal))
        }
        return true
    }

    private func startTLS(key: [UInt8], received: ByteBuffer) {
        encryption = .secret
        do {
            try context?.pipeline.syncOperations.startTLS(
                sharedKey: key, isClient: target == nil, received: received, before: self)
        } catch {
            end(.closed)
        }
    }

    private func takeOutput(of handshake: inout Handshake) {
        output.append(handshake.output)
        handshake.output = []
    }

    private func establish(_ facts: PeerInfo) {
        let replica = facts.identity.replica
        if let certificate,
            let reason = transport.tls?.refusal(
                of: certificate, as: facts.serverID, hosts: transport.hosts(of: replica))
        {
            return end(.refused(.tls(reason)))
        }
        timeout?.cancel()
        secret = handshake?.secret
        handshake = nil
        self.facts = facts
        phase = .established
        isHeld = true
        let reason = transport.welcome(self, facts)
        isHeld = false
        if let reason {
            end(.refused(.unwelcome(reason)))
        } else {
            writeOutput()
        }
    }

    // MARK: Closing

    /// Closes the connection and notifies the transport. Sends the peer a rejection where appropriate. Later calls do
    /// nothing.
    func end(_ reason: ConnectionEnd) {
        guard phase != .ended else { return }
        let reason = phase == .handshake && reason == .closed ? .refused(.cutShort) : reason
        phase = .ended
        timeout?.cancel()
        handshake = nil
        unread = ByteBuffer()
        parts = ByteBuffer()
        output = PeerOutput()
        transport.ended(self, reason)
        if case .refused(let refusal) = reason, refusal.isAnswered { write(rejection: "\(refusal)") }
        context?.close(promise: nil)
    }

    private func write(rejection text: String) {
        guard let context else { return }
        let builder = ByteBuilder(capacity: 320)
        Rejection.append(text, to: builder)
        context.writeAndFlush(
            wrapOutboundOut(ByteBuffer(bytes: builder.bytes.withUnsafeBytes { [UInt8]($0) })), promise: nil)
    }
}
