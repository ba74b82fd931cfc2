import Glibc

/// A session with any number of requests in flight. It checks the order of the replies, and pairs each reply with the
/// context of its request.
final class PipelinedSession<Context> {
    private let socket: Socket
    private let stallSeconds: UInt64
    private var frame = FrameBuilder()
    private var output: [UInt8] = []
    private var input = [UInt8](repeating: 0, count: 1 << 14)
    private var inputCount = 0
    private var contexts: [Context] = []
    /// The number of leading `contexts` whose replies have arrived.
    private var answeredCount = 0
    private var replyCount = 0
    private var lastZxid: Int64 = 0
    /// Created by the first `wait`, so that sessions in an epoll loop need only one descriptor.
    private var timer: PreciseTimer?
    private(set) var notificationCount: UInt64 = 0

    var descriptor: Int32 { socket.descriptor }
    var inFlightCount: Int { contexts.count - answeredCount }

    init(_ address: ServerAddress) throws {
        stallSeconds = address.stallSeconds
        socket = try .session(at: address)
        Socket.setNonblocking(socket.descriptor)
    }

    /// Negative xids are reserved, so the count wraps around before it reaches them.
    private func xid(_ number: Int) -> Int32 { Int32(number & 0x3FFF_FFFF) + 1 }

    /// Queues a request, whose body `encode` appends.
    func enqueue(_ operation: Operation, _ context: Context, _ encode: (inout FrameBuilder) -> Void) {
        frame.restart(operation: operation.rawValue, xid: xid(replyCount + inFlightCount))
        encode(&frame)
        frame.setLength()
        output += frame.bytes
        contexts.append(context)
    }

    func ping() { output += SessionFrames.ping }

    /// Sends the queued requests, and returns false if the socket did not accept all of them.
    func flush() throws -> Bool {
        guard !output.isEmpty else { return true }
        let sent = output.withUnsafeBytes { socket.transport.send($0.baseAddress, $0.count) }
        if sent < 0 && errno != EAGAIN && errno != EINTR { throw lost(code: errno) }
        output.removeFirst(max(0, sent))
        return output.isEmpty
    }

    /// Calls `body` with each reply that has arrived. `body` must not use the session.
    func receive(_ body: (Context, Reply) throws -> Void) throws {
        var isFull = true
        while isFull {
            let kept = inputCount
            let got = input.withUnsafeMutableBytes {
                socket.transport.receive($0.baseAddress?.advanced(by: kept), $0.count - kept)
            }
            if got < 0 && (errno == EAGAIN || errno == EINTR) { break }
            guard got > 0 else { throw lost(code: got == 0 ? 0 : errno) }
            let total = kept + got
            isFull = total == input.count
            inputCount = try input.withUnsafeMutableBytes { bytes in
                guard let start = bytes.baseAddress else { return 0 }
                let taken = try accept(start, total, body)
                memmove(start, start + taken, total - taken)
                return total - taken
            }
            if inputCount == input.count { input += repeatElement(0, count: inputCount) }
        }
        guard answeredCount >= inFlightCount else { return }
        contexts.removeFirst(answeredCount)
        answeredCount = 0
    }

    /// Processes the complete frames, and returns their total size.
    private func accept(_ start: UnsafeRawPointer, _ count: Int, _ body: (Context, Reply) throws -> Void) throws -> Int
    {
        var offset = 0
        while count - offset >= ReplyLayout.lengthByteCount {
            let frame = start + offset
            let size = ReplyLayout.lengthByteCount + Int(ReplyLayout.int32(frame, 0))
            guard ReplyLayout.bodyOffset...2 * Workload.valueByteCountMax ~= size else {
                throw BenchmarkError("invalid reply length \(size); the stream is corrupt")
            }
            guard size <= count - offset else { break }
            offset += size
            let answered = ReplyLayout.int32(frame, ReplyLayout.xidOffset)
            if answered == SessionFrames.notificationXid { notificationCount += 1 }
            if answered < 0 { continue }
            guard inFlightCount > 0, answered == xid(replyCount) else {
                throw BenchmarkError("wrong reply: expected xid \(xid(replyCount)), got \(answered)")
            }
            let reply = Reply(
                zxid: ReplyLayout.int64(frame, ReplyLayout.zxidOffset),
                error: ReplyLayout.int32(frame, ReplyLayout.errorOffset),
                body: UnsafeRawBufferPointer(
                    start: frame + ReplyLayout.bodyOffset, count: size - ReplyLayout.bodyOffset))
            try body(contexts[answeredCount], reply)
            guard reply.zxid >= lastZxid else {
                throw BenchmarkError("wrong reply: the zxid decreased from \(lastZxid) to \(reply.zxid)")
            }
            lastZxid = reply.zxid
            answeredCount += 1
            replyCount += 1
        }
        return offset
    }

    /// Exchanges messages until at most `limit` requests are in flight and `time` has passed. Pings after each second
    /// without a reply. An interruption ends only the wait for `time`, because the cleanup also waits for replies.
    func wait(leaving limit: Int, until time: UInt64 = 0, _ body: (Context, Reply) throws -> Void) throws {
        let timer = try timer ?? PreciseTimer()
        self.timer = timer
        var now = monotonicNanoseconds()
        var (pingAt, silentSeconds) = (now + 1_000_000_000, 0 as UInt64)
        while inFlightCount > limit || now < time || output.count > 1 << 20 {
            if now < time { try Interruption.check() }
            let (events, before) = (try flush() ? POLLIN : POLLIN | POLLOUT, replyCount)
            if timer.wait(until: now < time ? min(time, pingAt) : pingAt, or: descriptor, events: events) {
                try receive(body)
            }
            now = monotonicNanoseconds()
            if replyCount > before { (pingAt, silentSeconds) = (now + 1_000_000_000, 0) }
            guard now >= pingAt else { continue }
            (pingAt, silentSeconds) = (now + 1_000_000_000, inFlightCount == 0 ? 0 : silentSeconds + 1)
            guard silentSeconds < stallSeconds else {
                throw BenchmarkError.stall(seconds: silentSeconds, inFlightCount: inFlightCount)
            }
            ping()
        }
    }

    /// Closes the session, and waits for the reply. No request may be in flight.
    func close() throws {
        socket.setBlocking()
        try socket.sendAll(output + SessionFrames.close(xid: .max))
        // Notifications may precede the reply, and part of one may already be in the buffer.
        var rest = input[..<inputCount]
        func take(_ count: Int) throws -> [UInt8] {
            defer { rest = rest.dropFirst(count) }
            return try Array(rest.prefix(count)) + socket.receive(exactly: max(0, count - rest.count))
        }
        while true {
            let length = Int(ReplyLayout.int32(try take(4), 0))
            guard 4...ReplyLayout.frameByteCountMax ~= length else {
                throw BenchmarkError("invalid reply length \(length); the stream is corrupt")
            }
            if ReplyLayout.int32(try take(length), 0) == .max { return }
        }
    }

    private func lost(code: Int32) -> BenchmarkError { .lost("a connection", inFlightCount: inFlightCount, code: code) }
}
