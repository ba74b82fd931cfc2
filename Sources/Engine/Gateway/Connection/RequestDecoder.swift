internal import CoreTypes
internal import Logging
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// Splits a connection's input into requests, in place, and passes them on until one must wait. Every `Wait` that a request
/// can cause is decided here.
struct RequestDecoder {
    private let connection: Connection
    private var gateway: WireGateway { connection.gateway }

    @inline(__always)
    init(_ connection: Connection) { self.connection = connection }

    /// - Returns: the number of bytes taken; all of them if the connection is closing.
    func take(_ bytes: RawSpan) -> Int {
        // The last tick may precede a pause of this process. A closed connection only gets its last writes in.
        if connection.engine.isClustered, !connection.intake.isClosed { gateway.sessions.closeIfStale(connection) }
        if connection.lease?.hasLapsed(at: gateway.nowTick) == true, !connection.intake.isClosed {
            connection.cutOff("the session may expire, because no leader has confirmed its activity within its timeout")
        }
        gateway.measureMemoryIfDue()
        let byteCount = takeFrames(bytes)
        connection.intake.cold.noteTaken(byteCount: byteCount)
        gateway.memory.release(byteCount: byteCount)
        return byteCount
    }

    private func takeFrames(_ bytes: RawSpan) -> Int {
        var (offset, takenCount) = (0, 0)
        let (outputStart, hadWrites) = (connection.outbox.count, connection.writes.count > 0)
        connection.reads.visitedCount = 0
        // Requests that have waited for the throttle, or were read ahead, counted as contact when they arrived.
        let waitedByteCount = connection.throttle?.scannedByteCount ?? 0
        // While this replica holds a lease, its local reads are linearizable without a barrier. One check of the lease
        // covers all requests in the buffer, because they all arrived before the check.
        if connection.intake.readsAreLinearizable {
            connection.machine.readsAreLinearizable = !connection.engine.isFreshByLease()
        }
        let mayBeSlow = gateway.load.mayBeSlow
        let isMemoryRationed = gateway.load.rationsMemory
        if connection.wait == nil, connection.outbox.hasLargeReads { suspend(on: .largeRead) }
        while connection.wait == nil, bytes.byteCount - offset >= FrameLength.byteCount {
            guard connection.phase != .closing, connection.phase != .closed else { return bytes.byteCount }
            if let wait = backpressure {
                suspend(on: wait)
                break
            }
            let length = bytes.integer(bigEndianAt: offset, Int32.self)
            guard case .body(let count) = FrameLength(length, byteCountMax: frameByteCountMax) else {
                refuse(length: length)
                return bytes.byteCount
            }
            let frame = offset..<offset + FrameLength.byteCount + count
            guard frame.upperBound <= bytes.byteCount else {
                if !expect(frameOf: count, isMemoryRationed: isMemoryRationed) { return bytes.byteCount }
                break
            }
            let byteCount = offset + connection.outbox.count - outputStart
            var wait = waitAfter(takenCount, byteCount: byteCount)
            if wait == nil, isMemoryRationed { wait = waitForMemory(toAnswer: bytes.extracting(frame)) }
            if wait == nil { wait = self.wait(for: frame, in: bytes, mayBeSlow: mayBeSlow) }
            takenCount += 1
            if let wait { suspend(on: wait) } else { offset = take(frame, in: bytes, allowsRun: !isMemoryRationed) }
        }
        let isReadAhead = connection.intake.readAhead.isOn && !connection.isReadHeld
        if takenCount > 0, !isReadAhead, waitedByteCount == 0 || offset > waitedByteCount {
            // A ping, and the start or end of a session, do not justify slowing down other clients.
            let isUrgent = connection.phase == .served && offset > FrameLength.byteCount + RequestHeader.byteCount
            noteContact(isSingle: takenCount == 1 && offset == bytes.byteCount && isUrgent, hadWrites: hadWrites)
        }
        return offset
    }

    private func suspend(on wait: Wait) { gateway.scheduler.suspend(connection, on: wait) }

    /// - Parameter isSingle: the input was one request, or one run of `getData` requests.
    private func noteContact(isSingle: Bool, hadWrites: Bool) {
        // Writers keep their fast paths while the only other requests are polls.
        let isPoll = isSingle && connection.outbox.endsWithPoll
        connection.heardFromClient(isTraffic: !isPoll)
        let writeCount = connection.writes.count
        guard isSingle, !isPoll, writeCount <= 1 else { return }
        gateway.load.noteSingleRequest(of: connection, isOnlyWrite: writeCount == 1 && !hadWrites, at: gateway.now)
    }

    // MARK: Waits

    /// The wait that the connection's earlier requests cause.
    @inline(__always)
    private var backpressure: Wait? {
        guard connection.phase == .served, !connection.intake.isClosed else { return nil }
        if connection.outbox.isClientBehind || connection.outbox.count >= gateway.settings.outputByteCountPause {
            return .reader
        }
        let hasManyKept = connection.kept.isFull(countMax: gateway.settings.keptRequestCountMax)
        let hasManyOutstanding =
            connection.intake.readAhead.isOn
            && connection.outstandingCount >= gateway.settings.outstandingRequestsPerConnectionMax
        return hasManyKept || hasManyOutstanding || connection.hasFilledWriteShare ? .replies : nil
    }

