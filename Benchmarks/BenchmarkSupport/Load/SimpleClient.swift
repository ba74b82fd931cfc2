import Glibc

/// A blocking client with one session and one request at a time. Used to prepare and inspect the tree and to send
/// four-letter words, never to generate load.
package final class SimpleClient {
    private let socket: Socket
    private let replyMilliseconds: Int
    private var xid: Int32 = 0
    package let grant: SessionGrant

    /// Connects and opens a session.
    ///
    /// - Parameter replyMilliseconds: the timeout for each reply. A starting ZooKeeper may accept a connection and
    ///   never reply on it, so a caller that waits for startup should use a short timeout and retry.
    package init(_ address: ServerAddress, replyMilliseconds: Int = 30_000) throws {
        let socket = try Socket(connectingTo: address)
        socket.setTimeout(milliseconds: replyMilliseconds)
        try socket.sendAll(SessionFrames.connect(timeoutMilliseconds: 30_000))
        grant = try SessionGrant(try socket.receiveFrame())
        self.socket = socket
        self.replyMilliseconds = replyMilliseconds
    }

    /// The negotiated TLS version and cipher, or nil for plaintext.
    var agreement: String? { socket.transport.agreement }

    /// Sends one request and returns its error code and body.
    package func request(_ operation: Operation, path: String, value: [UInt8] = []) throws -> (Int32, [UInt8]) {
        xid += 1
        try socket.sendAll(SessionFrames.request(operation, xid: xid, path: path, value: value))
        return try reply(to: xid)
    }

    /// Waits until the server has applied all earlier writes.
    func sync() throws {
        try socket.sendAll(SessionFrames.sync)
        let (code, _) = try reply(to: 0)
        guard code == 0 else { throw BenchmarkError("sync failed with error \(code)") }
    }

    /// Sends one request that must succeed, and returns its body.
    @discardableResult
    func perform(_ operation: Operation, path: String, value: [UInt8] = []) throws -> [UInt8] {
        let (code, body) = try request(operation, path: path, value: value)
        guard code == 0 else { throw BenchmarkError("\(operation) \(path) failed with error \(code)") }
        return body
    }

    /// Sends a complete frame without waiting. The caller must collect the replies in order, with `reply(to:)`.
    func send(_ frame: [UInt8]) throws { try socket.sendAll(frame) }

    /// Sends a ping if no reply arrives within a second. ZooKeeper occasionally leaves a single request unanswered
    /// until the next one arrives; with its own clients, that is a ping.
    private func pingIfUnanswered() throws {
        guard replyMilliseconds > 1000 else { return }
        var wanted = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
        if poll(&wanted, 1, 1000) == 0 { try socket.sendAll(SessionFrames.ping) }
    }

    /// Receives the next reply, and returns its error code and body.
    func reply(to xid: Int32) throws -> (Int32, [UInt8]) {
        try pingIfUnanswered()
        var reply = try socket.receiveFrame()
        while reply.count == 16, ReplyLayout.int32(reply, 0) == SessionFrames.pingXid {
            reply = try socket.receiveFrame()
        }
        guard reply.count >= 16 else {
            throw BenchmarkError("a reply of \(reply.count) bytes is too short for a header")
        }
        let (answered, code) = reply.withUnsafeBytes { bytes in
            (
                Int32(bigEndian: bytes.loadUnaligned(fromByteOffset: 0, as: Int32.self)),
                Int32(bigEndian: bytes.loadUnaligned(fromByteOffset: 12, as: Int32.self))
            )
        }
        guard answered == xid else { throw BenchmarkError("wrong reply: expected xid \(xid), got \(answered)") }
        return (code, Array(reply[16...]))
    }

    /// Creates a znode unless it already exists.
    package func ensure(_ path: String) throws {
        let (code, _) = try request(.create, path: path)
        guard code == 0 || code == ErrorNumber.nodeExists else {
            throw BenchmarkError("create \(path) failed with error \(code)")
        }
    }

    /// Closes the session and waits for the reply.
    package func close() throws {
        xid += 1
        try socket.sendAll(SessionFrames.close(xid: xid))
        _ = try socket.receiveFrame()
    }

    /// Sends a four-letter word on a new connection and returns the response text.
    package static func ask(_ address: ServerAddress, word: String) throws -> String {
        let socket = try Socket(connectingTo: address)
        socket.setTimeout(milliseconds: 5000)
        try socket.sendAll(Array(word.utf8))
        return String(decoding: try socket.receiveToEnd(), as: UTF8.self)
    }
}

/// The ZooKeeper error codes that this tool handles.
enum ErrorNumber {
    static let noNode: Int32 = -101
    static let nodeExists: Int32 = -110
}
