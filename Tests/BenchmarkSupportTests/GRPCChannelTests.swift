import Testing

@testable import BenchmarkSupport

@Suite("gRPC over HTTP/2")
struct GRPCChannelTests {
    private func frame(_ kind: UInt8, flags: UInt8 = 0, stream: UInt8 = 0, _ payload: [UInt8] = []) -> [UInt8] {
        [0, UInt8(payload.count >> 8), UInt8(payload.count & 255), kind, flags, 0, 0, 0, stream] + payload
    }

    @Test("repeated headers are sent by HPACK index")
    func headers() throws {
        var channel = GRPCChannel()
        for method in ["/a", "/b"] { _ = try channel.call(method, []) }
        channel.output = []
        #expect(try channel.call("/a", [7]) == 5)
        let headers = frame(1, flags: 4, stream: 5, [0x83, 0x86, 0xC2, 0xC1, 0xC0, 0xBF])
        #expect(channel.output == headers + frame(0, flags: 1, stream: 5, [0, 0, 0, 0, 1, 7]))
    }

    @Test("responses may be reordered and split anywhere, and settings and pings are acknowledged")
    func answers() throws {
        let ping: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
        let frames = [
            frame(4), frame(4, flags: 1), frame(1, flags: 4, stream: 1), frame(0, stream: 1, [0, 0, 0, 0, 2, 8]),
            frame(6, ping), frame(0, stream: 3, [0, 0, 0, 0, 1, 7]), frame(1, flags: 5, stream: 3),
            frame(0, stream: 1, [9]), frame(1, flags: 5, stream: 1),
        ]
        let bytes = Array(frames.joined())
        for cut in bytes.indices {
            var channel = GRPCChannel()
            channel.output = []
            let answers = try channel.receive(bytes[..<cut]) + channel.receive(bytes[cut...])
            #expect(answers.map(\.stream) == [3, 1])
            #expect(answers.map(\.message.bytes) == [[7], [8, 9]])
            #expect(channel.output == frame(4, flags: 1) + frame(6, flags: 1, ping))
        }
    }

    @Test("the client respects the send window and replenishes the receive window")
    func windows() throws {
        var channel = GRPCChannel()
        for _ in 0..<5 { _ = try channel.call("/a", [UInt8](repeating: 0, count: 16_000)) }
        channel.output = []
        _ = try channel.receive(frame(8, [0, 1, 0, 0])[...])
        #expect(channel.output.count == 16_014)
        channel.output = []
        let full = frame(0, stream: 1, [UInt8](repeating: 0, count: 16_384))
        for _ in 0..<GRPCChannel.receiveWindow / 2 / 16_384 { _ = try channel.receive(full[...]) }
        #expect(channel.output == frame(8, [0, 0x80, 0, 0]))
    }

    @Test("a failed call, a truncated message, RST_STREAM, GOAWAY and HTTP/1.1 are errors")
    func failures() {
        let end = frame(1, flags: 5, stream: 1)
        let half = frame(0, stream: 1, [0, 0, 0, 0, 2, 8]) + end
        for bytes in [end, half, frame(3, stream: 1, [0, 0, 0, 7]), frame(7), Array("HTTP/1.1 400".utf8)] {
            var channel = GRPCChannel()
            #expect(throws: BenchmarkError.self) { try channel.receive(bytes[...]) }
        }
    }
}
