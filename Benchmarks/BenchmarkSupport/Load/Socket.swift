import Glibc

/// A blocking TCP socket with Nagle's algorithm disabled. It closes when the value is destroyed.
final class Socket {
    private(set) var transport: Transport
    /// Receives the bytes that `receiveFrame` discards.
    private var scratch: [UInt8] = []

    var descriptor: Int32 { transport.descriptor }

    init(adopting descriptor: Int32) {
        transport = Transport(descriptor: descriptor)
        Self.disableDelay(descriptor)
    }

    /// Connects, using TLS if the address has a TLS client. Throws immediately if the connection is refused.
    ///
    /// - Parameter timeoutMilliseconds: the timeout of each later send and receive.
    convenience init(connectingTo address: ServerAddress, timeoutMilliseconds: Int? = nil) throws {
        let endpoint = try address.endpoint()
        self.init(adopting: try endpoint.makeSocket())
        setTimeout(milliseconds: address.timeoutMilliseconds)
        guard endpoint.apply(connect, to: descriptor) else {
            let code = errno == EINPROGRESS ? ETIMEDOUT : errno
            throw BenchmarkError.system("connect to", "\(address)", code: code)
        }
        if let tls = address.tls { transport = try tls.connect(descriptor, host: address.host) }
        if let timeoutMilliseconds { setTimeout(milliseconds: timeoutMilliseconds) }
    }

    /// Connects, opens a session and authenticates.
    static func session(at address: ServerAddress, replyMilliseconds: Int? = nil, sessionMilliseconds: Int32 = 40_000)
        throws -> Socket
    {
        try sessions(at: [address], replyMilliseconds: replyMilliseconds, sessionMilliseconds: sessionMilliseconds)[0]
    }

    /// Opens one session for each address. Their handshakes overlap, so that they share a commit on a slow disk.
    static func sessions(
        at addresses: [ServerAddress], replyMilliseconds: Int? = nil, sessionMilliseconds: Int32 = 40_000
    )
        throws -> [Socket]
    {
        func opening<Value>(_ address: ServerAddress, _ step: () throws -> Value) throws -> Value {
            do { return try step() } catch {
                throw BenchmarkError("cannot open a session at \(address)", error, remedy: BenchmarkError.sessionRemedy)
            }
        }
        let sockets = try addresses.map { address in
            try opening(address) {
                let socket = try Socket(connectingTo: address, timeoutMilliseconds: replyMilliseconds)
                try socket.sendAll(SessionFrames.connect(timeoutMilliseconds: sessionMilliseconds))
                return socket
            }
        }
        for (socket, address) in zip(sockets, addresses) {
            _ = try opening(address) { try SessionGrant(socket.receiveFrame()) }
            for login in address.logins {
                try socket.sendAll(Request.login(login).frame)
                guard try socket.receiveReply(to: SessionFrames.authXid).code == 0 else {
                    throw BenchmarkError(
                        "\(address) refused the login; check the user and password in the --login file")
                }
            }
        }
        return sockets
    }

    deinit { transport.close() }

    /// Shuts the connection down, so that blocked reads at either end fail.
    func shutDown() { shutdown(descriptor, Int32(SHUT_RDWR)) }

    static func disableDelay(_ descriptor: Int32) {
        var one: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
    }

    static func setNonblocking(_ descriptor: Int32) {
        _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL, 0) | O_NONBLOCK)
    }

    func setBlocking() { _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL, 0) & ~O_NONBLOCK) }

    func setTimeout(milliseconds: Int) {
        var time = timeval(tv_sec: milliseconds / 1000, tv_usec: (milliseconds % 1000) * 1000)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
    }

    func sendAll(_ bytes: [UInt8]) throws {
        var offset = 0
        while offset < bytes.count {
            let sent = bytes.withUnsafeBytes { buffer in
                transport.send(buffer.baseAddress.map { $0 + offset }, bytes.count - offset)
            }
            if sent < 0 && errno == EINTR { continue }
            guard sent > 0 else { throw BenchmarkError.system("send", "\(bytes.count) bytes") }
            offset += sent
        }
    }

    /// Receives once into a range of `bytes`. Returns the number of bytes, which is 0 at the end of the stream.
    private func receiveOrEnd(into bytes: inout [UInt8], _ range: Range<Int>) throws -> Int {
        while true {
            let got = bytes.withUnsafeMutableBytes {
                transport.receive($0.baseAddress?.advanced(by: range.lowerBound), range.count)
            }
            if got >= 0 { return got }
            if errno == EAGAIN { throw BenchmarkError.stall("timed out waiting for a reply") }
            if errno != EINTR { throw BenchmarkError.system("receive", "a response") }
        }
    }

    /// Receives at least one byte into a range of `bytes`, and returns the number of bytes.
    func receive(into bytes: inout [UInt8], _ range: Range<Int>) throws -> Int {
        let got = try receiveOrEnd(into: &bytes, range)
        guard got > 0 else { throw BenchmarkError("the server closed the connection") }
        return got
    }

    /// Receives exactly `count` bytes.
    func receive(exactly count: Int) throws -> [UInt8] {
        var (bytes, offset) = ([UInt8](repeating: 0, count: count), 0)
        while offset < count { offset += try receive(into: &bytes, offset..<count) }
        return bytes
    }

    /// Receives until the peer closes, or until 1 MiB has arrived.
    func receiveToEnd() throws -> [UInt8] {
        var (bytes, chunk) = ([UInt8](), [UInt8](repeating: 0, count: 16384))
        while bytes.count < 1 << 20, case let got = try receiveOrEnd(into: &chunk, chunk.indices), got > 0 {
            bytes += chunk[..<got]
        }
        return bytes
    }

    /// Returns the body of the next frame, and discards any bytes after the first `limit`.
    func receiveFrame(keeping limit: Int = .max) throws -> [UInt8] {
        let length = try receive(exactly: 4).reduce(0) { $0 << 8 | Int($1) }
        guard min(length, limit) <= ReplyLayout.frameByteCountMax else {
            throw BenchmarkError("invalid frame length \(length): the server does not speak the ZooKeeper protocol")
        }
        let kept = try receive(exactly: min(length, limit))
        var left = length - kept.count
        if left > 0, scratch.isEmpty { scratch = [UInt8](repeating: 0, count: 256 << 10) }
        while left > 0 { left -= try receive(into: &scratch, 0..<min(left, scratch.count)) }
        return kept
    }

    /// Returns the error code and body of the next reply, which must have this xid. Skips other replies to pings.
    func receiveReply(to xid: Int32, keeping limit: Int = .max) throws -> (code: Int32, body: [UInt8]) {
        let frame = try receiveFrame(keeping: limit)
        guard frame.count >= 16 else {
            throw BenchmarkError("a reply of \(frame.count) bytes is too short for a header")
        }
        let answered = ReplyLayout.int32(frame, 0)
        if answered != xid, answered == SessionFrames.pingXid { return try receiveReply(to: xid, keeping: limit) }
        guard answered == xid else { throw BenchmarkError("wrong reply: expected xid \(xid), got \(answered)") }
        return (ReplyLayout.int32(frame, 12), Array(frame[16...]))
    }

    /// Closes the session, and waits for the reply. No request may be in flight.
    func closeSession() throws {
        try sendAll(SessionFrames.close(xid: .max))
        _ = try receiveFrame()
    }
}

/// Waits until a descriptor is readable. Returns false on timeout; a timeout of -1 never expires.
func waitForInput(_ descriptor: Int32, milliseconds: Int32) -> Bool {
    var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    return poll(&wanted, 1, milliseconds) != 0
}
