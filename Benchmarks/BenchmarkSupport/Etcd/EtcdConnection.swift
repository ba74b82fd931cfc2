/// A gRPC connection to one etcd member, over a blocking socket.
final class EtcdConnection {
    var channel = GRPCChannel()
    /// The member's state when the connection opened: `leader`, `follower` or `looking`.
    private(set) var state = ""
    private let socket: Socket
    private var buffer = [UInt8](repeating: 0, count: 1 << 16)

    var descriptor: Int32 { socket.descriptor }

    /// Connects and requests the member's state, which completes the HTTP/2 handshake before any measurement.
    init(_ address: ServerAddress, replyMilliseconds: Int = 30_000) throws {
        socket = try Socket(connectingTo: address, timeoutMilliseconds: replyMilliseconds)
        state = try EtcdMessages.state(call(EtcdMessages.status, []))
    }

    /// Makes one call and waits for its response.
    func call(_ method: String, _ message: [UInt8]) throws -> ProtobufMessage {
        _ = try channel.call(method, message)
        try flush()
        while true {
            let answer = try receive().answers.first
            try flush()
            if let answer { return answer.message }
        }
    }

    /// Sends the channel's pending output with one system call.
    func flush() throws {
        try socket.sendAll(channel.output)
        channel.output.removeAll(keepingCapacity: true)
    }

    /// Reads from the socket once. Returns the completed responses and the time at which the read returned.
    func receive() throws -> (answers: [(stream: Int, message: ProtobufMessage)], time: UInt64) {
        let got = try socket.receive(into: &buffer, buffer.indices)
        let now = monotonicNanoseconds()
        return (try channel.receive(buffer.prefix(got)), now)
    }
}
