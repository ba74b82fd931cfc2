import CoreTypes
import Logging
import NIOCore
internal import PeerTransport
import ReplicaEngine
import SystemPackage
import ZnodeTree
import ZooKeeperWire

/// From results to bytes.
extension ClientConnection {
    /// Adds a reply to what leaves with this turn.
    func reply(
        _ operation: OpCode, xid: Int32, zxid: Int64, error: ErrorCode = .ok, body: RawSpan, receivedAt: Int64
    ) {
        // A ping is answered with the xid of pings, whatever it came with.
        let answeredXid = operation == .ping ? SpecialXid.ping : xid
        output.append(replyTo: answeredXid, zxid: zxid, error: error, bodyByteCount: body.byteCount)
        output.append(body)
        replied(operation, xid: xid, zxid: zxid, bodyByteCount: body.byteCount, receivedAt: receivedAt)
    }

    /// Counts a reply that stands in the output, or several of which this is the last.
    @inline(__always)
    func replied(_ operation: OpCode, xid: Int32, zxid: Int64, bodyByteCount: Int, receivedAt: Int64, count: UInt64 = 1)
    {
        answerByteCount += bodyByteCount
        if operation != .ping { statistics.lastOperation = operation }
        statistics.lastXid = xid
        statistics.lastZxid = zxid
        statistics.sent += count
        let isWrite = if operation != .getData, case .write = RequestKind(operation) { true } else { false }
        server.noteReply(self, isWrite: isWrite, receivedAt: receivedAt, count: count)
        server.mark(self)
    }

    /// A reply that has no body; `ok` for what succeeded and has none.
    func fail(_ operation: OpCode, xid: Int32, error: ErrorCode, receivedAt: Int64) {
        let zxid: Int64
        switch (operation, error) {
        case (.auth, _), (_, .authFailed), (_, .sessionClosedRequireSASLAuth): zxid = 0
        // As ZooKeeper answers what it does not know.
        case (_, .unimplemented) where RequestKind(operation) == .unknown: zxid = -1
        default: zxid = engine.appliedWireZxid
        }
        reply(operation, xid: xid, zxid: zxid, error: error, body: RawSpan(), receivedAt: receivedAt)
    }

    /// The answer to the first frame.
    func answer(connect response: ConnectResponse) {
        let scratch = server.scratch
        scratch.removeAll()
        response.encode(into: scratch)
        output.append(juteBuffer: scratch.bytes)
        statistics.sent += 1
        server.statistics.sent += 1
        server.mark(self)
    }

    // MARK: What the engine says

    /// A command of this connection was applied.
    func applied(_ result: CommandResult, body: RawSpan) {
        guard let request = machine.applied(sequence: result.sequence) else {
            if machine.phase != .closed { cutOff("command \(result.sequence) was answered out of order") }
            return
        }
        reply(
            request.operation, xid: request.xid, zxid: result.zxid.wireValue, error: result.error, body: body,
            receivedAt: request.receivedAt)
        if request.operation == .reconfig, result.error == .ok { server.holdAnswers(of: self) }
        // Reads that waited for this reply are executed when the slot is delivered: now they would show changes whose
        // events have not been sent.
        if inPlace(&machine, { $0.isReady }) { server.resuming.append(self) }
        if isReadHeld { resumeReading() }
    }

    /// All results and events of a slot are delivered: executes the reads that waited for that.
    func resume() {
        if lifecycle.state == .starting { consumeUnread() }
        proceed()
    }

    /// What a sync or a linearizable read waited for is applied: the one has its path echoed, the other is executed.
    func reached(token: UInt64) {
        guard let request = machine.reached(token: token) else {
            if machine.phase != .closed { cutOff("a sync was answered out of order") }
            return
        }
        let body = kept.popFirst()
        if request.operation == .sync {
            pendingSyncCount -= 1
            answer(sync: request, body: body.span.bytes)
        } else {
            guard hasRoomForAnswer() else { return }
            execute(
                request.operation, xid: request.xid, body: body.span.bytes, receivedAt: request.receivedAt)
        }
        proceed()
    }

