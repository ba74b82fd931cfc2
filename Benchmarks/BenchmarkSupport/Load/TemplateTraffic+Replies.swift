import Glibc

extension TemplateTraffic {
    /// One reply in 64 has its full content validated. Length, order and error code are always validated.
    private static let sampleMask: UInt32 = 63

    func receive(on index: Int, into result: inout LoadResult) throws -> Replies {
        let connection = connections + index
        let kept = connection.pointee.partialCount
        if kept > 0 { inbound.copyMemory(from: connection.pointee.partial, byteCount: kept) }
        connection.pointee.partialCount = 0
        let got = connection.pointee.transport.receive(inbound + kept, inboundCapacity - kept)
        guard got > 0 else {
            if got < 0 && (errno == EAGAIN || errno == EINTR) {
                connection.pointee.keepPartial(inbound, kept)
            } else {
                try disconnected(connection, code: got == 0 ? 0 : errno)
                result.wasDisconnected = true
            }
            return Replies()
        }
        let now = monotonicNanoseconds()
        let total = kept + got
        var offset = 0
        var replyCount = 0
        while total - offset >= ReplyLayout.lengthByteCount {
            let length = Int(ReplyLayout.int32(inbound + offset, 0))
            if length < 16 || length > inboundCapacity - ReplyLayout.lengthByteCount {
                throw wrongLength(connection, length)
            }
            guard total - offset >= ReplyLayout.lengthByteCount + length else { break }
            if ReplyLayout.int32(inbound + offset, ReplyLayout.xidOffset) >= 0,
                !(try plan.syncsBeforeReads && acceptSync(inbound + offset, connection))
            {
                try accept(inbound + offset, length + ReplyLayout.lengthByteCount, connection, now, &result)
                replyCount += 1
            }
            offset += ReplyLayout.lengthByteCount + length
        }
        if offset < total { connection.pointee.keepPartial(inbound + offset, total - offset) }
        let mayContinue = total == inboundCapacity && connection.pointee.transport.tls != nil
        return Replies(count: replyCount, receivedAt: now, mayContinue: mayContinue)
    }

    /// If the next reply must belong to a sync, validates it and returns true. Otherwise returns false.
    private func acceptSync(_ frame: UnsafeRawPointer, _ connection: UnsafeMutablePointer<LoadConnection>) throws
        -> Bool
    {
        let xid = connection.pointee.oldestXid
        let request = connection.pointee.ring[Int(xid & connection.pointee.ringMask)]
        guard isRead(request.template), connection.pointee.syncedXid != xid else { return false }
        let answered = ReplyLayout.int32(frame, ReplyLayout.xidOffset)
        let error = ReplyLayout.int32(frame, ReplyLayout.errorOffset)
        guard answered == Int32(bitPattern: xid ^ Self.syncXidBit), error == 0 else {
            throw BenchmarkError(
                """
                wrong reply: connection \(connection.pointee.index) expected the reply to the sync before xid \
                \(xid),
                """
                    + " but got xid \(answered) with error \(error)")
        }
        connection.pointee.syncedXid = xid
        return true
    }

    /// Checks one reply and counts its latency.
    @inline(__always)
    private func accept(
        _ frame: UnsafeMutableRawPointer, _ byteCount: Int, _ connection: UnsafeMutablePointer<LoadConnection>,
        _ now: UInt64, _ result: inout LoadResult
    ) throws {
        let xid = connection.pointee.oldestXid
        let request = connection.pointee.ring[Int(xid & connection.pointee.ringMask)]
        guard connection.pointee.inFlightCount > 0,
            ReplyLayout.int32(frame, ReplyLayout.xidOffset) == Int32(bitPattern: xid)
        else { throw outOfOrder(frame, connection) }
        connection.pointee.oldestXid = xid &+ 1
        let zxid = ReplyLayout.int64(frame, ReplyLayout.zxidOffset)
        let error = ReplyLayout.int32(frame, ReplyLayout.errorOffset)
        if error != 0 {
            guard error == ErrorNumber.nodeExists && plan.toleratesExisting else {
                throw wrong(frame, request, connection, "has error \(error)")
            }
            result.existingCount += 1
        } else if byteCount != templates[request.template].replyByteCount {
            throw wrong(
                frame, request, connection,
                "has \(byteCount) bytes instead of \(templates[request.template].replyByteCount)")
        } else if plan.checksContent {
            try checkContent(frame, byteCount, request, connection, isSample: xid & Self.sampleMask == 0, &result)
        }
        guard zxid >= connection.pointee.lastZxid else {
            throw wrong(
                frame, request, connection, "has zxid \(zxid) after \(connection.pointee.lastZxid): the zxid decreased")
        }
        connection.pointee.lastZxid = zxid
        let latency = now &- request.sentAt
        if isRead(request.template) { result.reads.record(latency) } else { result.writes.record(latency) }
    }

    @inline(__always)
    func isRead(_ template: Int) -> Bool {
        if plan.isUniform { return template == 0 }
        return !plan.passOperation.isWrite
    }

