import CoreTypes
import Logging
import NIOCore
internal import PeerTransport
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Decodes the input into requests.
extension ClientConnection {
    /// Whether the connection must not take more requests. Reading then pauses, and TCP flow control slows the client.
    var mustWait: Bool {
        switch machine.phase {
        case .awaitingConnect: return false
        case .ahead, .connecting, .closing, .closed: return true
        case .served: break
        }
        if lifecycle.isPaused || login.isBeingChecked || throttle?.isFull == true { return true }
        let outstanding = inPlace(&machine) { $0.outstandingCount }
        if outstanding == 0 { return isBehindInReading }
        return outstanding >= server.configuration.outstandingRequestsPerConnectionMax || server.isCongested
            || hasFilledWriteShare
            || isBehindInReading
    }

    private var hasFilledWriteShare: Bool {
        guard submittedCount > 0, lifecycle.state != .closed else { return false }
        if server.outstandingCount >= server.outstandingCountMax { return true }
        guard submittedCount >= Backoff.writeCountMin || submittedByteCount >= FairShare.queuedByteCountMin else {
            return false
        }
        let (clients, now) = (server.heavyClients, server.now)
        return submittedByteCount >= clients.share.queuedByteCount(for: attachment, at: now)
            || submittedCount >= clients.backoff.writeCountMax(at: now)
    }

    /// Whether the connection's input waits for the server's own work.
    var isDelayed: Bool { cold.isLoading || isQueued || !largeReads.isEmpty }

    /// Whether the client has left so many replies unread that the server must stop taking its requests.
    private var isBehindInReading: Bool {
        (directWrite.map { !$0.isEmpty } ?? mayChannelHoldOutput) && context?.channel.isWritable == false
    }

    /// With this much pending output, the connection answers no more requests until the client has read it, because a
    /// few bytes of requests can ask for a gigabyte of replies. The value exceeds the channel's high water mark, so the
    /// channel becomes unwritable, and is certain to send the writability event that resumes the connection.
    static let outputByteCountPause = 2 << 20
    /// A client is a slow reader from when its unread bytes exceed the high mark until they fall below the low mark.
    static let unreadMarks = ChannelOptions.Types.WriteBufferWaterMark(low: 256 << 10, high: 1 << 20)

    /// Resumes reading if it was paused and may continue.
    func resumeReading() {
        guard isReadHeld, !mustWait else { return }
        isReadHeld = false
        context?.read()
    }

    /// Processes the requests that are buffered in `unread`.
    func consumeUnread() {
        lifecycle.handle(.inputResumed)
        // Move the buffer out of `unread`, so that re-entrant calls do not see a buffer that is in use.
        var bytes = unread
        unread = ByteBuffer()
        consume(&bytes)
        if bytes.readableBytes > 0, machine.phase != .closed {
            if bytes.capacity > 1 << 20, bytes.readableBytes < bytes.capacity / 16 {
                // Do not keep a large request's buffer for a small remainder.
                bytes = ByteBuffer(bytes: bytes.readableBytesView)
            } else if bytes.readerIndex > max(1 << 16, bytes.readableBytes / 2) {
                bytes.discardReadBytes()
            }
            unread = bytes
        }
        if !largeReads.isEmpty { lifecycle.handle(.inputPaused) }
        guard !lifecycle.isPaused else { return }
        if lifecycle.state == .halfClosed, machine.phase == .served {
            flush()
            context?.close(promise: nil)
        }
        resumeReading()
    }

    /// Processes every complete frame that may be processed now, and leaves the rest in the buffer.
    func consume(_ buffer: inout ByteBuffer) {
        // The last tick may precede a pause of this process. A closed connection only gets its last writes in.
        if engine.isClustered, lifecycle.state != .closed { closeIfStale() }
        let consumed = buffer.withUnsafeReadableBytes { bytes in takeFrames(RawSpan(_unsafeBytes: bytes)) }
        buffer.moveReaderIndex(forwardBy: consumed)
        cold.examinedByteCount = max(cold.examinedByteCount - consumed, 0)
        if isFinished { server.mark(self) }
    }