    /// The wait of a connection that has used its share of this turn.
    @inline(__always)
    private func waitAfter(_ requestCount: Int, byteCount: Int) -> Wait? {
        let cost = FairShare.cost(
            requestCount: requestCount, byteCount: byteCount, znodeCount: connection.reads.visitedCount)
        guard cost >= gateway.settings.contendedShareCost,
            cost >= gateway.load.share.cost(for: connection.attachment, at: gateway.now), connection.phase == .served,
            !connection.intake.isClosed
        else { return nil }
        let wait = gateway.load.waitAfterShare(at: gateway.now)
        gateway.statistics.yieldCount += 1
        if wait == .backoff { gateway.statistics.backoffPauseCount += 1 }
        return wait
    }

    /// The wait of a request for the server's own work.
    @inline(__always)
    private func wait(for frame: Range<Int>, in bytes: RawSpan, mayBeSlow: Bool) -> Wait? {
        let bodyStart = frame.lowerBound + FrameLength.byteCount + RequestHeader.byteCount
        guard bodyStart <= frame.upperBound else { return nil }
        let operation = OpCode(rawValue: bytes.integer(bigEndianAt: bodyStart - 4, Int32.self))
        if connection.intake.isAttaching, ![.ping, .auth, .sasl].contains(operation) { return .session }
        let mayBeLarge = operation.mayBeLargeRead
        let body = bytes.extracting(bodyStart..<frame.upperBound)
        // An earlier write may start a quota count. Once accepted, this request would make all writes wait for it.
        let mayFollowQuota = connection.writes.count > 0 && body.extracting(droppingFirst: 4).isQuotaPath
        let restoresWatches = operation == .setWatches || operation == .setWatches2
        let isRationed = operation.isWrite && gateway.load.rationsWrites
        guard mayBeSlow || mayBeLarge || mayFollowQuota || restoresWatches || isRationed, connection.phase == .served,
            !connection.isLoginRequired, !connection.isAdmin,
            !connection.intake.isClosed
        else { return nil }
        if mayFollowQuota { return .replies }
        if mayBeSlow,
            let wait = gateway.load.wait(forSlow: operation, body, of: connection)
                ?? waitForPages(from: frame.lowerBound, in: bytes)
        {
            return wait
        }
        if isRationed { return gateway.load.wait(forWriteOf: body.byteCount, of: connection) }
        if restoresWatches {
            return gateway.load.herd.wait(
                toRestore: body, hasPersistent: operation == .setWatches2, of: connection)
        }
        // A single request, such as a lock waiter's, overtakes the herd.
        let startsBatch = frame.lowerBound == 0 && frame.upperBound < bytes.byteCount
        if startsBatch, gateway.load.herd.isExhausted, ZnodeRead.maySetWatch(operation, body) { return .herd }
        return mayBeLarge ? gateway.load.wait(forLarge: operation, body, of: connection) : nil
    }

    private var mayWaitForMemory: Bool { connection.phase == .served && !connection.intake.isClosed }

    private func waitForMemory(toAnswer frame: RawSpan) -> Wait? {
        var reader = JuteReader(frame.extracting(droppingFirst: FrameLength.byteCount))
        guard mayWaitForMemory, !connection.isLoginRequired, let header = try? RequestHeader(from: &reader) else {
            return nil
        }
        let body = frame.extracting(droppingFirst: FrameLength.byteCount + RequestHeader.byteCount)
        let byteCount = connection.expectedReplyByteCount(header.operation, body) ?? .max
        return byteCount > gateway.memory.limits.smallByteCountMax ? gateway.load.waitForMemory(of: connection) : nil
    }

    private func waitForPages(from offset: Int, in bytes: RawSpan) -> Wait? {
        let engine = connection.engine
        guard offset >= connection.intake.cold.examinedByteCount, engine.reads.looksAhead else { return nil }
        if exchange(&connection.intake.cold.expectsMisses, with: false) { return .poll }
        guard let lookups = connection.intake.cold.examine(bytes, from: offset, for: gateway) else { return nil }
        engine.reads.load(lookups) { [connection, gateway] in
            connection.intake.cold.expectsMisses = true
            gateway.scheduler.wake(connection, from: .pages)
        }
        return .pages
    }

    // MARK: Frames

    /// Reserves the memory for a frame that has partly arrived, or waits for it.
    ///
    /// - Returns: false if the connection was dropped instead.
    private func expect(frameOf byteCount: Int, isMemoryRationed: Bool) -> Bool {
        guard byteCount > gateway.memory.limits.smallByteCountMax, connection.intake.expectedByteCount == 0 else {
            return true
        }
        if isMemoryRationed, mayWaitForMemory, let wait = gateway.load.waitForMemory(of: connection) {
            suspend(on: wait)
            return true
        }
        gateway.memory.add(byteCount: byteCount)
        return gateway.largeFrames.expect(byteCount, on: connection)
    }

