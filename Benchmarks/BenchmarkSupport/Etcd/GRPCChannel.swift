/// A gRPC client over HTTP/2 (RFC 9113) for unary calls with small messages. It performs no I/O; the caller owns the
/// socket.
///
/// Like standard gRPC clients, it sends each header in full once and by HPACK index afterwards (RFC 7541), so the
/// server does no extra work. It does not decode the server's headers, and detects a failed call by its missing
/// message.
struct GRPCChannel {
    private enum Frame: UInt8 {
        case data = 0
        case headers = 1
        case reset = 3
        case settings = 4
        case ping = 6
        case goAway = 7
        case windowUpdate = 8
    }

    private static let endsStream: UInt8 = 1
    private static let acknowledges: UInt8 = 1
    private static let endsHeaders: UInt8 = 4
    private static let isPadded: UInt8 = 8
    private static let headerByteCount = 9
    private static let payloadByteCountMax = 16_384
    /// Each message is preceded by a compression flag byte and a four-byte length.
    private static let prefixByteCount = 5
    /// The flow-control window: the bytes that the server may send beyond those already consumed.
    static let receiveWindow = 1 << 24

    /// The bytes to send. The caller empties this buffer.
    var output = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    private var input: [UInt8] = []
    private var nextStream = 1
    private var sendWindow = 65_535
    private var takenByteCount = 0
    /// The header values in the server's HPACK dynamic table, newest first.
    private var remembered: [String] = []
    /// Messages that wait for space in the send window.
    private var waiting: ArraySlice<(stream: Int, message: [UInt8])> = []
    private var answers: [Int: [UInt8]] = [:]

    init() {
        begin(.settings, byteCount: 0)
        grant(Self.receiveWindow)
    }

    /// Starts a call and returns its stream ID.
    mutating func call(_ method: String, _ message: [UInt8]) throws -> Int {
        guard Self.prefixByteCount + message.count <= Self.payloadByteCountMax else {
            throw BenchmarkError("a message of \(message.count) bytes does not fit into one frame")
        }
        let stream = nextStream
        nextStream += 2
        var block: [UInt8] = [0x83, 0x86]  // `:method: POST` and `:scheme: http` in HPACK's static table
        appendHeader(":path", method, to: &block)
        appendHeader(":authority", "localhost", to: &block)
        appendHeader("content-type", "application/grpc", to: &block)
        appendHeader("te", "trailers", to: &block)
        begin(.headers, flags: Self.endsHeaders, stream: stream, byteCount: block.count)
        output += block
        waiting.append((stream, message))
        sendWaiting()
        return stream
    }

    /// Consumes received bytes, which may be split anywhere, and returns the responses that they complete.
    mutating func receive(_ bytes: ArraySlice<UInt8>) throws -> [(stream: Int, message: ProtobufMessage)] {
        input += bytes
        var ended: [(stream: Int, message: ProtobufMessage)] = []
        var start = 0
        while input.count - start >= Self.headerByteCount {
            let length = Self.number(input[start..<start + 3])
            guard length <= Self.payloadByteCountMax else {
                throw BenchmarkError("invalid frame length \(length): the server does not speak gRPC")
            }
            let end = start + Self.headerByteCount + length
            guard end <= input.count else { break }
            let (frame, flags) = (Frame(rawValue: input[start + 3]), input[start + 4])
            let stream = Self.number(input[start + 5..<start + 9])
            if frame == .headers, flags & Self.endsStream != 0 {
                ended.append((stream, try answer(stream)))
            } else if let frame {
                try take(frame, flags: flags, stream: stream, input[end - length..<end])
            }
            start = end
        }
        input.removeFirst(start)
        return ended
    }

    private mutating func take(_ frame: Frame, flags: UInt8, stream: Int, _ payload: ArraySlice<UInt8>) throws {
        switch frame {
        case .data:
            guard flags & Self.isPadded == 0 else { throw BenchmarkError("padded HTTP/2 frames are not supported") }
            answers[stream, default: []] += payload
            takenByteCount += payload.count
            if takenByteCount >= Self.receiveWindow / 2 {
                grant(takenByteCount)
                takenByteCount = 0
            }
        case .settings where flags & Self.acknowledges == 0: begin(.settings, flags: Self.acknowledges, byteCount: 0)
        case .ping where flags & Self.acknowledges == 0:
            begin(.ping, flags: Self.acknowledges, byteCount: payload.count)
            output += payload
        case .windowUpdate where stream == 0:
            sendWindow += Self.number(payload.prefix(4))
            sendWaiting()
        // A reset without an error code only follows a complete response, so it can be ignored.
        case .reset where Self.number(payload) != 0:
            throw BenchmarkError("the server reset a call with HTTP/2 error \(Self.number(payload))")
        case .goAway:
            let code = Self.number(payload.dropFirst(4).prefix(4))
            throw BenchmarkError("the server is closing the connection with HTTP/2 error \(code)")
        case .headers, .settings, .ping, .windowUpdate, .reset: break
        }
    }

    private mutating func answer(_ stream: Int) throws -> ProtobufMessage {
        guard let bytes = answers.removeValue(forKey: stream) else {
            throw BenchmarkError("the server returned an error for a call; the cluster may have lost its leader")
        }
        guard Self.number(bytes.prefix(Self.prefixByteCount)) == bytes.count - Self.prefixByteCount else {
            throw BenchmarkError("a response is not a single, complete, uncompressed message")
        }
        return ProtobufMessage(bytes: bytes[Self.prefixByteCount...])
    }

    /// Assumes that names and values are shorter than 127 bytes, and too few to be evicted from the dynamic table.
    private mutating func appendHeader(_ name: String, _ value: String, to block: inout [UInt8]) {
        if let index = remembered.firstIndex(of: value) { return block.append(0x80 | UInt8(62 + index)) }
        remembered.insert(value, at: 0)
        block.append(0x40)
        for text in [name, value] {
            block.append(UInt8(text.utf8.count))
            block += text.utf8
        }
    }

    private mutating func sendWaiting() {
        while let (stream, message) = waiting.first, Self.prefixByteCount + message.count <= sendWindow {
            waiting.removeFirst()
            sendWindow -= Self.prefixByteCount + message.count
            begin(.data, flags: Self.endsStream, stream: stream, byteCount: Self.prefixByteCount + message.count)
            append(message.count, byteCount: Self.prefixByteCount)
            output += message
        }
    }

    private mutating func grant(_ byteCount: Int) {
        begin(.windowUpdate, byteCount: 4)
        append(byteCount, byteCount: 4)
    }

    private mutating func begin(_ frame: Frame, flags: UInt8 = 0, stream: Int = 0, byteCount: Int) {
        append(byteCount, byteCount: 3)
        output.append(frame.rawValue)
        output.append(flags)
        append(stream, byteCount: 4)
    }

    private mutating func append(_ number: Int, byteCount: Int) {
        withUnsafeBytes(of: number.bigEndian) { output += $0.suffix(byteCount) }
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> Int { bytes.reduce(0) { $0 << 8 | Int($1) } }
}