    /// - Returns: the number of bytes consumed; all of them if the connection is closing.
    private func takeFrames(_ bytes: RawSpan) -> Int {
        var offset = 0
        var takenCount = 0
        let (outputStart, hadWrites) = (output.count, submittedCount > 0)
        visitedCount = 0
        if lifecycle.state == .identifying {
            guard bytes.byteCount >= FrameLength.byteCount else { return 0 }
            switch recognise(bytes) {
            case .frames: break
            case .needsMore: return 0
            case .answered: return bytes.byteCount
            }
        }
        // Check once whether the client has too many unread replies. That cannot change during the loop, which writes
        // nothing to the channel.
        let isBehind = isBehindInReading
        // Requests that have waited for a rate limit counted as contact when they arrived.
        let waitedByteCount = throttle?.scannedByteCount ?? 0
        // While this replica holds a lease, its local reads are linearizable without a barrier. One check of the lease
        // covers all requests in the buffer, because they all arrived before the check.
        if readsAreLinearizable { machine.readsAreLinearizable = !engine.isFreshByLease() }
        let mayBeSlow = engine.reads.looksAhead || engine.hasDeferredWork || server.heavyClients.priority.isHeld
        frames: while bytes.byteCount - offset >= FrameLength.byteCount {
            switch machine.phase {
            case .awaitingConnect: break
            case .served:
                let hasMuchToSend = isBehind || output.count >= Self.outputByteCountPause
                let hasManyWaiting = kept.isFull && lifecycle.state != .closed
                guard hasMuchToSend || hasManyWaiting || hasFilledWriteShare || login.isBeingChecked || isDelayed else {
                    break
                }
                lifecycle.handle(.inputPaused)
                break frames
            case .ahead, .connecting: return offset
            case .closing, .closed: return bytes.byteCount
            }
            let length = bytes.integer(bigEndianAt: offset, Int32.self)
            let start = offset + FrameLength.byteCount
            guard case .body(let count) = FrameLength(length, byteCountMax: frameByteCountMax) else {
                refuse(length: length)
                return bytes.byteCount
            }
            guard bytes.byteCount - start >= count else {
                if !expect(frameOf: count) { return bytes.byteCount }
                break
            }
            takenCount += 1
            let frame = offset..<start + count
            if yields(after: takenCount - 1, byteCount: offset + output.count - outputStart)
                || postpones(frame, in: bytes, mayBeSlow: mayBeSlow)
            {
                lifecycle.handle(.inputPaused)
                break
            }
            guard let next = take(frameAt: frame, in: bytes) else { break }
            offset = next
        }
        if takenCount > 0, waitedByteCount == 0 || offset > waitedByteCount {
            let isSingle = takenCount == 1 && offset == bytes.byteCount && isUrgent(bytes)
            noteContact(isSingle: isSingle, hadWrites: hadWrites)
        }
        return offset
    }

    /// False for a ping, and for the start or end of a session. Those do not justify slowing down other clients.
    private func isUrgent(_ frame: RawSpan) -> Bool {
        machine.phase == .served && frame.byteCount > FrameLength.byteCount + RequestHeader.byteCount
    }

    /// - Parameter isSingle: the input was one request, or one run of `getData` requests.
    private func noteContact(isSingle: Bool, hadWrites: Bool) {
        // Writers keep their fast paths while the only other requests are polls.
        if isSingle, largeReads.last?.isPoll == true { return heardFromClient(isTraffic: false) }
        heardFromClient()
        if isSingle, submittedCount <= 1 {
            server.heavyClients.share.noteSingleRequest(from: attachment, at: server.now)
            if submittedCount == 1, !hadWrites { server.heavyClients.noteSingleWrite(of: self) }
        }
    }

    /// Whether the connection has used its share of this event-loop iteration. If so, it resumes in a later one.
    @inline(__always)
    private func yields(after requestCount: Int, byteCount: Int) -> Bool {
        let cost = FairShare.cost(requestCount: requestCount, byteCount: byteCount, znodeCount: visitedCount)
        guard cost >= FairShare.costMin, cost >= server.heavyClients.share.cost(for: attachment, at: server.now),
            machine.phase == .served, lifecycle.state != .closed
        else { return false }
        server.heavyClients.yield(self, server)
        return true
    }

