import Glibc

/// A session that pipelines large requests and discards the bodies of the replies, so that it needs little CPU time and
/// memory.
final class BulkClient {
    private let socket: Socket
    private var chunk = [UInt8](repeating: 0, count: 256 << 10)

    /// Long enough that no session expires while it waits for other clients.
    static let sessionTimeoutMilliseconds: Int32 = 600_000

    init(_ address: ServerAddress) throws {
        let socket = try Socket(connectingTo: address)
        socket.setTimeout(milliseconds: 300_000)
        try socket.sendAll(SessionFrames.connect(timeoutMilliseconds: Self.sessionTimeoutMilliseconds))
        _ = try SessionGrant(try socket.receiveFrame())
        self.socket = socket
    }

    /// Sends a request that must succeed, and returns the first integer of the reply's body, or 0 if it has none.
    @discardableResult
    func call(_ frame: [UInt8]) throws -> Int {
        try socket.sendAll(frame)
        return try receive()
    }

    /// Sends `count` requests that must succeed, with at most `window` in flight. Either the requests or the replies of
    /// a window must fit into the socket's buffers.
    func pipeline(_ count: Int, window: Int, frame: (Int) -> [UInt8]) throws {
        for number in 0..<count {
            if number >= window { _ = try receive() }
            try socket.sendAll(frame(number))
        }
        for _ in 0..<min(count, window) { _ = try receive() }
    }

    func close() throws { try call(SessionFrames.close(xid: 1)) }

    private func receive() throws -> Int {
        while true {
            // ZooKeeper occasionally leaves a request unanswered until the next one arrives.
            var wanted = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
            if poll(&wanted, 1, 20_000) == 0 { try socket.sendAll(SessionFrames.ping) }
            let header = try socket.receive(exactly: ReplyLayout.bodyOffset)
            if ReplyLayout.int32(header, ReplyLayout.xidOffset) == SessionFrames.pingXid { continue }
            let code = ReplyLayout.int32(header, ReplyLayout.errorOffset)
            guard code == 0 else { throw BenchmarkError("a request failed with error \(code)") }
            let byteCount = Int(ReplyLayout.int32(header, 0)) + ReplyLayout.lengthByteCount - header.count
            guard byteCount > 0 else { return 0 }
            let first = ReplyLayout.int32(try socket.receive(exactly: 4), 0)
            try discard(byteCount - 4)
            // In a failed multi, every result has the type -1.
            guard first != -1 else { throw BenchmarkError("a multi failed; check the server log") }
            return Int(first)
        }
    }

    private func discard(_ byteCount: Int) throws {
        var left = byteCount
        while left > 0 {
            let got = chunk.withUnsafeMutableBytes { socket.transport.receive($0.baseAddress, min(left, $0.count)) }
            if got < 0, errno == EINTR { continue }
            guard got > 0 else { throw BenchmarkError("the connection ended within a reply") }
            left -= got
        }
    }
}
