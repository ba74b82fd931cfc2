import Glibc

/// A channel to one member of etcd, on a blocking socket.
final class EtcdConnection {
    var channel = GRPCChannel()
    /// What the member was when the connection began: `leader`, `follower` or `looking`.
    private(set) var state = ""
    private let socket: Socket
    private var buffer = [UInt8](repeating: 0, count: 1 << 16)

    var descriptor: Int32 { socket.descriptor }

    /// Connects and asks for the member's state, so that the greetings are over before anything is measured.
    init(_ address: ServerAddress, replyMilliseconds: Int = 30_000) throws {
        socket = try Socket(connectingTo: address)
        socket.setTimeout(milliseconds: replyMilliseconds)
        state = try EtcdMessages.state(call(EtcdMessages.status, []))
    }

    /// Makes one call and waits for its answer.
    func call(_ method: String, _ message: [UInt8]) throws -> ProtobufMessage {
        _ = try channel.call(method, message)
        try flush()
        while true {
            let answer = try receive().answers.first
            try flush()
            if let answer { return answer.message }
        }
    }

    /// Sends what the channel has to send, with one system call.
    func flush() throws {
        try socket.sendAll(channel.output)
        channel.output.removeAll(keepingCapacity: true)
    }

    /// Receives once; the time is that at which the bytes were there.
    func receive() throws -> (answers: [(stream: Int, message: ProtobufMessage)], time: UInt64) {
        let got = buffer.withUnsafeMutableBytes { recv(descriptor, $0.baseAddress, $0.count, 0) }
        guard got != 0 else { throw BenchmarkError("the server closed the connection") }
        guard got > 0 || errno == EINTR else { throw BenchmarkError.system("receive", "an answer") }
        let now = monotonicNanoseconds()
        return (try channel.receive(buffer.prefix(max(0, got))), now)
    }
}
