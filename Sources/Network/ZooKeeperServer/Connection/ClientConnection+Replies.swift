import CoreTypes
import Logging
import NIOCore
internal import PeerTransport
import ReplicaEngine
import SystemPackage
import ZnodeTree
import ZooKeeperWire

/// Encodes and writes replies.
extension ClientConnection {
    /// Appends a reply to the output, which is written in this event-loop iteration.
    func reply(
        _ operation: OpCode, xid: Int32, zxid: Int64, error: ErrorCode = .ok, body: RawSpan, receivedAt: Int64
    ) {
        // A reply to a ping always has the ping xid, whatever xid the request had.
        let answeredXid = operation == .ping ? SpecialXid.ping : xid
        output.append(replyTo: answeredXid, zxid: zxid, error: error, bodyByteCount: body.byteCount)
        output.append(body)
        replied(operation, xid: xid, zxid: zxid, bodyByteCount: body.byteCount, receivedAt: receivedAt)
    }

    /// Updates the statistics for `count` replies that are already in the output. The other arguments describe the last
    /// one.
    @inline(__always)
    func replied(_ operation: OpCode, xid: Int32, zxid: Int64, bodyByteCount: Int, receivedAt: Int64, count: UInt64 = 1)
    {
        answerByteCount += bodyByteCount
        trace.end(operation, xid: xid, replyByteCount: bodyByteCount, receivedAt: receivedAt, of: self)
        throttle?.charge(byteCount: bodyByteCount, at: server.now)
        if operation != .ping { statistics.lastOperation = operation }
        statistics.lastXid = xid
        statistics.lastZxid = zxid
        statistics.sent += count
        let isWrite = if operation != .getData, case .write = RequestKind(operation) { true } else { false }
        server.noteReply(self, isWrite: isWrite, receivedAt: receivedAt, count: count)
        server.mark(self)
    }

    /// Appends a reply without a body. `error` is `ok` for a successful request that returns nothing.
    func fail(_ operation: OpCode, xid: Int32, error: ErrorCode, receivedAt: Int64) {
        let zxid: Int64
        switch (operation, error) {
        case (.auth, _), (_, .authFailed), (_, .sessionClosedRequireSASLAuth): zxid = 0
        // ZooKeeper answers an unknown operation with zxid -1.
        case (_, .unimplemented) where RequestKind(operation) == .unknown: zxid = -1
        default: zxid = engine.appliedWireZxid
        }
        reply(operation, xid: xid, zxid: zxid, error: error, body: RawSpan(), receivedAt: receivedAt)
    }

    /// Appends the response to the connect request.
    func answer(connect response: ConnectResponse) {
        let scratch = server.scratch
        scratch.removeAll()
        response.encode(into: scratch)
        output.append(juteBuffer: scratch.bytes)
        statistics.sent += 1
        server.statistics.sent += 1
        server.mark(self)
    }

    // MARK: Callbacks from the engine

    /// A command of this connection was applied.
    func applied(_ result: CommandResult, body: RawSpan) {
        guard let request = machine.applied(sequence: result.sequence) else {
            if machine.phase != .closed { cutOff("command \(result.sequence) was answered out of order") }
            return
        }
        reply(
            request.operation, xid: request.xid, zxid: result.zxid.wireValue, error: result.error, body: body,
            receivedAt: request.receivedAt)
        submittedByteCount -= submittedByteCount / max(submittedCount, 1)
        submittedCount -= 1
        if request.operation == .reconfig, result.error == .ok { server.holdAnswers(of: self) }
        // Reads that waited for this reply run after the whole slot is delivered. Running them now would show changes
        // whose watch events have not been sent.
        if inPlace(&machine, { $0.isReady }) { server.resuming.append(self) }
        if lifecycle.isPaused, !isDelayed { server.noteInput(of: self) }
        if isReadHeld { resumeReading() }
    }

    /// Called after all results and watch events of a slot have been delivered. Executes the requests of this
    /// connection that waited for the end of the slot.
    func resume() {
        if lifecycle.state == .starting { consumeUnread() }
        proceed()
    }

