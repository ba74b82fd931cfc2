/// A blocking client with one session. It prepares and inspects the tree, and sends large requests and four-letter words.
package final class SimpleClient {
    private let socket: Socket
    private let replyMilliseconds: Int
    private var xid: Int32 = 0
    /// The time without a reply after which the client sends a ping. ZooKeeper occasionally leaves a single request
    /// unanswered until the next one arrives; with its own clients, that is a ping.
    var pingMilliseconds: Int32 = 1000

    /// Connects and opens a session.
    ///
    /// - Parameter replyMilliseconds: the timeout for each reply. A starting ZooKeeper may accept a connection and
    ///   never reply on it, so a caller that waits for startup should use a short timeout and retry.
    package init(_ address: ServerAddress, replyMilliseconds: Int? = nil, sessionMilliseconds: Int32 = 30_000) throws {
        socket = try .session(
            at: address, replyMilliseconds: replyMilliseconds, sessionMilliseconds: sessionMilliseconds)
        self.replyMilliseconds = replyMilliseconds ?? address.timeoutMilliseconds
    }

    /// The negotiated TLS version and cipher, or nil for plaintext.
    var agreement: String? { socket.transport.agreement }

    /// Sends one request and returns its error code and body.
    package func request(_ operation: Operation, path: String, value: [UInt8] = []) throws -> (Int32, [UInt8]) {
        xid += 1
        return try reply(to: send(SessionFrames.request(operation, xid: xid, path: path, value: value)))
    }

    /// Waits until the server has applied all earlier writes.
    func sync() throws { try call(SessionFrames.sync) }

    /// Sends one request that must succeed, and returns its body.
    @discardableResult
    func perform(_ operation: Operation, path: String, value: [UInt8] = []) throws -> [UInt8] {
        let (code, body) = try request(operation, path: path, value: value)
        guard code == 0 else { throw ErrorNumber.refusal(of: "\(operation) \(path)", code) }
        return body
    }

    /// Sends a complete frame that must succeed, and returns the first integer of the reply's body, or 0 if it has none.
    @discardableResult
    func call(_ frame: [UInt8]) throws -> Int { try awaitSuccess(of: send(frame)) }

    /// Sends `count` frames that must succeed, with at most `window` in flight. Either the requests or the replies of a
    /// window must fit into the socket's buffers.
    func pipeline(_ count: Int, window: Int, frame: (Int) -> [UInt8]) throws {
        var inFlight: ArraySlice<Int32> = []
        for number in 0..<count {
            if number >= window { _ = try awaitSuccess(of: inFlight.removeFirst()) }
            inFlight.append(try send(frame(number)))
        }
        for xid in inFlight { _ = try awaitSuccess(of: xid) }
    }

    /// Sends a frame, and returns its xid.
    private func send(_ frame: [UInt8]) throws -> Int32 {
        try socket.sendAll(frame)
        return ReplyLayout.int32(frame, RequestTemplate.xidOffset)
    }

    /// Keeps only the header and the first integer, so that a large reply needs little CPU time and memory.
    private func awaitSuccess(of xid: Int32) throws -> Int {
        let (code, body) = try reply(to: xid, keeping: 20)
        guard code == 0 else { throw ErrorNumber.refusal(of: "a request", code) }
        let first = body.count < 4 ? 0 : Int(ReplyLayout.int32(body, 0))
        // In a failed multi, every result has the type -1.
        guard first != -1 else { throw BenchmarkError("a multi failed; check the server log") }
        return first
    }

    private func reply(to xid: Int32, keeping limit: Int = .max) throws -> (Int32, [UInt8]) {
        if replyMilliseconds > pingMilliseconds, !waitForInput(socket.descriptor, milliseconds: pingMilliseconds) {
            try socket.sendAll(SessionFrames.ping)
        }
        return try socket.receiveReply(to: xid, keeping: limit)
    }

    /// Creates a znode unless it already exists.
    package func ensure(_ path: String) throws {
        let (code, _) = try request(.create, path: path)
        guard code == 0 || code == ErrorNumber.nodeExists else {
            throw ErrorNumber.refusal(of: "create \(path)", code)
        }
    }

    /// Closes the session and waits for the reply.
    package func close() throws { try socket.closeSession() }

    /// Sends a four-letter word on a new connection and returns the response text.
    package static func ask(_ address: ServerAddress, word: String) throws -> String {
        let socket = try Socket(connectingTo: address, timeoutMilliseconds: 5000)
        try socket.sendAll(Array(word.utf8))
        return String(decoding: try socket.receiveToEnd(), as: UTF8.self)
    }
}
