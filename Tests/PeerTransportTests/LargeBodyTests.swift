import Consensus
import CoreTypes
import NIOCore
import Testing

@testable import PeerTransport

@Suite("Large bodies")
struct LargeBodyTests {
    /// The kind bytes of an accept, which is not urgent, and of a heartbeat, which is.
    private static let accept: UInt8 = 16
    private static let heartbeat: UInt8 = 19

    private func largeBody(_ filler: UInt8) -> [UInt8] {
        [Self.accept] + [UInt8](repeating: filler, count: 12_000_000)
    }

    /// Receives the next frame, and returns its piece and content.
    private func receiveFrame(_ raw: RawPeer, number: UInt64) async throws -> (piece: FramePiece, content: [UInt8]) {
        let head = try await raw.receive(FrameHeader.byteCount)
        let header = FrameHeader(head.span.bytes, at: 0)
        let content = try await raw.receive(header.bodyByteCount)
        #expect(head + content == frame(content, piece: header.piece, number: number))
        return (header.piece, content)
    }

    @Test("large urgent bodies overtake too, up to a limit")
    func largeUrgentBodies() {
        var output = PeerOutput()
        let urgent = [UInt8](repeating: Self.heartbeat, count: 200_000)
        for body in [largeBody(1), urgent, urgent, urgent] { output.append(body.span.bytes) }
        #expect(output.takeBatch()?.readableBytes == 2 * (FrameHeader.byteCount + urgent.count))
    }

    @Test("an urgent body overtakes the parts of a large body, which arrives intact")
    func overtaking() async throws {
        let endpoint = try await RunningEndpoint(1, peers: [2: 1, 3: 1])
        let raw = try await RawPeer(port: endpoint.port)
        try await raw.shakeHands(as: 3, with: 1)
        try await endpoint.wait("the peer") { $0.isConnected(to: 3) }
        try await raw.stopReading()
        let bodies = [largeBody(1), largeBody(2)]
        try await endpoint.run { endpoint in
            for body in bodies { endpoint.send(body, to: number(3)) }
            endpoint.flush()
            endpoint.send([Self.heartbeat, 7], to: number(3))
            endpoint.flush()
        }
        try await raw.resumeReading()
        var (arrived, parts, partsBefore): ([[UInt8]], [UInt8], Int?) = ([], [], nil)
        var count: UInt64 = 0
        while arrived.count < 2 {
            let (piece, content) = try await receiveFrame(raw, number: count)
            if piece == .whole {
                #expect(content == [Self.heartbeat, 7])
                partsBefore = Int(count)
            } else {
                #expect(content.count <= PeerOutput.batchByteCount)
                parts += content
            }
            if piece == .lastPart {
                arrived.append(parts)
                parts = []
            }
            count += 1
        }
        #expect(arrived == bodies)
        let before = try #require(partsBefore)
        // The two kernels had buffered less than the first body when the heartbeat was queued.
        #expect(before * PeerOutput.batchByteCount < bodies[0].count, "after \(before) parts")
        try await endpoint.wait("what is left") { $0.progress[.outgoing, default: 0] > 0 }
        try await raw.close()
        try await endpoint.stop()
    }

    @Test("a split body is reassembled and delivered after interleaved bodies, with progress for each part")
    func arriving() async throws {
        let endpoint = try await RunningEndpoint(1, peers: [2: 1, 3: 1])
        let raw = try await RawPeer(port: endpoint.port)
        try await raw.shakeHands(as: 3, with: 1)
        try await raw.send(frame([1, 2], piece: .part, number: 0))
        try await endpoint.wait("the first part") { $0.progress == [.incoming: 1] }
        try await raw.send(frame([9], number: 1) + frame([3], piece: .part, number: 2))
        try await raw.send(frame([4], piece: .lastPart, number: 3))
        try await endpoint.wait("the bodies") { $0.received[3] == [[9], [1, 2, 3, 4]] }
        #expect(try await endpoint.run { $0.progress } == [.incoming: 2])
        // An endless sequence of parts must not exhaust memory.
        let part = [UInt8](repeating: 0, count: 1_048_576)
        for index in 0...Limits.peerBodyByteCountMax / part.count {
            try? await raw.send(frame(part, piece: .part, number: UInt64(4 + index)))
        }
        _ = try await raw.closed()
        #expect(endpoint.log.count(of: "bytes is invalid") == 1)
        try await endpoint.stop()
    }
}
