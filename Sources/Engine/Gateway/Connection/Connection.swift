package import CoreTypes
internal import Logging
internal import ReplicaEngine
internal import ZnodeTree
package import ZooKeeperWire

/// One client connection, without its socket: bytes and the engine's results in, bytes and commands out.
///
/// `ConnectionStateMachine` holds the ordering rules, `RequestDecoder` finds the next request that may run, and this class
/// executes the decisions of both. Replies accumulate in `output` and leave in one write, either after the input or at
/// the end of the turn.
///
/// Run-time exclusivity checks are off for the properties that every request touches, because they are expensive. These
/// properties are values whose methods make no callbacks, so accesses cannot overlap.
package final class Connection {
    let gateway: WireGateway
    /// Cached from `gateway` to avoid retain/release on every request.
    let engine: ReplicaEngine
    /// Nil unless the socket is open.
    private var socket: (any ClientSocket)?
    package let address: ClientAddress
    @safe @exclusivity(unchecked) package var identities: ClientIdentities
    /// Whether the connection lacks a required identity, so that only authentication requests are answered.
    @safe @exclusivity(unchecked) package var isLoginRequired: Bool
    @safe @exclusivity(unchecked) var machine = ConnectionStateMachine()
    /// Binds this connection to its session; `.none` before the connect request.
    @safe @exclusivity(unchecked) package internal(set) var attachment = AttachmentID.none
    /// Nil without a session, and for a read-only session, which no leader can expire.
    @safe @exclusivity(unchecked) var lease: SessionLease?

    @safe @exclusivity(unchecked) package internal(set) var wait: Wait?
    @safe @exclusivity(unchecked) private(set) var input = InputBuffer()
    @safe @exclusivity(unchecked) var intake = Intake()
    /// The bodies of requests that wait for earlier ones.
    @safe @exclusivity(unchecked) private(set) var kept = KeptRequests()
    @safe @exclusivity(unchecked) var writes = WritesInFlight()
    let reads: LocalReads
    /// Nil if the server has neither rate limits nor an audit log.
    @safe @exclusivity(unchecked) var throttle: ConnectionThrottle?
    let outbox = Outbox()
    /// Cached from `outbox`.
    let output: ByteBuilder

    @safe @exclusivity(unchecked) package var statistics: ConnectionStatistics
    let trace = RequestTrace()
    /// A cache that `ClientNames` maintains.
    var names: ClientNames?
    /// The connection's index in `ConnectionList`, which maintains it.
    var listIndex = 0
    /// When it was accepted, in nanoseconds of the monotonic clock.
    package let acceptedAt: Int64

    /// Call `open` next.
    package init(_ gateway: WireGateway, address: ClientAddress, isLoginRequired: Bool) {
        (self.gateway, engine, self.address) = (gateway, gateway.engine, address)
        let identities = ClientIdentities(address: address.bytes)
        (self.identities, self.isLoginRequired) = (identities, isLoginRequired)
        reads = LocalReads(gateway, identities: identities.encoded)
        throttle = gateway.rateLimits.map(ConnectionThrottle.init)
        (output, statistics, acceptedAt) = (outbox.bytes, ConnectionStatistics(), gateway.now)
    }

    package var phase: ConnectionStateMachine.Phase { machine.phase }
    package var session: SessionID { machine.session }
    package var timeoutMilliseconds: UInt32 { machine.timeoutMilliseconds }
    package var isReadOnly: Bool { machine.isReadOnly }
    package var isAdmin: Bool { machine.isAdmin }
    /// The requests that are accepted but not answered.
    package var outstandingCount: Int { inPlace(&machine) { $0.outstandingCount } }
    package var pendingSyncCount: Int { kept.syncCount }
    package var endpoint: String { address.endpoint }
    /// Whether the socket has been told not to read.
    package var isReadHeld: Bool { intake.isReadHeld }
    /// The output that the socket buffers.
    var unwrittenByteCount: Int { socket?.unwrittenByteCount ?? 0 }
    private var isFinished: Bool { inPlace(&machine) { $0.isFinished } }

    // MARK: The socket's calls

    package func open(on socket: any ClientSocket) {
        self.socket = socket
        gateway.connectionOpened(self)
    }

    /// Takes the requests in the bytes that were just read, and buffers a copy of the rest. Call `WireGateway.noteTime` first.
    package func receive(_ bytes: RawSpan) {
        gateway.assertOwningThread()
        gateway.statistics.receivedByteCount += UInt64(bytes.byteCount)
        guard phase != .closed else { return }
        intake.receivedByteCount += bytes.byteCount
        gateway.memory.add(byteCount: bytes.byteCount)
        if awaitsReader || intake.readAhead.isOn { heardFromClient() }
        if let wait, wait != .throttle {
            input.append(bytes)
            intake.lastTurn = gateway.turnNumber
            return gateway.scheduler.scheduleTurnEnd()
        }
        if phase == .served, gateway.defersInput(ofByteCount: bytes.byteCount) {
            input.append(bytes)
            return gateway.scheduler.suspend(self, on: .newInput)
        }
        let wasMarked = exchange(&outbox.isMarked, with: true)
        wait = nil
        if input.byteCount == 0 {
            let takenCount = RequestDecoder(self).take(bytes)
            if takenCount < bytes.byteCount { input.append(bytes.extracting(droppingFirst: takenCount)) }
            inputTaken()
        } else {
            input.append(bytes)
            takeBufferedInput()
        }
        gateway.inputTaken()
        guard !wasMarked else { return }
        outbox.isMarked = false
        guard outbox.count > 0 || outbox.hasLargeReads || isFinished else { return }
        // The socket and the bytes are still in the CPU cache, and the client can continue while others are read.
        if gateway.takeAnswerAtOnce() { flush() } else { gateway.mark(self) }
    }

    /// Whether the socket may be read now. If not, the connection calls `ClientSocket.resumeReading` later.
    package func mayRead() -> Bool {
        intake.isReadHeld = mustWait
        return !intake.isReadHeld
    }

    /// Called when the socket's buffered output crosses its limit in either direction.
    package func writabilityChanged(_ isWritable: Bool) {
        outbox.isClientBehind = !isWritable
        guard isWritable else { return resumeReading() }
        outbox.replyByteCount = outbox.count
        gateway.scheduler.wake(self, from: .reader)
        // A client that reads its replies is alive, even if its pings are waiting unread.
        heardFromClient()
        resumeReading()
    }

    /// Called when the client has shut down its output. It still gets the replies to the requests that wait here.
    package func inputEnded() {
        if phase == .served, wait != nil, wait != .throttle {
            intake.isEnded = true
        } else if phase == .served, wait == nil, !gateway.load.herd.admit() {
            intake.isEnded = true
            gateway.scheduler.suspend(self, on: .herd)
        } else if phase != .closing {
            flush()
            socket?.close()
        }
    }

    /// Cleans up. The session lives until it times out or the client reconnects.
    package func socketClosed() {
        guard !exchange(&intake.isClosed, with: true) else { return }
        // Take the requests that arrived together with the close: one of them may be `closeSession`.
        let hasRequests = phase == .served && wait != nil && wait != .login && !intake.isAttaching
        (wait, intake.cold) = (nil, ColdRequests())
        outbox.removeAll()
        if hasRequests { takeBufferedInput() }
        throttle?.close(at: gateway.now)
        discardRequests()
        socket = nil
        gateway.connectionClosed(self)
    }

    // MARK: Input

    /// Whether the connection must not take more input.
    package var mustWait: Bool {
        guard phase == .served else { return phase != .awaitingConnect }
        guard !awaitsReader else { return intake.isEnded || input.byteCount > Self.readAheadByteCountMax }
        if intake.readAhead.isOn, mayReadAhead { return false }
        // Pausing and resuming thousands of sockets would cost more than buffering their short inputs.
        let holdsReading = wait == .herd ? input.byteCount > 4_096 : wait?.holdsReading == true
        if holdsReading || throttle?.isFull == true { return true }
        let count = outstandingCount
        guard count > 0 else { return false }
        return count >= gateway.settings.outstandingRequestsPerConnectionMax || gateway.isWriteQueueFull
            || hasFilledWriteShare
    }

    /// Whether requests wait until the client has read its replies. The socket is still read, for the sake of its pings.
    private var awaitsReader: Bool { wait == .reader || outbox.isClientBehind }
    private static let readAheadByteCountMax = 256 << 10

    /// Counts a slow download as a sign of life, because the client's pings may be behind more requests than are read ahead.
    func noteDownload() {
        let byteCount = outbox.isClientBehind ? unwrittenByteCount : 0
        if exchange(&outbox.lastUnwrittenByteCount, with: byteCount) > byteCount { heardFromClient() }
    }

    var hasFilledWriteShare: Bool {
        guard writes.count > 0, !intake.isClosed else { return false }
        return gateway.isWriteQueueFull || gateway.load.hasFilledWriteShare(writes, of: attachment, at: gateway.now)
    }

    var hasInputOfThisTurn: Bool { intake.lastTurn == gateway.turnNumber }

    var hasCompleteRequest: Bool {
        input.withBytes { $0.byteCount >= 4 && $0.byteCount - 4 >= $0.integer(bigEndianAt: 0, Int32.self) }
    }

    func resumeReading() {
        guard intake.isReadHeld, !mustWait else { return }
        intake.isReadHeld = false
        socket?.resumeReading()
    }

    /// Takes the buffered requests that may run now. The connection must have no wait.
    func takeBufferedInput() {
        assert(wait == nil, "a connection takes input while it waits")
        if phase == .ahead { gateway.sessions.retry(self) }
        // Move the buffer out, so that a close from within a request does not release bytes that are in use.
        var taken = exchange(&input, with: InputBuffer())
        taken.removeFirst(taken.withBytes(RequestDecoder(self).take))
        input = taken
        inputTaken()
        if intake.isEnded, phase == .served, wait?.holdsReading != true {
            flush()
            socket?.close()
        }
        resumeReading()
    }

    private func inputTaken() {
        if phase == .closed { return input = InputBuffer() }
        if intake.expectedByteCount > 0 { input.reserve(FrameLength.byteCount + intake.expectedByteCount) }
        if isFinished { gateway.mark(self) }
    }

    /// Records client activity, which keeps its session alive.
    ///
    /// - Parameter isTraffic: false if the activity must not cost other connections their fast paths.
    @inline(__always)
    func heardFromClient(isTraffic: Bool = true) {
        intake.lastContactAt = gateway.now
        if isTraffic { gateway.traffic.heard(from: attachment, at: gateway.now) }
        if let lease { engine.touch(lease, at: gateway.nowTick) }
    }

    // MARK: Requests

    func admitSession() -> Bool { socket?.admitSession() ?? false }

    func take(_ header: RequestHeader, body: RawSpan) {
        if header.operation == .auth || header.operation == .sasl || isLoginRequired {
            return socket?.authenticate(header, body: body) ?? ()
        }
        trace.begin(header, body: body)
        act(machine.received(header, at: gateway.now), on: header, body: body)
    }

    func act(_ action: ConnectionStateMachine.RequestAction, on header: RequestHeader, body: RawSpan) {
        switch action {
        case .submit(let sequence, let followsWaiting):
            let error = gateway.submit(
                header.operation, body, sequence: sequence, followsRead: followsWaiting, from: self)
            if let error, phase != .closed { act(machine.submitRefused(with: error), on: header, body: body) }
        case .execute: reads.execute(header.operation, xid: header.xid, body: body, receivedAt: gateway.now, on: self)
        case .keep: keep(body, of: header.operation)
        case .barrier(let token, let followsCommands):
            keep(body, of: header.operation)
            gateway.scheduler.scheduleTurnEnd()
            engine.barrier(
                attachment, token: token, followsCommands: followsCommands, nextSequence: machine.nextSequence,
                mayUseLease: header.operation != .sync)
        case .fail(let error): fail(header.operation, xid: header.xid, error: error, receivedAt: gateway.now)
        case .wait, .ignore: break
        }
    }

    private func keep(_ body: RawSpan, of operation: OpCode) {
        let replyByteCount = expectedReplyByteCount(operation, body)
        kept.append(body, of: operation, replyByteCount: replyByteCount)
        gateway.memory.add(byteCount: replyByteCount ?? 0)
    }

    // MARK: Results

    /// A command of this connection was applied.
    func applied(_ result: CommandResult, body: RawSpan) {
        guard let request = machine.applied(sequence: result.sequence) else {
            return cutOff("command \(result.sequence) was answered out of order")
        }
        reply(
            request.operation, xid: request.xid, zxid: result.zxid.wireValue, error: result.error, body: body,
            receivedAt: request.receivedAt)
        writes.removeFirst()
        if request.operation == .reconfig, result.error == .ok { gateway.host.reconfigured(by: self) }
        // Reads that waited for this reply run after the whole slot is delivered. Running them now would show changes
        // whose watch events have not been sent.
        if inPlace(&machine, { $0.isReady }) { gateway.awaitSlotEnd(self) }
        gateway.scheduler.wake(self, from: .replies)
        if intake.isReadHeld { resumeReading() }
    }

    /// The barrier of a `sync` or a linearizable read was reached.
    func reached(token: UInt64) {
        guard let request = machine.reached(token: token) else { return cutOff("a sync was answered out of order") }
        if executeKept(request) { proceed() }
    }

    /// Answers the requests that waited only for earlier ones.
    func proceed() {
        while let request = machine.nextReady() {
            if case .turnToFail(let error) = request.awaits {
                fail(request.operation, xid: request.xid, error: error, receivedAt: request.receivedAt)
            } else if !executeKept(request) {
                return
            }
        }
        gateway.scheduler.wake(self, from: .replies)
        resumeReading()
    }

    private static let unreadReplyByteCountCeiling = 1 << 30

    /// Bounds the replies to reads that could not wait for the client to read earlier ones.
    func checkUnreadReplies() {
        let unreadByteCount = outbox.byteCount + unwrittenByteCount
        if unreadByteCount > Self.unreadReplyByteCountCeiling {
            cutOff("too much output: \(unreadByteCount) bytes of replies were requested at once")
        }
    }

    /// Reads that waited for the same write must all be answered now, before the tree changes again, so waiting is not an
    /// option. But their replies must not fill one buffer or grow without limit.
    ///
    /// - Returns: false if the connection has closed.
    private func executeKept(_ request: Outstanding) -> Bool {
        let body = kept.popFirst(of: request.operation)
        // Flushing a finished connection would close it before this reply is appended.
        if outbox.count >= gateway.settings.outputByteCountPause, !isFinished {
            flush()
            checkUnreadReplies()
            guard phase != .closed else { return false }
        }
        unsafe reads.execute(
            request.operation, xid: request.xid, body: body.span.bytes, receivedAt: request.receivedAt, on: self)
        return true
    }

    // MARK: Output

    func reply(
        _ operation: OpCode, xid: Int32, zxid: Int64, error: ErrorCode = .ok, body: RawSpan, receivedAt: Int64
    ) {
        // A reply to a ping always has the ping xid, whatever xid the request had.
        let answeredXid = operation == .ping ? SpecialXid.ping : xid
        output.append(replyTo: answeredXid, zxid: zxid, error: error, bodyByteCount: body.byteCount)
        output.append(body)
        replied(operation, xid: xid, zxid: zxid, bodyByteCount: body.byteCount, receivedAt: receivedAt)
    }

    /// Accounts for `count` replies that are already in the output. The other arguments describe the last one.
    @inline(__always)
    func replied(_ operation: OpCode, xid: Int32, zxid: Int64, bodyByteCount: Int, receivedAt: Int64, count: UInt64 = 1)
    {
        let (gateway, now) = (gateway, gateway.now)
        outbox.replyByteCount += bodyByteCount
        gateway.memory.add(byteCount: bodyByteCount)
        trace.end(operation, xid: xid, replyByteCount: bodyByteCount, receivedAt: receivedAt, of: self)
        throttle?.charge(byteCount: bodyByteCount, at: now)
        // The cached time does not advance while a request is answered at once.
        let latency = (now == receivedAt ? gateway.host.nanoseconds : now) - receivedAt
        statistics.noteReply(to: operation, xid: xid, zxid: zxid, nanoseconds: latency, count: count, at: now)
        gateway.statistics.noteReply(isWrite: operation.isWrite, nanoseconds: latency, count: count)
        gateway.mark(self)
    }

    /// Appends a reply without a body. `error` is `ok` for a successful request that returns nothing.
    private func fail(_ operation: OpCode, xid: Int32, error: ErrorCode, receivedAt: Int64) {
        let zxid: Int64
        switch (operation, error) {
        case (.auth, _), (_, .authFailed), (_, .sessionClosedRequireSASLAuth): zxid = 0
        // ZooKeeper answers an unknown operation with zxid -1.
        case (_, .unimplemented) where operation.traits.kind == .unknown: zxid = -1
        default: zxid = engine.appliedWireZxid
        }
        guard operation == .sasl else {
            return reply(operation, xid: xid, zxid: zxid, error: error, body: RawSpan(), receivedAt: receivedAt)
        }
        // The Java client reads a token whatever the error is, and takes a reply without one for a broken connection.
        let nullToken = ByteBuilder()
        nullToken.append(juteBytes: nil)
        reply(operation, xid: xid, zxid: zxid, error: error, body: nullToken.bytes, receivedAt: receivedAt)
    }

    /// Appends a watch event to the output, ahead of any later reply.
    func sendEvent(_ type: WatchEventType, path: RawSpan, zxid: Int64) {
        guard phase != .closed else { return }
        (outbox.laterEvents ?? output).append(event: type, path: path, zxid: zxid)
        statistics.sent += 1
        gateway.statistics.sent += 1
        gateway.statistics.events += 1
        gateway.memory.add(byteCount: path.byteCount + 32)
        gateway.outputs.markForEvent(self)
    }

    /// Sends an unsolicited ping reply if `KeepAlive` asks for one.
    func keepAlive() {
        let isWaiting =
            phase == .served && lease != nil
            && (outstandingCount > 0 || wait == .session || wait?.isForCapacity == true)
        guard
            outbox.keepAlive.isDue(
                isWaiting: isWaiting, sentCount: statistics.sent, serverProgress: gateway.progress(for: wait),
                timeout: UInt64(timeoutMilliseconds), now: gateway.nowTick)
        else { return }
        reply(.ping, xid: SpecialXid.ping, zxid: -1, body: RawSpan(), receivedAt: gateway.now)
    }

    /// Ask only while output is pending, because this can extend the session.
    var leaseVerdict: SessionLease.Verdict { lease.map { engine.verdict(of: $0, at: gateway.nowTick) } ?? .send }

    /// Writes the pending output if the lease allows that, and ends the connection if it is finished.
    func flush() {
        gateway.measureMemoryIfDue()
        guard let socket, !intake.isClosed, !outbox.isHeld else { return }
        defer { gateway.measureMemoryIfDue() }
        let hadLargeReads = outbox.hasLargeReads
        if outbox.count > 0 || hadLargeReads {
            guard leaseVerdict == .send else { return gateway.withhold(self) }
            let isBufferLarge = output.count > gateway.settings.keptOutputByteCountMax
            let byteCount = outbox.write(to: socket, gateway)
            if isBufferLarge, output.count == 0 { gateway.outputs.keepBuffer(of: outbox) }
            gateway.statistics.sentByteCount += UInt64(byteCount)
            outbox.writtenByteCount += byteCount
            gateway.memory.release(byteCount: byteCount)
            guard !outbox.hasLargeReads else { return }
            if hadLargeReads { gateway.scheduler.wake(self, from: .largeRead) }
            if outbox.isClientBehind { checkUnreadEvents() } else { gateway.scheduler.wake(self, from: .reader) }
        }
        if isFinished { socket.finish() }
    }

    /// Only watch events count against the limit. Replies are bounded, because a slow reader's requests wait.
    func checkUnreadEvents() {
        let unreadByteCount = unwrittenByteCount + outbox.count
        if unreadByteCount - outbox.replyByteCount > gateway.settings.unreadReplyByteCountMax {
            cutOff("the client is reading too slowly: \(unreadByteCount) bytes are unread")
        }
    }

    /// Keeps the output from the client until `releaseOutput`. Returns false if it is held already.
    package func holdOutput() -> Bool { !exchange(&outbox.isHeld, with: true) }

    package func releaseOutput() {
        outbox.isHeld = false
        gateway.mark(self)
    }

    // MARK: Closing

    /// Takes no more requests, and closes after the outstanding ones are answered.
    package func finish() {
        machine.close()
        gateway.mark(self)
    }

    /// Drops the connection without answering its outstanding requests.
    package func cutOff(_ reason: String) {
        guard phase != .closed else { return }
        gateway.statistics.droppedConnections += 1
        gateway.endings.note("connection dropped", reason, client: endpoint)
        close()
    }

    /// Like `cutOff`, for a caller that has logged the reason.
    package func close() {
        discardRequests()
        socket?.close()
    }

    private func discardRequests() {
        machine.closed()
        kept.removeAll()
        (input, wait) = (InputBuffer(), nil)
        gateway.largeFrames.release(&intake)
    }
}
