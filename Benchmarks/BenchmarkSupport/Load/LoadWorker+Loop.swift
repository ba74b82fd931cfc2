internal import CBenchmark
import CoreTypes
import Glibc

extension LoadWorker {
    /// Waits once, and serves the connections that are ready.
    mutating func turn() throws {
        let count = benchmark_poll_wait(poll, events, 256, 1000)
        if count < 0 && errno != EINTR { throw BenchmarkError.system("epoll_wait", "") }
        if count <= 0 { try checkForStall() }
        for index in 0..<max(0, Int(count)) where events[index].token != Self.timerToken {
            let connection = connections + Int(events[index].token)
            let flags = events[index].flags
            if connection.pointee.isClosed { continue }
            if flags & UInt32(BENCHMARK_POLL_WRITABLE) != 0 { try flush(connection) }
            if flags & ~UInt32(BENCHMARK_POLL_WRITABLE) != 0 { while try receive(connection) {} }
        }
    }

    private func checkForStall() throws {
        let silence = (monotonicNanoseconds() &- lastReplyAt) / 1_000_000_000
        guard silence >= plan.stallSeconds else { return }
        throw BenchmarkError.stall(seconds: silence, inFlightCount: inFlightCount)
    }

    var inFlightCount: Int {
        var count = 0
        for index in 0..<connectionCount { count += Int(connections[index].inFlightCount) }
        return count
    }