    /// Called when the barrier of a `sync` or a linearizable read is reached. Answers the `sync`, or executes the read.
    func reached(token: UInt64) {
        guard let request = machine.reached(token: token) else {
            if machine.phase != .closed { cutOff("a sync was answered out of order") }
            return
        }
        let body = kept.popFirst(of: request.operation)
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

    /// Flushes the output between two replies if it has grown large, and drops the connection if the client leaves too
    /// much unread. Reads that waited for the same write must all be answered now, before the tree changes again, so
    /// pausing is not an option, but their replies must not fill one buffer or grow without limit.
    ///
    /// - Returns: false if the connection has closed.
    private func hasRoomForAnswer() -> Bool {
        // Flushing a finished connection would close it before this reply is appended.
        guard output.count >= Self.outputByteCountPause, !isFinished else { return true }
        flush()
        let unreadByteCount = largeReads.reduce(unreadByteCount + output.count) { $0 + $1.byteCount }
        if unreadByteCount > Self.unreadAnswerByteCountMax {
            cutOff("too much output: \(unreadByteCount) bytes of replies were requested at once")
        }
        return machine.phase != .closed
    }

    /// Executes and answers the requests that waited only for earlier ones, then resumes reading.
    func proceed() {
        while let request = machine.nextReady() {
            switch request.awaits {
            case .turnToFail(let error):
                fail(request.operation, xid: request.xid, error: error, receivedAt: request.receivedAt)
            case .turn:
                let body = kept.popFirst(of: request.operation)
                guard hasRoomForAnswer() else { return }
                execute(
                    request.operation, xid: request.xid, body: body.span.bytes,
                    receivedAt: request.receivedAt)
            case .command, .barrier:
                invariantBroken("nextReady returned a request that is still waiting", #fileID, #line)
            }
        }
        if lifecycle.isPaused { server.noteInput(of: self) }
        if isReadHeld { resumeReading() }
    }

    /// Called when the session was opened or attached, or no longer belongs to this connection.
    func sessionEvent(_ event: SessionEvent) {
        switch event.kind {
        case .opened, .attached:
            guard machine.phase == .connecting else { return }
            lease = SessionLease(
                event.session, timeoutMilliseconds: event.timeoutMilliseconds, requestedAt: connectedAt)
            // The client cannot ping before it has this response, however long the command took.
            heardFromClient(isTraffic: false)
            answer(
                connect: machine.connected(
                    session: event.session, timeoutMilliseconds: event.timeoutMilliseconds))
            if event.kind == .opened { server.clientLog.opened(self) }
            lifecycle.handle(.sessionEstablished)
            server.resuming.append(self)
        case .refused:
            guard machine.phase == .connecting else { return }
            answer(connect: machine.refused())
        case .closed:
            // After a `closeSession` request, the reply follows this event. For any other cause, close the connection
            // now.
            if machine.phase == .closing { lease = nil } else { end(because: "session closed") }
        case .expired:
            end(because: "session expired")
        case .moved:
            end(because: "session moved to another connection")
        }
    }

    private func end(because reason: String) {
        guard machine.phase != .closed else { return }
        server.endings.note(
            "connection closed", reason, client: "\(endpoint), session \(hexadecimal(machine.session))")
        flush()
        closeChannel()
    }

    // MARK: The channel

    /// Writes the pending output, and closes the channel if the connection is finished.
    func flush() {
        guard let context, !isOutputHeld, output.count == 0 && largeReads.isEmpty || mayWrite(),
            largeReads.isEmpty || flushLargeReads(context)
        else { return }
        if output.count > 0 {
            server.statistics.sentByteCount += UInt64(output.count)
            let isChannelEmpty = isChannelEmpty()
            // If the channel is empty, the socket has accepted all earlier replies, so only the pending output still
            // counts as unread.
            if isChannelEmpty { answerByteCount = min(answerByteCount, output.count) }
            let written = isChannelEmpty && output.count < Self.outputByteCountPause ? writePastChannel() : 0
            if written < output.count {
                writeToChannel(context, from: written, isChannelEmpty: isChannelEmpty)
            } else {
                // A connection that has yielded needs its buffer again at once.
                output.removeAll(keepingAtMost: isQueued ? Self.outputByteCountPause : Self.keptByteCountMax)
            }
        }
        if isFinished { endChannel(context) }
    }

    /// Writes the output up to the first large read that is still in progress. Returns whether there is none.
    private func flushLargeReads(_ context: ChannelHandlerContext) -> Bool {
        while let read = largeReads.first {
            if read.reply != nil { largeReads.removeFirst() }
            for bytes in [exchange(&read.earlierOutput, with: ByteBuffer()), read.reply ?? ByteBuffer()]
            where bytes.readableBytes > 0 {
                mayChannelHoldOutput = true
                server.statistics.sentByteCount += UInt64(bytes.readableBytes)
                context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
            }
            if read.reply == nil { return false }
        }
        server.heavyClients.add(self, server)
        return self.context != nil
    }

    private func writeToChannel(_ context: ChannelHandlerContext, from start: Int, isChannelEmpty: Bool) {
        mayChannelHoldOutput = true
        let output = output
        var bytes = ByteBuffer()
        // Reuse the server's shared buffer only if the channel has no backlog. A channel with a backlog retains the
        // buffers that it is given but counts only their contents, so a large shared buffer would hold memory that no
        // limit accounts for.
        if isChannelEmpty, relayed == nil { swap(&bytes, &server.channelBytes) }
        bytes.clear(minimumCapacity: output.count - start)
        bytes.writeBytes(output.bytes.extracting(droppingFirst: start))
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
        if isChannelEmpty, relayed == nil, bytes.capacity <= Self.keptByteCountMax { server.channelBytes = bytes }
        output.removeAll(keepingAtMost: Self.keptByteCountMax)
        if directWrite?.isEmpty != true, !context.channel.isWritable { checkUnreadReplies() }
    }

    /// Writes directly to the socket. Most replies are accepted at once. The channel pipeline would add a quarter to the
    /// cost of a small write, and a copy to a large one. Output that has paused the connection must use the channel.
    ///
    /// - Returns: the number of bytes written. After an error, the channel's own write fails too and closes it.
    private func writePastChannel() -> Int {
        guard let descriptor else { return 0 }
        let output = output
        return output.bytes.withUnsafeBytes { (try? descriptor.write($0)) ?? 0 }
    }

    private static let keptByteCountMax = 1 << 16

    /// Whether the channel has written all of its output. Only then may a write bypass it.
    private func isChannelEmpty() -> Bool {
        if let directWrite { return directWrite.isEmpty }
        guard mayChannelHoldOutput else { return true }
        mayChannelHoldOutput = unreadByteCount > 0
        return !mayChannelHoldOutput
    }

    /// Passes the pending output to `wide` if it is small and the channel is idle. Returns whether it did.
    func hasHandedOver(to wide: WideWrite<ClientConnection>) -> Bool {
        let output = output
        let byteCount = output.count
        guard byteCount > 0, byteCount <= WideWrite<ClientConnection>.outputByteCountMax, machine.phase == .served,
            context != nil, !isOutputHeld, largeReads.isEmpty, let descriptor, isChannelEmpty(), mayWrite()
        else { return false }
        wide.add(output.bytes, of: self, to: descriptor)
        server.statistics.sentByteCount += UInt64(byteCount)
        output.removeAll()
        isMarked = false
        return true
    }

    /// Takes back the bytes that `WideWrite` could not write, so that the channel writes them.
    func takeBack(_ rest: ByteBuffer) {
        server.statistics.sentByteCount -= UInt64(rest.readableBytes)
        output.append(rest.readableBytesSpan)
        isMarked = true
    }

    /// The bytes that the channel buffers because the client is not reading.
    private var unreadByteCount: Int {
        if let relayed { return relayed.unwrittenByteCount }
        return (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
    }

    func checkUnreadReplies() {
        let unreadByteCount = unreadByteCount + output.count
        // Only watch events count against the limit. Replies are bounded, because a slow reader's requests are paused.
        if unreadByteCount - answerByteCount > server.configuration.unreadReplyByteCountMax {
            cutOff("the client is reading too slowly: \(unreadByteCount) bytes are unread")
        }
    }
}

/// Encodes the frames that the server sends to clients.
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

    /// Fills in the length of a reply whose body size was unknown when its header was appended.
    ///
    /// - Returns: the size of the body.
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
