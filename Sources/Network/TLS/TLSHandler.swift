internal import NIOCore
internal import SystemPackage

/// Runs a `TLSConnection` on a channel, and reports the outcome of its handshake as a `TLSEvent`.
///
/// Closing never waits for the peer's close_notify: the protocols above frame their messages, so truncation is detected there.
final class TLSHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private enum Phase {
        case handshake
        case established(isInputOpen: Bool, isOutputOpen: Bool)
        case closed
    }

    private let connection: TLSConnection
    private var phase = Phase.handshake
    /// Plaintext that the next handler has not been given yet.
    private var undelivered: ByteBuffer?
    /// Plaintext that waits for a flush or for the end of the handshake. `unsentPromise` completes when all of it is
    /// written.
    private var unsent: [ByteBuffer] = []
    private var unsentPromise: EventLoopPromise<Void>?

    init(_ connection: TLSConnection) { self.connection = connection }

    // MARK: Inbound

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        receive(ByteBuffer(), context)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { receive(unwrapInboundIn(data), context) }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return context.fireUserInboundEventTriggered(event) }
        endInput(context)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        let reason = (error as? IOError).map { "\(Errno(rawValue: $0.errnoCode))" }
        fail(.init(reason: reason ?? "\(error)"), context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if case .handshake = phase { fail(TLSConnection.closedInHandshake, context) }
        end()
        context.fireChannelInactive()
    }

    func handlerRemoved(context: ChannelHandlerContext) { end() }

    // Every call into the pipeline can close the channel, so the phase is checked again after each one. A failed write
    // also makes NIO read the socket's remaining input, which re-enters this function. To keep events and data in
    // order, the plaintext is therefore queued first, and nothing is written before the `established` event has been
    // fired.
    private func receive(_ bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        switch phase {
        case .closed, .established(isInputOpen: false, _): return
        case .handshake, .established: break
        }
        let received = connection.receive(bytes)
        if received.plaintext.readableBytes > 0 { undelivered.setOrWriteImmutableBuffer(received.plaintext) }
        if received.isNewlyEstablished {
            // After a failure OpenSSL must not be asked to encrypt.
            phase = .established(isInputOpen: true, isOutputOpen: received.failure == nil)
            context.fireUserInboundEventTriggered(TLSEvent.established(connection.peer))
        }
        if let failure = received.failure { return fail(failure, context) }
        if case .established = phase, let plaintext = undelivered.take() { context.fireChannelRead(NIOAny(plaintext)) }
        if received.isNewlyEstablished { flush(context: context) } else { writeOutput(context) }
        if received.isEnd {
            context.fireChannelReadComplete()
            endInput(context)
        }
    }

    /// The peer sent close_notify, or shut down its side of the socket.
    private func endInput(_ context: ChannelHandlerContext) {
        if case .handshake = phase { return fail(TLSConnection.closedInHandshake, context) }
        guard case .established(isInputOpen: true, let isOutputOpen) = phase else { return }
        phase = .established(isInputOpen: false, isOutputOpen: isOutputOpen)
        if isOutputOpen, (try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) == true {
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else {
            close(context: context, mode: .all, promise: nil)
        }
    }

    private func fail(_ failure: TLSConnection.Failure, _ context: ChannelHandlerContext) {
        let former = phase
        end()
        switch former {
        case .closed: return
        case .handshake:
            context.fireUserInboundEventTriggered(TLSEvent.refused(reason: failure.reason, holder: failure.holder))
        case .established: context.fireErrorCaught(TLSError(failure.reason))
        }
        close(context: context, mode: .all, promise: nil)
    }

    private func end() {
        phase = .closed
        discardUnsent()
    }

    // MARK: Outbound

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        unsent.append(unwrapOutboundIn(data))
        unsentPromise.setOrCascade(to: promise)
    }

    func flush(context: ChannelHandlerContext) {
        switch phase {
        case .handshake: return
        case .closed, .established(_, isOutputOpen: false): return discardUnsent()
        case .established: break
        }
        do throws(TLSConnection.Failure) {
            try connection.send(unsent)
        } catch {
            return fail(error, context)
        }
        unsent.removeAll(keepingCapacity: true)
        writeOutput(context, promise: unsentPromise.take())
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .output { flush(context: context) }
        if case .established(let isInputOpen, isOutputOpen: true) = phase {
            connection.shutDown()
            if mode == .output, isInputOpen {
                phase = .established(isInputOpen: true, isOutputOpen: false)
                let written = context.eventLoop.makePromise(of: Void.self)
                written.futureResult.assumeIsolated().whenComplete { _ in context.close(mode: mode, promise: promise) }
                return writeOutput(context, promise: written)
            }
        }
        end()
        // Write OpenSSL's last output, an alert or close_notify, before closing.
        writeOutput(context)
        context.close(promise: promise)
    }

    /// - Parameter promise: completes after all earlier output, even if there is nothing new.
    private func writeOutput(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>? = nil) {
        let output = connection.takeOutput()
        if output.readableBytes > 0 || promise != nil { context.writeAndFlush(NIOAny(output), promise: promise) }
    }

    private func discardUnsent() {
        unsent.removeAll()
        unsentPromise.take()?.fail(ChannelError.ioOnClosedChannel)
    }
}