    /// Whether a request must wait for the server's own work. If so, this arranges for the connection to resume.
    @inline(__always)
    private func postpones(_ frame: Range<Int>, in bytes: RawSpan, mayBeSlow: Bool) -> Bool {
        let bodyStart = frame.lowerBound + FrameLength.byteCount + RequestHeader.byteCount
        guard bodyStart <= frame.upperBound else { return false }
        let operation = OpCode(rawValue: bytes.integer(bigEndianAt: bodyStart - 4, Int32.self))
        let mayBeLarge = LargeRead.mayBeLarge(operation)
        let body = bytes.extracting(bodyStart..<frame.upperBound)
        // An earlier write may start a quota count. Once accepted, this request would make all writes wait for it.
        let mayFollowQuota = submittedCount > 0 && body.extracting(droppingFirst: 4).isQuotaPath
        guard mayBeSlow || mayBeLarge || mayFollowQuota, machine.phase == .served, !login.isRequired,
            lifecycle.state != .closed
        else { return false }
        if mayFollowQuota { return true }
        if mayBeSlow {
            if awaitsLargeWrite(operation, body) || server.heavyClients.priority.postpones(operation, body, of: self) {
                return true
            }
            if awaitsPages(from: frame.lowerBound, in: bytes) { return true }
        }
        return mayBeLarge && server.heavyClients.postponesLargeRead(operation, body, of: self)
    }

    private func awaitsLargeWrite(_ operation: OpCode, _ body: RawSpan) -> Bool {
        if engine.isDeliveryPaused,
            engine.awaitsDelivery(attachment, maySetWatch: ZnodeRead.maySetWatch(operation, body))
        {
            server.heavyClients.awaitDelivery(self)
            return true
        }
        guard engine.shouldPostpone(body) else { return false }
        server.heavyClients.add(self, server)
        return true
    }

    private func awaitsPages(from offset: Int, in bytes: RawSpan) -> Bool {
        guard offset >= cold.examinedByteCount, engine.reads.looksAhead else { return false }
        if exchange(&cold.expectsMisses, with: false) {
            server.heavyClients.add(self, server)
            return true
        }
        guard let lookups = cold.examine(bytes, from: offset, for: server) else { return false }
        cold.isLoading = true
        engine.reads.load(lookups, engine) { [self] in
            (cold.isLoading, cold.expectsMisses) = (false, true)
            server.noteInput(of: self)
        }
        return true
    }

    /// Takes a complete frame, and any `getData` requests that can be answered together with it.
    ///
    /// - Returns: the offset of the next frame, or nil if this one must wait for a rate limit.
    @inline(__always)
    private func take(frameAt frame: Range<Int>, in bytes: RawSpan) -> Int? {
        let offset = frame.lowerBound
        let verdict = throttle?.admit(frameOf: frame.count, in: bytes.extracting(droppingFirst: offset), self)
        if case .wait? = verdict { return nil }
        expectNothing()
        if case .skip? = verdict { return frame.upperBound }
        let end = cold.examinedByteCount > offset ? min(cold.examinedByteCount, bytes.byteCount) : bytes.byteCount
        // Only the first request of a run has been checked against rate limits and quota counts.
        let isRunAllowed = throttle == nil && !engine.isCountingQuota
        let answeredByteCount = answerGets(in: bytes.extracting(isRunAllowed ? offset..<end : frame))
        guard answeredByteCount == 0 else { return offset + answeredByteCount }
        take(frame: bytes.extracting(offset + FrameLength.byteCount..<frame.upperBound))
        return frame.upperBound
    }

    /// The frame size limit. It is small until the client has a session and has authenticated, if that is required.
    private var frameByteCountMax: Int {
        let most = server.configuration.frameByteCountMax
        if machine.phase == .awaitingConnect { return min(most, Limits.firstFrameByteCountMax) }
        if login.isRequired { return min(most, Self.loginFrameByteCountMax) }
        return isOfKeeperClient ? max(most, Self.keeperFrameByteCountMax) : most
    }

    /// The frame size limit of a ClickHouse Keeper client, unless `jute.maxbuffer` allows more. ClickHouse does not split
    /// a `multiRead`, and one may list every part of a table: 100,000 paths of about 130 bytes.
    static let keeperFrameByteCountMax = 16 << 20

