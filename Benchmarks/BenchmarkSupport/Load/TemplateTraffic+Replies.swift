import Glibc

extension TemplateTraffic {
    /// One reply in 64 has its full content validated. Length, order and error code are always validated.
    private static let sampleMask: UInt32 = 63

    func receive(on index: Int, into result: inout LoadResult) throws -> Replies {
        let connection = connections + index
        let kept = connection.pointee.partial.copy(to: inbound)
        let got = connection.pointee.transport.receive(inbound + kept, inboundCapacity - kept)
        guard got > 0 else {
            if got == 0 || (errno != EAGAIN && errno != EINTR) {
                try disconnected(connection, code: got == 0 ? 0 : errno)
                result.wasDisconnected = true
            }
            return Replies()
        }
        let now = monotonicNanoseconds()
        connection.pointee.partial.removeFirst(kept)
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
        if offset < total { connection.pointee.partial.append(inbound + offset, total - offset) }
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
                "wrong reply: connection \(connection.pointee.index) expected the reply to the sync before xid \(xid),"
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
            throw refusal(of: request, error)
        } else if byteCount != templates[request.template].replyByteCount {
            throw wrong(
                frame, request, connection,
                "has \(byteCount) bytes instead of \(templates[request.template].replyByteCount)")
        } else if plan.checksContent, let fault = fault(frame, request, isSample: xid & Self.sampleMask == 0, &result) {
            throw wrong(frame, request, connection, fault.description)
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

    /// Validates the body of a reply that has the expected length, and describes any fault. For example, a set's Stat
    /// must contain its zxid, a get must return its key's value, and a create must return its path.
    @inline(__always)
    private func fault(
        _ frame: UnsafeRawPointer, _ request: RequestInFlight, isSample: Bool, _ result: inout LoadResult
    ) -> StaticString? {
        let operation = plan.isUniform ? (request.template == 0 ? Operation.get : .set) : plan.passOperation
        let (body, zxid) = (frame + ReplyLayout.bodyOffset, ReplyLayout.int64(frame, ReplyLayout.zxidOffset))
        switch operation {
        case .set:
            guard ReplyLayout.int64(body, ReplyLayout.statModifiedZxid) == zxid,
                Int(ReplyLayout.int32(body, ReplyLayout.statDataLength)) == value.count
            else { return "has a Stat that does not reflect this set" }
            noteVersion(inStat: body, key: Int(request.key))
        case .get:
            if Int(ReplyLayout.int32(body, 0)) != value.count { return "has a value of the wrong length" }
            if plan.content != .constant { break }
            if isSample { result.sampledCount += 1 }
            guard value.count >= 8 else { break }
            let digits = UInt64(littleEndian: (body + 4).loadUnaligned(as: UInt64.self))
            if digits != DecimalDigits.eight(request.key) { return "has the value of another key" }
            if isSample, !isEqualAfterDigits(body + 4, value) { return "has a value that differs from the one written" }
        case .exists: noteVersion(inStat: body, key: Int(request.key))
        case .create:
            guard isSample else { break }
            result.sampledCount += 1
            let expected = path(of: request)
            if memcmp(body + 4, expected, expected.utf8.count) != 0 { return "has the wrong path" }
        case .list:
            if Int(ReplyLayout.int32(body, 0)) != plan.keySpace.keyCount { return "has the wrong number of children" }
        case .multi:
            let modified = ReplyLayout.int64(body + ReplyLayout.multiHeaderByteCount, ReplyLayout.statModifiedZxid)
            if modified != zxid { return "has a Stat that does not reflect this multi" }
        case .delete: break
        }
        return nil
    }

    @inline(__always)
    private func noteVersion(inStat stat: UnsafeRawPointer, key: Int) {
        if let versions { versions[key] = max(versions[key], ReplyLayout.int32(stat, ReplyLayout.statVersion)) }
    }

    @inline(never)
    private func isEqualAfterDigits(_ found: UnsafeRawPointer, _ expected: UnsafeRawPointer) -> Bool {
        memcmp(found + 8, expected + 8, value.count - 8) == 0
    }

    @inline(never)
    private func path(of request: RequestInFlight) -> String {
        plan.keySpace.path(Int(request.key), directory: Int(request.directory))
    }

    @inline(never)
    private func refusal(of request: RequestInFlight, _ code: Int32) -> BenchmarkError {
        ErrorNumber.refusal(of: "\(plan.operations[request.template]) \(path(of: request))", code)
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
