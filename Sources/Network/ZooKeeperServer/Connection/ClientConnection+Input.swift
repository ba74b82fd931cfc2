import CoreTypes
import Logging
import NIOCore
internal import PeerTransport
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// From bytes to requests.
extension ClientConnection {
    /// True while no more requests may be taken: reading stops, and the client's own kernel holds it back.
    var mustWait: Bool {
        switch machine.phase {
        case .awaitingConnect: return false
        case .ahead, .connecting, .closing, .closed: return true
        case .served: break
        }
        if lifecycle.isPaused || login.isBeingChecked { return true }
        let outstanding = inPlace(&machine) { $0.outstandingCount }
        if outstanding == 0 { return isBehindInReading }
        return outstanding >= server.configuration.outstandingRequestsPerConnectionMax || server.isCongested
            || isBehindInReading
    }

    /// True while the client leaves replies unread: it may not ask for more.
    private var isBehindInReading: Bool {
        (directWrite.map { !$0.isEmpty } ?? mayChannelHoldOutput) && context?.channel.isWritable == false
    }

    /// With so much to be sent no request is answered: a client may ask for a gigabyte with a few bytes. What it asked waits
    /// until it has taken what it has. It is more than the channel takes before it says that it is behind: so it will say, too,
    /// when it no longer is.
    static let outputByteCountPause = 2 << 20
    /// With more unread than the high one a client is behind, until it has less than the low one.
    static let unreadMarks = ChannelOptions.Types.WriteBufferWaterMark(low: 256 << 10, high: 1 << 20)
    /// Reads that may wait for writes before them: once those are done all of them are answered at once, since the engine
    /// does not wait with what comes behind.
    private static let keptCountPause = 64
    private static let keptByteCountPause = 4 << 20

    /// Reads on, if that was held back and need be no longer.
    func resumeReading() {
        guard isReadHeld, !mustWait else { return }
        isReadHeld = false
        context?.read()
    }

    /// Takes the requests that waited unread.
    func consumeUnread() {
        lifecycle.handle(.inputResumed)
        // Taken out, so that nothing that happens on the way sees a buffer in use.
        var bytes = unread
        unread = ByteBuffer()
        consume(&bytes)
        if bytes.readableBytes > 0, machine.phase != .closed {
            if bytes.capacity > 1 << 20, bytes.readableBytes < 1 << 16 {
                // The rest of a large request does not keep its memory.
                bytes = ByteBuffer(bytes: bytes.readableBytesView)
            } else if bytes.readerIndex > 1 << 16 {
                bytes.discardReadBytes()
            }
            unread = bytes
        }
        guard !lifecycle.isPaused else { return }
        if lifecycle.state == .halfClosed, machine.phase == .served { context?.close(promise: nil) }
        resumeReading()
    }

    /// Takes every whole frame that may be taken, and leaves the rest.
    func consume(_ buffer: inout ByteBuffer) {
        let consumed = buffer.withUnsafeReadableBytes { bytes in takeFrames(RawSpan(_unsafeBytes: bytes)) }
        buffer.moveReaderIndex(forwardBy: consumed)
        if isFinished { server.mark(self) }
    }

    /// - Returns: how many bytes were used up; all of them if the connection is ending.
    private func takeFrames(_ bytes: RawSpan) -> Int {
        var offset = 0
        var hasTaken = false
        if lifecycle.state == .identifying {
            guard bytes.byteCount >= FrameLength.byteCount else { return 0 }
            switch recognise(bytes) {
            case .frames: break
            case .needsMore: return 0
            case .answered: return bytes.byteCount
            }
        }
        // Nothing is written meanwhile.
        let isBehind = isBehindInReading
        // All of these requests came before this moment.
        if readsAreLinearizable { machine.readsAreLinearizable = !engine.isFreshByLease() }
        while bytes.byteCount - offset >= FrameLength.byteCount {
            switch machine.phase {
            case .awaitingConnect: break
            case .served:
                let hasMuchToSend = isBehind || output.count >= Self.outputByteCountPause
                let hasManyWaiting = kept.count >= Self.keptCountPause || kept.byteCount >= Self.keptByteCountPause
                guard hasMuchToSend || hasManyWaiting || login.isBeingChecked else { break }
                lifecycle.handle(.inputPaused)
                return offset
            case .ahead, .connecting: return offset
            case .closing, .closed: return bytes.byteCount
            }
            let length = bytes.integer(bigEndianAt: offset, Int32.self)
            let start = offset + FrameLength.byteCount
            var most = frameByteCountMax
            if length > most, mayReadInBulk, length <= Self.multiReadByteCountMax {
                guard bytes.byteCount - start >= RequestHeader.byteCount else { break }
                let isMultiRead = bytes.integer(bigEndianAt: start + 4, Int32.self) == OpCode.multiRead.rawValue
                if isMultiRead { most = Self.multiReadByteCountMax }
            }
            guard case .body(let count) = FrameLength(length, byteCountMax: most) else {
                refuse(length: length)
                return bytes.byteCount
            }
            guard bytes.byteCount - start >= count else {
                if !expect(frameOf: count) { return bytes.byteCount }
                break
            }
            expectNothing()
            hasTaken = true
            let answeredByteCount = answerGets(in: bytes.extracting(droppingFirst: offset))
            offset += answeredByteCount
            guard answeredByteCount == 0 else { continue }
            offset = start + count
            take(frame: bytes.extracting(start..<offset))
        }
        if hasTaken {
            server.heard(from: machine.session, attachment)
            lastContactAt = server.now
        }
        return offset
    }

