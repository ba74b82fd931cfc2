internal import CBenchmark
import Glibc

/// One session of a `Crowd`. It never blocks, except in a TLS handshake, and it checks every reply.
final class CrowdMember {
    typealias Handler = (Reply) throws -> Void

    enum State { case disconnected, connecting, established, ended }

    let number: Int
    private let poll: Int32
    private(set) var state = State.disconnected
    /// The watches to restore after reconnecting; see `Request.watchLists`.
    var watchLists: ArraySlice<UInt8>?
    /// Handlers may see only this many bytes of a reply.
    var keptByteCount = 256
    /// The time of the last reply or event, excluding pings.
    private(set) var answeredAt: UInt64 = 0
    private var socket: Socket?
    private var logins: [String] = []
    private(set) var grant: SessionGrant?
    private var splitter = FrameSplitter()
    private var output: ArraySlice<UInt8> = []
    private var isBlocked = false
    private var pending: [(xid: Int32, request: Request, handler: Handler?)] = []
    private var awaited: (event: [UInt8], handler: () throws -> Void)?
    private var xid: Int32 = 0
    private var lastZxid: Int64 = 0

    init(_ number: Int, poll: Int32) { (self.number, self.poll) = (number, poll) }

    var inFlightCount: Int { pending.count }
    var isIdle: Bool { state == .ended || state == .established && pending.isEmpty && awaited == nil }

    /// Starts to open or resume the session.
    func connect(to address: ServerAddress, timeoutMilliseconds: Int32) throws {
        let endpoint = try address.endpoint()
        logins = address.logins
        let socket = try address.tls == nil ? Socket(adopting: endpoint.makeSocket()) : Socket(connectingTo: address)
        Socket.setNonblocking(socket.descriptor)
        // Closing resets the connection. Thousands of ports in TIME_WAIT would slow down later connects.
        var reset = linger(l_onoff: 1, l_linger: 0)
        setsockopt(socket.descriptor, SOL_SOCKET, SO_LINGER, &reset, socklen_t(MemoryLayout<linger>.size))
        if address.tls == nil, !endpoint.apply(Glibc.connect, to: socket.descriptor) {
            guard errno == EINPROGRESS else { throw BenchmarkError.system("connect to", "\(address)") }
        }
        benchmark_poll_add(poll, socket.descriptor, UInt32(number))
        (self.socket, state, splitter, isBlocked) = (socket, .connecting, FrameSplitter(), false)
        output = SessionFrames.connect(timeoutMilliseconds: timeoutMilliseconds, resuming: grant, after: lastZxid)[...]
        flush()
    }

    /// Closes the connection, and forgets the requests in flight.
    func disconnect(becoming state: State = .disconnected) {
        (socket, pending, awaited, self.state) = (nil, [], nil, state)
    }

    /// Queues a request until the next `flush`.
    func send(_ request: Request, then handler: Handler? = nil) {
        xid = xid & 0x3FFF_FFFF + 1
        let (given, offset) = (ReplyLayout.int32(request.frame, 4), output.count + 4)
        let sent = given < 0 ? given : xid
        output += request.frame
        output.withUnsafeMutableBytes { $0.storeBytes(of: sent.bigEndian, toByteOffset: offset, as: Int32.self) }
        pending.append((sent, request, handler))
    }

    /// Requires the next event to have this body. Events are ignored while none is expected.
    func expect(_ event: [UInt8], then handler: @escaping () throws -> Void = {}) { awaited = (event, handler) }

    func ping() {
        guard state == .established else { return }
        output += SessionFrames.ping
        flush()
    }

    /// Sends as much as the socket accepts. `receive` reports a broken connection.
    func flush() {
        guard let socket, !output.isEmpty else { return }
        let sent = output.withUnsafeBytes { socket.transport.send($0.baseAddress, $0.count) }
        if sent == output.count {
            output.removeAll(keepingCapacity: true)
        } else {
            output = output.dropFirst(max(0, sent))
        }
        guard isBlocked == output.isEmpty else { return }
        isBlocked.toggle()
        benchmark_poll_set_writable(poll, socket.descriptor, UInt32(number), isBlocked)
    }

    /// Handles the frames that have arrived. Returns an error if the connection is lost, and throws for a wrong reply.
    func receive(into buffer: UnsafeMutableRawBufferPointer, at now: UInt64) throws -> BenchmarkError? {
        while let transport = socket?.transport {
            let got = transport.receive(buffer.baseAddress, buffer.count)
            if got < 0, errno == EAGAIN || errno == EINTR { break }
            guard got > 0 else {
                guard grant != nil else {
                    return BenchmarkError("client \(number + 1) got no session; \(BenchmarkError.sessionRemedy)")
                }
                return .lost("a connection", inFlightCount: pending.count, code: got == 0 ? 0 : errno)
            }
            try splitter.split(UnsafeRawBufferPointer(rebasing: buffer[..<got]), keeping: keptByteCount) {
                if try accept($0) { answeredAt = now }
            }
            if got < buffer.count || transport.tls == nil { break }
        }
        return nil
    }

    /// Returns false for a frame that is not progress, such as the reply to a ping.
    private func accept(_ frame: UnsafeRawBufferPointer) throws -> Bool {
        guard let start = frame.baseAddress, state != .ended else { return false }
        if state == .connecting {
            try establish(Array(frame[4...]))
            return true
        }
        let answered = ReplyLayout.int32(start, ReplyLayout.xidOffset)
        let reply = Reply(
            zxid: ReplyLayout.int64(start, ReplyLayout.zxidOffset),
            error: ReplyLayout.int32(start, ReplyLayout.errorOffset),
            body: UnsafeRawBufferPointer(rebasing: frame[ReplyLayout.bodyOffset...]))
        switch answered {
        case SessionFrames.pingXid: return false
        case SessionFrames.notificationXid:
            guard let (event, handler) = awaited.take() else { break }
            guard reply.body.count == event.count, memcmp(start + ReplyLayout.bodyOffset, event, event.count) == 0
            else {
                throw BenchmarkError("wrong reply: client \(number) got an event with an unexpected type or path")
            }
            try handler()
        default:
            guard pending.first?.xid == answered else {
                throw BenchmarkError("wrong reply: unexpected xid \(answered)")
            }
            let (_, request, handler) = pending.removeFirst()
            try request.check(reply)
            lastZxid = max(lastZxid, reply.zxid)
            try handler?(reply)
        }
        return true
    }

    private func establish(_ response: [UInt8]) throws {
        // A timeout of 0 means that the session has expired.
        if grant != nil, ReplyLayout.int32(response, 4) <= 0 { return disconnect(becoming: .ended) }
        let given = try SessionGrant(response)
        if let grant, given.session != grant.session {
            throw BenchmarkError("wrong reply: a client resuming session \(grant.session) got a different session")
        }
        (grant, state) = (given, .established)
        for login in logins { send(.login(login)) }
        if let watchLists { send(.setWatches(watchLists, after: lastZxid)) }
    }
}