    private func answer(sync request: Outstanding, body: RawSpan) {
        var reader = JuteReader(body)
        guard let sync = try? PathRequest(from: &reader, hasWatch: false) else {
            return fail(.sync, xid: request.xid, error: .marshallingError, receivedAt: request.receivedAt)
        }
        let scratch = server.scratch
        scratch.removeAll()
        scratch.append(juteString: sync.path)
        reply(
            .sync, xid: request.xid, zxid: engine.appliedWireZxid, body: scratch.bytes, receivedAt: request.receivedAt)
    }

    private static let unreadAnswerByteCountMax = 1 << 30

    /// Whatever waited for one moment must be answered in it: but not in one piece of memory, nor without end.
    ///
    /// - Returns: false if the connection has ended.
    private func hasRoomForAnswer() -> Bool {
        // To write the last answers ends the connection: this one is to be among them.
        guard output.count >= Self.outputByteCountPause, !isFinished else { return true }
        flush()
        if unreadByteCount > Self.unreadAnswerByteCountMax {
            cutOff("\(unreadByteCount) bytes of answers that were asked for at once")
        }
        return machine.phase != .closed
    }

    /// Executes and answers the requests that waited only for those before them, then reads on.
    func proceed() {
        while let request = machine.nextReady() {
            switch request.awaits {
            case .turnToFail(let error):
                fail(request.operation, xid: request.xid, error: error, receivedAt: request.receivedAt)
            case .turn:
                let body = kept.popFirst()
                guard hasRoomForAnswer() else { return }
                execute(
                    request.operation, xid: request.xid, body: body.span.bytes,
                    receivedAt: request.receivedAt)
            case .command, .barrier:
                invariantBroken("a request that still waits was named ready", #fileID, #line)
            }
        }
        if lifecycle.isPaused { server.noteInput(of: self) }
        if isReadHeld { resumeReading() }
    }

    /// The session was opened or attached, or is no longer this connection's.
    func sessionEvent(_ event: SessionEvent) {
        switch event.kind {
        case .opened, .attached:
            guard machine.phase == .connecting else { return }
            answer(
                connect: machine.connected(
                    session: event.session, timeoutMilliseconds: event.timeoutMilliseconds))
            lifecycle.handle(.sessionEstablished)
            server.resuming.append(self)
        case .refused:
            guard machine.phase == .connecting else { return }
            answer(connect: machine.refused())
        case .closed:
            // The reply to closeSession comes after this event; anything else that closed it ends here.
            if machine.phase != .closing { end(because: "the session was closed") }
        case .expired:
            end(because: "the session expired")
        case .moved:
            end(because: "the session moved to another connection")
        }
    }

    private func end(because reason: String) {
        guard machine.phase != .closed else { return }
        server.endings.note(
            "connection ends", reason, client: "\(endpoint), session \(hexadecimal(machine.session))")
        flush()
        closeChannel()
    }

    // MARK: The channel

    /// Writes what gathered; closes the channel if nothing is left to come.
    func flush() {
        guard let context, !isOutputHeld else { return }
        if output.count > 0 {
            server.statistics.sentByteCount += UInt64(output.count)
            let isChannelEmpty = isChannelEmpty()
            // It has taken all answers before these.
            if isChannelEmpty { answerByteCount = min(answerByteCount, output.count) }
            let written = isChannelEmpty && output.count <= Self.byteCountPastChannelMax ? writePastChannel() : 0
            if written < output.count {
                writeToChannel(context, from: written, isChannelEmpty: isChannelEmpty)
            } else {
                output.removeAll()
            }
        }
        if isFinished { endChannel(context) }
    }

    private func writeToChannel(_ context: ChannelHandlerContext, from start: Int, isChannelEmpty: Bool) {
        mayChannelHoldOutput = true
        let output = output
        var bytes = ByteBuffer()
        // A channel that is behind keeps what it gets, and must not keep more memory than the bytes that it counts.
        if isChannelEmpty, relayed == nil { swap(&bytes, &server.channelBytes) }
        bytes.clear(minimumCapacity: output.count - start)
        bytes.writeBytes(output.bytes.extracting(droppingFirst: start))
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
        if isChannelEmpty, relayed == nil, bytes.capacity <= Self.keptByteCountMax { server.channelBytes = bytes }
        output.removeAll(keepingAtMost: Self.keptByteCountMax)
        if directWrite?.isEmpty != true, !context.channel.isWritable { checkUnreadReplies() }
    }

    /// Most replies are small, and the socket takes them at once: then the way through the channel would cost a quarter
    /// as much as the write itself.
    ///
    /// - Returns: how many bytes the socket took. An error shows again when the channel writes, and ends it.
    private func writePastChannel() -> Int {
        guard let descriptor else { return 0 }
        let output = output
        return output.bytes.withUnsafeBytes { (try? descriptor.write($0)) ?? 0 }
    }

    private static let keptByteCountMax = 1 << 16
    private static let byteCountPastChannelMax = 1 << 14

    /// Whether everything has left that the channel was given: only then may others write to the socket.
    private func isChannelEmpty() -> Bool {
        if let directWrite { return directWrite.isEmpty }
        guard mayChannelHoldOutput else { return true }
        mayChannelHoldOutput = unreadByteCount > 0
        return !mayChannelHoldOutput
    }

    /// Gives what gathered to `wide` to write, if there is little of it and nothing else to be done with the channel.
    func hasHandedOver(to wide: WideWrite<ClientConnection>) -> Bool {
        let output = output
        let byteCount = output.count
        guard byteCount > 0, byteCount <= WideWrite<ClientConnection>.outputByteCountMax, machine.phase == .served,
            context != nil, !isOutputHeld, let descriptor, isChannelEmpty()
        else { return false }
        wide.add(output.bytes, of: self, to: descriptor)
        server.statistics.sentByteCount += UInt64(byteCount)
        output.removeAll()
        isMarked = false
        return true
    }

    /// The socket did not take this: it goes the usual way.
    func takeBack(_ rest: ByteBuffer) {
        server.statistics.sentByteCount -= UInt64(rest.readableBytes)
        output.append(rest.readableBytesSpan)
        isMarked = true
    }

    /// What the channel holds because the client does not take it.
    private var unreadByteCount: Int {
        if let relayed { return relayed.unwrittenByteCount }
        return (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
    }

    private func checkUnreadReplies() {
        let unreadByteCount = unreadByteCount
        // Answers are as many as there were requests, and no more are taken.
        if unreadByteCount - answerByteCount > server.configuration.unreadReplyByteCountMax {
            cutOff("\(unreadByteCount) bytes were left unread")
        }
    }
}

/// Frames for clients.
extension ByteBuilder {
    /// The length and the header of a reply.
    @inline(__always)
    func append(replyTo xid: Int32, zxid: Int64, error: ErrorCode, bodyByteCount: Int) {
        reserve(20 + bodyByteCount)
        append(byteCount: 20) { place in
            place.storeBytes(of: Int32(truncatingIfNeeded: 16 + bodyByteCount).bigEndian, as: Int32.self)
            place.storeBytes(of: xid.bigEndian, toByteOffset: 4, as: Int32.self)
            place.storeBytes(of: zxid.bigEndian, toByteOffset: 8, as: Int64.self)
            place.storeBytes(of: error.rawValue.bigEndian, toByteOffset: 16, as: Int32.self)
        }
    }

    /// Puts the length before a reply whose body was not known when it was begun.
    ///
    /// - Returns: how many bytes the body has.
    @inline(__always)
    func endReply(at start: Int) -> Int {
        overwrite(at: start, bigEndian: Int32(truncatingIfNeeded: count - start - 4))
        return count - start - 20
    }

    /// A watch event: length, header, record.
    func append(event type: WatchEventType, path: RawSpan, zxid: Int64) {
        let byteCount = WatcherEvent.byteCount(pathByteCount: path.byteCount)
        append(replyTo: SpecialXid.notification, zxid: zxid, error: .ok, bodyByteCount: byteCount)
        WatcherEvent(type: type, path: path).encode(into: self)
    }
}