    /// Whoever has no session yet, or lacks a login that is required, gets no memory.
    private var frameByteCountMax: Int {
        let most = server.configuration.frameByteCountMax
        if machine.phase == .awaitingConnect { return min(most, Limits.firstFrameByteCountMax) }
        return login.isRequired ? min(most, Self.loginFrameByteCountMax) : most
    }

    /// Bytes of a `multiRead` from a client of ClickHouse Keeper, unless `jute.maxbuffer` allows more. ClickHouse does not split
    /// these requests, and one may name every part of a table: 100,000 paths of about 130 bytes.
    private static let multiReadByteCountMax = 16 << 20

    /// Whether the client has a session, has authenticated if it must, and has read the feature flags.
    private var mayReadInBulk: Bool { isOfKeeperClient && !login.isRequired }

    private func refuse(length: Int32) {
        let most = server.configuration.frameByteCountMax
        if length < 0 { return cutOff("a frame of negative length \(length)") }
        cutOff(
            length > most
                ? "a frame of \(length) bytes, more than jute.maxbuffer (\(most)) allows"
                : "a first frame of \(length) bytes, more than any client has to say before it has a session and is logged in"
        )
    }

    /// A frame has begun and is not whole: what all of them may take is bounded.
    ///
    /// - Returns: false if the connection ends instead.
    private func expect(frameOf byteCount: Int) -> Bool {
        guard byteCount > Limits.largeFrameByteCountMin, expectedByteCount == 0 else { return true }
        // A large read stays in memory while it waits for earlier writes or for the leader.
        let keptByteCount = server.connections.all.reduce(0) { $0 + $1.kept.byteCount }
        let others = server.expectedByteCount + engine.waitingByteCount + keptByteCount
        guard others + byteCount <= Limits.largeFramesByteCountMax else {
            cutOff(
                "a request of \(byteCount) bytes while \(others) bytes of others are under way, and all may have \(Limits.largeFramesByteCountMax)"
            )
            return false
        }
        expectedByteCount = byteCount
        server.expectedByteCount += byteCount
        return true
    }

    /// No large frame is under way any more.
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
            return cutOff("a frame of \(frame.byteCount) bytes, too short for a request")
        }
        take(header, body: frame.extracting(RequestHeader.byteCount..<frame.byteCount))
    }

    private func take(_ header: RequestHeader, body: RawSpan) {
        if header.operation == .auth || header.operation == .sasl || login.isRequired {
            return takeLogin(header, body: body)
        }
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
            kept.append(body)
        case .barrier(let token, let followsCommands):
            kept.append(body)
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
                    "reconfig is refused: \(error.reason)",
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
        switch result {
        case .accepted:
            server.outstandingCount += 1
            server.takenByteCount += body.byteCount
        case .diskFull:
            if case .fail(let error) = machine.submitRefused(with: .systemError) {
                fail(header.operation, xid: header.xid, error: error, receivedAt: server.now)
            }
            server.noteDiskFull()
        case .stopped:
            cutOff("the replica stopped")
        }
    }

    // MARK: The first frame

    private func connect(_ frame: RawSpan) {
        var reader = JuteReader(frame)
        guard let request = try? ConnectRequest(from: &reader) else {
            return cutOff("a first frame of \(frame.byteCount) bytes that is no connect request")
        }
        server.statistics.connectRequests += 1
        if login.isRequired, !server.doorkeeper.admit(self) { return }
        // Alone there is nobody who could know more.
        readsAreLinearizable = server.configuration.readsAreLinearizable && engine.isClustered
        connect(request)
    }

    /// Judges the first frame; again when this replica may have applied what the client has seen.
    func connect(_ request: ConnectRequest) {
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
            server.sendAway(self, "the client has seen zxid \(request.lastZxidSeen), later than any here")
        }
    }
}