    /// Validates the body of a reply. For example, a set's Stat must contain its zxid, a get must return its key's
    /// value, and a create must return its path.
    @inline(__always)
    private func checkContent(
        _ frame: UnsafeMutableRawPointer, _ byteCount: Int, _ request: RequestInFlight,
        _ connection: UnsafeMutablePointer<LoadConnection>, isSample: Bool, _ result: inout LoadResult
    ) throws {
        let operation = plan.isUniform ? (request.template == 0 ? Operation.get : .set) : plan.passOperation
        let body = UnsafeRawPointer(frame + ReplyLayout.bodyOffset)
        switch operation {
        case .set:
            let zxid = ReplyLayout.int64(frame, ReplyLayout.zxidOffset)
            guard ReplyLayout.int64(body, ReplyLayout.statModifiedZxid) == zxid,
                Int(ReplyLayout.int32(body, ReplyLayout.statDataLength)) == value.count
            else { throw wrong(frame, request, connection, "has a Stat that does not reflect this set") }
            if let versions { note(ReplyLayout.int32(body, ReplyLayout.statVersion), request.key, versions) }
        case .get:
            guard Int(ReplyLayout.int32(body, 0)) == value.count else {
                throw wrong(frame, request, connection, "has a value of the wrong length")
            }
            if value.count >= 8 {
                let digits = (body + 4).loadUnaligned(as: UInt64.self)
                guard UInt64(littleEndian: digits) == DecimalDigits.eight(request.key) else {
                    throw wrong(frame, request, connection, "has the value of another key")
                }
            }
            guard isSample else { return }
            result.sampledCount += 1
            try compareValue(frame, request, connection)
        case .exists:
            if let versions { note(ReplyLayout.int32(body, ReplyLayout.statVersion), request.key, versions) }
        case .create:
            guard isSample else { return }
            result.sampledCount += 1
            try comparePath(frame, byteCount, request, connection)
        case .list:
            guard Int(ReplyLayout.int32(body, 0)) == plan.keySpace.keyCount else {
                throw wrong(frame, request, connection, "has the wrong number of children")
            }
        case .multi:
            let modified = ReplyLayout.int64(body + ReplyLayout.multiHeaderByteCount, ReplyLayout.statModifiedZxid)
            guard modified == ReplyLayout.int64(frame, ReplyLayout.zxidOffset) else {
                throw wrong(frame, request, connection, "has a Stat that does not reflect this multi")
            }
        case .delete: break
        }
    }

    @inline(__always)
    private func note(_ version: Int32, _ key: UInt32, _ versions: UnsafeMutablePointer<Int32>) {
        if version > versions[Int(key)] { versions[Int(key)] = version }
    }

    @inline(never)
    private func compareValue(
        _ frame: UnsafeMutableRawPointer, _ request: RequestInFlight, _ connection: UnsafeMutablePointer<LoadConnection>
    ) throws {
        guard value.count > 8 else { return }
        let start = frame + ReplyLayout.bodyOffset + 4
        let isEqual = value.withUnsafeBytes { expected in
            expected.baseAddress.map { memcmp(start + 8, $0 + 8, value.count - 8) == 0 } ?? true
        }
        if !isEqual { throw wrong(frame, request, connection, "has a value that differs from the one written") }
    }

    @inline(never)
    private func comparePath(
        _ frame: UnsafeMutableRawPointer, _ byteCount: Int, _ request: RequestInFlight,
        _ connection: UnsafeMutablePointer<LoadConnection>
    ) throws {
        let body = UnsafeRawBufferPointer(start: frame, count: byteCount)[(ReplyLayout.bodyOffset + 4)...]
        guard Array(body) == Array(path(of: request).utf8) else {
            throw wrong(frame, request, connection, "has the wrong path")
        }
    }

    private func path(of request: RequestInFlight) -> String {
        plan.keySpace.path(Int(request.key), directory: Int(request.directory))
    }

    @inline(never)
    private func wrong(
        _ frame: UnsafeMutableRawPointer, _ request: RequestInFlight,
        _ connection: UnsafeMutablePointer<LoadConnection>, _ what: String
    ) -> BenchmarkError {
        let xid = ReplyLayout.int32(frame, ReplyLayout.xidOffset)
        return BenchmarkError(
            "wrong reply: connection \(connection.pointee.index), xid \(xid), \(plan.operations[request.template])"
                + " \(path(of: request)): the reply \(what)")
    }

    @inline(never)
    private func outOfOrder(
        _ frame: UnsafeMutableRawPointer, _ connection: UnsafeMutablePointer<LoadConnection>
    ) -> BenchmarkError {
        let got = ReplyLayout.int32(frame, ReplyLayout.xidOffset)
        return BenchmarkError(
            "wrong reply: connection \(connection.pointee.index) expected xid \(connection.pointee.oldestXid) with"
                + " \(connection.pointee.inFlightCount) requests in flight, but got xid \(got)")
    }

    @inline(never)
    private func wrongLength(_ connection: UnsafeMutablePointer<LoadConnection>, _ length: Int) -> BenchmarkError {
        BenchmarkError(
            "connection \(connection.pointee.index): invalid reply length \(length); the stream is corrupt")
    }
}