    private func refuse(length: Int32) {
        let most = server.configuration.frameByteCountMax
        if length < 0 { return cutOff("invalid frame length \(length)") }
        cutOff(
            length > most
                ? "a request of \(length) bytes exceeds jute.maxbuffer (\(most))"
                : """
                a frame of \(length) bytes exceeds the limit for a client that has no session or has not \
                authenticated
                """
        )
    }

    /// Accounts for a large frame that has partly arrived. The total over all connections is limited.
    ///
    /// - Returns: false if the connection was dropped instead.
    private func expect(frameOf byteCount: Int) -> Bool {
        guard byteCount > Limits.largeFrameByteCountMin, expectedByteCount == 0 else { return true }
        // Count the buffered reads of all connections too, because a large read request stays in memory while it waits
        // for earlier writes or for the leader.
        let keptByteCount = server.connections.all.reduce(0) { $0 + $1.kept.byteCount }
        let others = server.expectedByteCount + engine.waitingByteCount + keptByteCount
        guard others + byteCount <= Limits.largeFramesByteCountMax else {
            cutOff(
                """
                too many large requests: \(byteCount) bytes in addition to \(others) bytes in flight exceed the \
                limit of \(Limits.largeFramesByteCountMax)
                """
            )
            return false
        }
        expectedByteCount = byteCount
        server.expectedByteCount += byteCount
        return true
    }

    /// Releases the bytes that were reserved for a large frame.
    func expectNothing() {
        server.expectedByteCount -= expectedByteCount
        expectedByteCount = 0
    }

    @inline(__always)
    private func take(frame: RawSpan) {
        statistics.received += 1
        server.statistics.received += 1
        if machine.phase == .awaitingConnect { return connect(frame) }
        var reader = JuteReader(frame)
        guard let header = try? RequestHeader(from: &reader) else {
            return cutOff("a frame of \(frame.byteCount) bytes is too short for a request header")
        }
        if isOfKeeperClient, frame.byteCount > server.configuration.frameByteCountMax, header.operation != .multiRead {
            // ClickHouse never resumes a session, so it gets an error where other clients lose their connection.
            server.endings.note(
                "request refused",
                "its \(frame.byteCount) bytes exceed jute.maxbuffer; raise that setting on all servers, or write less at once",
                client: endpoint, level: .warning)
            trace.begin(header, body: RawSpan())
            return act(machine.fail(header, with: .badArguments, at: server.now), on: header, body: RawSpan())
        }
        take(header, body: frame.extracting(RequestHeader.byteCount..<frame.byteCount))
    }

    private func take(_ header: RequestHeader, body: RawSpan) {
        if header.operation == .auth || header.operation == .sasl || login.isRequired {
            return takeLogin(header, body: body)
        }
        trace.begin(header, body: body)
        act(machine.received(header, at: server.now), on: header, body: body)
    }

    func act(_ action: ConnectionStateMachine.RequestAction, on header: RequestHeader, body: RawSpan) {
        switch action {
        case .submit(let sequence, let followsWaiting):
            if followsWaiting, engine.batchNumber == lastBatchNumber { engine.endBatch() }
            submit(header, sequence: sequence, body: body)
            lastBatchNumber = engine.batchNumber
        case .execute:
            execute(header.operation, xid: header.xid, body: body, receivedAt: server.now)
        case .keep:
            kept.append(body, of: header.operation)
        case .barrier(let token, let followsCommands):
            kept.append(body, of: header.operation)
            if header.operation == .sync { pendingSyncCount += 1 }
            server.noteInput()
            lastBatchNumber = engine.batchNumber
            engine.barrier(
                attachment, token: token, followsCommands: followsCommands, mayUseLease: header.operation != .sync)
        case .fail(let error):
            fail(header.operation, xid: header.xid, error: error, receivedAt: server.now)
        case .wait, .ignore:
            break
        }
    }