    /// Receives and validates the available replies, and sends one new request per reply.
    ///
    /// - Returns: true if the buffer filled up, so that OpenSSL may hold more data that epoll will not report.
    private mutating func receive(_ connection: UnsafeMutablePointer<LoadConnection>) throws -> Bool {
        let kept = connection.pointee.partialCount
        if kept > 0 { inbound.copyMemory(from: connection.pointee.partial, byteCount: kept) }
        connection.pointee.partialCount = 0
        let got = connection.pointee.transport.receive(inbound + kept, inboundCapacity - kept)
        guard got > 0 else {
            if got < 0 && (errno == EAGAIN || errno == EINTR) {
                connection.pointee.keepPartial(inbound, kept)
            } else {
                try disconnected(connection, code: got == 0 ? 0 : errno)
            }
            return false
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
                try accept(inbound + offset, length + ReplyLayout.lengthByteCount, connection, now)
                replyCount += 1
            }
            offset += ReplyLayout.lengthByteCount + length
        }
        if offset < total { connection.pointee.keepPartial(inbound + offset, total - offset) }
        if replyCount > 0 { try follow(replyCount, on: connection, at: now) }
        return total == inboundCapacity && connection.pointee.transport.tls != nil
    }

    /// Counts replies and sends the requests that replace them.
    @inline(__always)
    private mutating func follow(_ replyCount: Int, on connection: UnsafeMutablePointer<LoadConnection>, at now: UInt64)
        throws
    {
        lastReplyAt = now
        if now < deadline { result.count(replyCount, after: now &- startedAt) }
        if let schedule { return try sendDue(schedule, connection, at: now) }
        if now < deadline && stop?.isRaised != true { try send(connection, replyCount) }
        if connection.pointee.inFlightCount == 0 { openCount -= 1 }
    }

    /// Sends up to `wanted` requests with one system call.
    mutating func send(_ connection: UnsafeMutablePointer<LoadConnection>, _ wanted: Int) throws {
        var byteCount = 0
        let firstXid = connection.pointee.nextXid
        for _ in 0..<wanted {
            let taken = compose(connection, at: outbound + byteCount)
            if taken == 0 { break }
            byteCount += taken
        }
        guard byteCount > 0 else { return }
        let now = monotonicNanoseconds()
        var xid = firstXid
        while xid != connection.pointee.nextXid {
            let dueAt = schedule?.dueAt(Int(xid - 1), connection: Int(connection.pointee.index))
            connection.pointee.ring[Int(xid & connection.pointee.ringMask)].sentAt = dueAt ?? now
            xid &+= 1
        }
        if connection.pointee.unsentCount > 0 {
            connection.pointee.keepUnsent(outbound, byteCount)
            return
        }
        let sent = connection.pointee.transport.send(outbound, byteCount)
        if sent == byteCount { return }
        if sent < 0 && errno != EAGAIN && errno != EINTR { return try disconnected(connection, code: errno) }
        let taken = max(0, sent)
        connection.pointee.keepUnsent(outbound + taken, byteCount - taken)
        watch(connection, forWriting: true)
    }

    /// Writes the next request of a connection; returns its size, or 0 when there is none left.
    @inline(__always)
    private mutating func compose(
        _ connection: UnsafeMutablePointer<LoadConnection>, at target: UnsafeMutableRawPointer
    ) -> Int {
        var template = 0
        var key: UInt32
        var directory: UInt32
        if plan.isUniform || plan.isRandom {
            let random = generator.next()
            if plan.isUniform && UInt32(truncatingIfNeeded: random) >= plan.readThreshold { template = 1 }
            key = plan.key(random)
            directory = key / UInt32(KeySpace.directoryKeyCount)
        } else {
            let next = connection.pointee.nextKey
            guard next < connection.pointee.keyEnd else { return 0 }
            key = UInt32(truncatingIfNeeded: next)
            connection.pointee.nextKey = next + plan.keyStride
            directory = plan.hasOwnDirectories ? connection.pointee.index : key / UInt32(KeySpace.directoryKeyCount)
        }
        let xid = connection.pointee.nextXid
        connection.pointee.nextXid = xid &+ 1
        connection.pointee.ring[Int(xid & connection.pointee.ringMask)] = RequestInFlight(
            sentAt: 0, key: key, directory: directory, template: template)
        let start = plan.syncsBeforeReads && isRead(template) ? composeSync(before: xid, at: target) : 0
        RequestTemplate.write(
            templates[template], xid: Int32(bitPattern: xid), directory: directory, key: key, to: target + start)
        if templates[template].partByteCount > 0 { aimFurtherParts(of: templates[template], at: target) }
        return start + templates[template].byteCount
    }

    /// Assigns a separate random key to each remaining set of a multi.
    private mutating func aimFurtherParts(of template: PreparedTemplate, at target: UnsafeMutableRawPointer) {
        for part in 1..<RequestTemplate.multiPartCount {
            let key = plan.key(generator.next())
            RequestTemplate.aim(
                template, directory: key / UInt32(KeySpace.directoryKeyCount), key: key,
                at: target + part * template.partByteCount)
        }
    }

    private func flush(_ connection: UnsafeMutablePointer<LoadConnection>) throws {
        let count = connection.pointee.unsentCount
        guard count > 0 else { return watch(connection, forWriting: false) }
        let sent = connection.pointee.transport.send(connection.pointee.unsent, count)
        guard sent > 0 else { return }
        connection.pointee.dropUnsent(sent)
        if connection.pointee.unsentCount == 0 { watch(connection, forWriting: false) }
    }

    private func watch(_ connection: UnsafeMutablePointer<LoadConnection>, forWriting: Bool) {
        let token = UInt32(connection - connections)
        var flags = UInt32(BENCHMARK_POLL_READABLE)
        if forWriting { flags |= UInt32(BENCHMARK_POLL_WRITABLE) }
        _ = benchmark_poll_watch(poll, connection.pointee.transport.descriptor, token, flags, 0)
    }

    @inline(never)
    private mutating func disconnected(_ connection: UnsafeMutablePointer<LoadConnection>, code: Int32) throws {
        result.wasDisconnected = true
        connection.pointee.isClosed = true
        guard plan.toleratesDisconnection else {
            let reason = code == 0 ? "the server closed it" : String(cString: strerror(code))
            throw BenchmarkError(
                """
                connection \(connection.pointee.index) was lost with \(connection.pointee.inFlightCount) \
                requests in
                """
                    + " flight: \(reason); check the server log")
        }
    }

    @inline(never)
    private func wrongLength(_ connection: UnsafeMutablePointer<LoadConnection>, _ length: Int) -> BenchmarkError {
        BenchmarkError(
            "connection \(connection.pointee.index): invalid reply length \(length); the stream is corrupt")
    }
}