    /// Takes a complete frame, and any `getData` requests that can be answered together with it.
    ///
    /// - Returns: the offset of the next frame that has not been taken.
    @inline(__always)
    private func take(_ frame: Range<Int>, in bytes: RawSpan, allowsRun: Bool) -> Int {
        let (offset, throttle) = (frame.lowerBound, connection.throttle)
        let verdict = throttle?.admit(frameOf: frame.count, in: bytes.extracting(droppingFirst: offset), connection)
        if case .wait? = verdict {
            suspend(on: .throttle)
            return offset
        }
        if connection.intake.expectedByteCount > 0 { gateway.largeFrames.release(&connection.intake) }
        if case .skip? = verdict { return frame.upperBound }
        let examinedByteCount = connection.intake.cold.examinedByteCount
        let end = examinedByteCount > offset ? min(examinedByteCount, bytes.byteCount) : bytes.byteCount
        // Only the first request of a run has been checked against rate limits, quota counts and memory.
        let isRunAllowed = allowsRun && throttle?.allowsRuns != false && !connection.engine.isCountingQuota
        let answeredByteCount = GetRun.answer(bytes.extracting(isRunAllowed ? offset..<end : frame), on: connection)
        guard answeredByteCount == 0 else { return offset + answeredByteCount }
        take(frame: bytes.extracting(offset + FrameLength.byteCount..<frame.upperBound))
        return frame.upperBound
    }

    @inline(__always)
    private func take(frame: RawSpan) {
        connection.statistics.received += 1
        gateway.statistics.received += 1
        if connection.phase == .awaitingConnect { return gateway.sessions.connect(connection, frame: frame) }
        var reader = JuteReader(frame)
        guard let header = try? RequestHeader(from: &reader) else {
            return connection.cutOff("a frame of \(frame.byteCount) bytes is too short for a request header")
        }
        guard frame.byteCount > gateway.settings.frameByteCountMax, header.operation != .multiRead else {
            return connection.take(header, body: frame.extracting(RequestHeader.byteCount..<frame.byteCount))
        }
        // ClickHouse never resumes a session, so it gets an error where other clients lose their connection.
        gateway.endings.note(
            "request refused",
            "its \(frame.byteCount) bytes exceed jute.maxbuffer; raise that setting on all servers, or write less at once",
            client: connection.endpoint, level: .warning)
        connection.trace.begin(header, body: RawSpan())
        connection.act(
            connection.machine.fail(header, with: .badArguments, at: gateway.now), on: header, body: RawSpan())
    }

    /// The frame size limit. It is small until the client has a session and has authenticated, if that is required.
    private var frameByteCountMax: Int {
        let most = gateway.settings.frameByteCountMax
        if connection.phase == .awaitingConnect { return min(most, Limits.firstFrameByteCountMax) }
        if connection.isLoginRequired { return min(most, GatewaySettings.loginFrameByteCountMax) }
        return connection.reads.isOfKeeperClient ? gateway.settings.keeperFrameByteCountMax : most
    }

    private func refuse(length: Int32) {
        let most = gateway.settings.frameByteCountMax
        if length < 0 { return connection.cutOff("invalid frame length \(length)") }
        connection.cutOff(
            length > most
                ? "a request of \(length) bytes exceeds jute.maxbuffer (\(most))"
                : "a frame of \(length) bytes exceeds the limit for a client that has no session or has not authenticated"
        )
    }
}

/// Limits the total size of the large requests that have partly arrived, over all connections.
final class LargeFrames {
    private var expectedByteCount = 0

    /// Accounts for an incomplete frame. Returns false if the connection was dropped instead.
    func expect(_ byteCount: Int, on connection: Connection) -> Bool {
        guard byteCount > Limits.largeFrameByteCountMin else {
            connection.intake.expectedByteCount = byteCount
            return true
        }
        // Count the buffered reads of all connections too, because a large read request stays in memory while it waits
        // for earlier writes or for the leader.
        let keptByteCount = connection.gateway.connections.all.reduce(0) { $0 + $1.kept.byteCount }
        let others = expectedByteCount + connection.engine.waitingByteCount + keptByteCount
        let limit = connection.gateway.settings.largeFramesByteCountMax
        guard others + byteCount <= limit else {
            connection.cutOff(
                "too many large requests: \(byteCount) bytes in addition to \(others) bytes in flight exceed the "
                    + "limit of \(limit)")
            return false
        }
        connection.intake.expectedByteCount = byteCount
        expectedByteCount += byteCount
        return true
    }

    func release(_ intake: inout Intake) {
        let byteCount = exchange(&intake.expectedByteCount, with: 0)
        if byteCount > Limits.largeFrameByteCountMin { expectedByteCount -= byteCount }
    }
}
