import ControlSocket
import Glibc
import PosixIO
import ReplicaEngine
import Synchronization

/// A request to an agent, or its response.
struct AgentMessage {
    var fields: [(name: String, value: String)]
    var body: [UInt8] = []

    init(_ fields: KeyValuePairs<String, any CustomStringConvertible> = [:], body: [UInt8] = []) {
        self.fields = fields.map { ($0.key, $0.value.description) }
        self.body = body
    }

    init(_ head: ControlMessage) { fields = head.fields.map { ($0.name, $0.value) } }

    var head: ControlMessage { ControlMessage(fields) }

    /// Empty if there is no such field.
    subscript(name: String) -> String { head[name] ?? "" }

    func values(_ name: String) -> [String] { head.values(name) }

    func adding(_ name: String, _ values: [some CustomStringConvertible]) -> Self {
        var message = self
        message.fields += values.map { (name, $0.description) }
        return message
    }
}

/// Carries messages over the standard input and output of an agent.
///
/// Both ends send a newline every second, so silence means that the other end is gone, and not that it is busy. All text
/// between messages is skipped, including a login shell's output.
final class MessagePipe {
    /// Nil after the pipe is released. The lock keeps heartbeats out of messages.
    private final class Output: Sendable {
        let descriptor = Mutex<Int32?>(nil)
    }

    static let silenceMax = Duration.seconds(10)

    private let input: Int32
    private let output = Output()
    private var received: [UInt8] = []
    /// A login may be slow.
    private var expiry = ContinuousClock.now + MessagePipe.silenceMax * 3

    init(input: Int32, output descriptor: Int32) {
        signal(SIGPIPE, SIG_IGN)
        self.input = input
        output.descriptor.withLock { $0 = fcntl(descriptor, F_DUPFD_CLOEXEC, 0) }
        DedicatedThread(name: "heartbeat") { [output] in
            while output.descriptor.withLock({ $0.map { Self.write([UInt8(ascii: "\n")], to: $0) } }) != nil {
                sleep(1)
            }
        }.detach()
    }

    deinit { _ = output.descriptor.withLock { $0.take().map(close) } }

    func send(_ message: AgentMessage) throws {
        var rest = (Array(message.adding("body", [message.body.count]).head.text.utf8) + message.body)[...]
        try output.descriptor.withLock { descriptor in
            while let descriptor, !rest.isEmpty {
                try wait(orUntilWritable: descriptor)
                rest = rest.dropFirst(Self.write(rest, to: descriptor))
            }
        }
    }

    func receive(by deadline: ContinuousClock.Instant? = nil) throws -> AgentMessage {
        func more() throws {
            try wait(orUntilWritable: -1)
            if let deadline, .now > deadline { throw EngineError(.stopped, "the step took longer than --timeout") }
        }
        var head = takeHead()
        while head == nil {
            try more()
            head = takeHead()
        }
        let count = Int(clamping: head?.bodyByteCount ?? 0)
        while received.count < count { try more() }
        var message = AgentMessage(head ?? ControlMessage())
        message.fields.removeAll { $0.name == "body" }
        message.body = Array(received[..<count])
        received.removeFirst(count)
        return message
    }

    private func takeHead() -> ControlMessage? {
        let firstLine = Array(ControlMessage().text.utf8.dropLast())
        received.removeFirst(received.firstRange(of: firstLine)?.lowerBound ?? max(received.count - firstLine.count, 0))
        guard received.starts(with: firstLine), let end = received.firstRange(of: "\n\n".utf8)?.upperBound else {
            return nil
        }
        defer { received.removeFirst(end) }
        return ControlMessage(String(decoding: received[..<end], as: UTF8.self)) ?? .failure("a message is malformed")
    }

    /// Reads what has arrived, and otherwise waits briefly.
    private func wait(orUntilWritable descriptor: Int32) throws {
        var requests = [
            pollfd(fd: input, events: Int16(POLLIN), revents: 0),
            pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0),
        ]
        poll(&requests, 2, 250)
        guard requests[0].revents != 0 else {
            if .now > expiry { throw EngineError(.stopped, "the connection is silent") }
            return
        }
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        let count = read(input, &piece, piece.count)
        guard count > 0 else { throw EngineError(.stopped, "the connection has closed") }
        received += piece[..<count]
        expiry = .now + Self.silenceMax
    }

    /// Writes as much as is certain not to block. The reader reports a closed connection.
    private static func write(_ bytes: ArraySlice<UInt8>, to descriptor: Int32) -> Int {
        var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        guard poll(&request, 1, 0) > 0 else { return 0 }
        return max(bytes.prefix(Int(PIPE_BUF)).withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }, 0)
    }
}