    private func submit(_ header: RequestHeader, sequence: UInt64, body: RawSpan) {
        guard header.operation == .reconfig else { return submitCommand(header, sequence: sequence, body: body) }
        do throws(ServerChangeRefusal) {
            let (command, identities) = (ByteBuilder(), encodedIdentities)
            try server.reconfiguration(body, identities: identities.bytes).append(to: command)
            submitCommand(header, sequence: sequence, body: command.bytes)
        } catch {
            if let suppressed = server.reconfigNote.admit(at: server.now) {
                server.logger.warning(
                    "reconfig refused: \(error.reason)",
                    metadata: ["client": "\(endpoint)", "suppressed": "\(suppressed)"])
            }
            if case .fail(let code) = machine.submitRefused(with: error.code) {
                fail(header.operation, xid: header.xid, error: code, receivedAt: server.now)
            }
        }
    }

    private func submitCommand(_ header: RequestHeader, sequence: UInt64, body: RawSpan) {
        let identities = encodedIdentities
        let result = engine.submit(
            kind: header.operation.rawValue, session: machine.session, attachment: attachment, sequence: sequence,
            identities: identities.bytes, body: body)
        server.noteInput()
        hasAwaitedPriority = false
        switch result {
        case .accepted:
            if cold.hasSkippedWrites { engine.reads.noteUnexamined(engine) }
            server.outstandingCount += 1
            server.takenByteCount += body.byteCount
            submittedCount += 1
            submittedByteCount += body.byteCount + queueShare(ofRemovals: header.operation, body)
        case .diskFull:
            if case .fail(let error) = machine.submitRefused(with: .systemError) {
                fail(header.operation, xid: header.xid, error: error, receivedAt: server.now)
            }
            server.noteDiskFull()
        case .stopped:
            cutOff("the replica stopped")
        }
    }

    /// A recursive delete fills the write queue like a request that lists all of its znodes.
    private func queueShare(ofRemovals operation: OpCode, _ body: RawSpan) -> Int {
        guard operation == .removeRecursive || operation == .multi else { return 0 }
        return 256 * tree.withLock { ScanCost.ofRemovals(operation, body: body, &$0) }
    }

    // MARK: The first frame

    private func connect(_ frame: RawSpan) {
        if frame.byteCount >= 4, KeeperFeatures.wideXidVersions.contains(frame.integer(bigEndianAt: 0, Int32.self)) {
            server.endings.note(
                "client refused", "64-bit xids are not supported; remove use_xid_64 from ClickHouse's configuration",
                client: endpoint, level: .warning)
            // The response has protocol version 0, from which ClickHouse reports the cause.
            return answer(connect: machine.refused())
        }
        var reader = JuteReader(frame)
        guard let request = try? ConnectRequest(from: &reader) else {
            return cutOff("the first frame (\(frame.byteCount) bytes) is not a connect request")
        }
        server.statistics.connectRequests += 1
        if login.isRequired, !server.admissionControl.admit(self) { return }
        // A standalone server's reads are always linearizable.
        readsAreLinearizable = server.configuration.readsAreLinearizable && engine.isClustered
        connect(request)
    }

    /// Handles the connect request. If the client has seen a later zxid than this replica has applied, this is called
    /// again once the replica has caught up.
    func connect(_ request: ConnectRequest) {
        (connectedAt, lastContactAt) = (server.nowTick, server.now)
        var random = SystemRandomNumberGenerator()
        let action = machine.received(
            connect: request, newPassword: SessionPassword(using: &random), appliedZxid: engine.appliedWireZxid,
            isClustered: engine.isClustered, timeoutBounds: server.timeoutBounds)
        switch action {
        case .open(let timeout) where server.isReadOnly, .attach(_, _, let timeout) where server.isReadOnly:
            server.connectReadOnly(self, request, timeoutMilliseconds: timeout)
        case .open(let timeout):
            server.open(self, password: machine.password, timeoutMilliseconds: timeout)
        case .attach(let session, let password, let timeout):
            server.attach(self, to: session, password: password, timeoutMilliseconds: timeout)
        case .refuse(let response):
            answer(connect: response)
        case .hold:
            server.hold(self, request)
        case .closeBehind:
            server.disconnectForRetry(
                self, "the client has seen zxid \(request.lastZxidSeen), which is later than this server's last zxid")
        }
    }
}
