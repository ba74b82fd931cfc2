import CoreTypes
import NIOCore
import Testing

@testable import PeerTransport

@Suite("Invalid frames and slow peers")
struct FrameTests {
    private func withPeer(
        _ body: (RunningEndpoint, RawPeer) async throws -> Void
    ) async throws {
        let endpoint = try await RunningEndpoint(1, peers: [2: 1, 3: 1])
        let raw = try await RawPeer(port: endpoint.port)
        try await raw.shakeHands(as: 3, with: 1)
        try await endpoint.wait("the peer") { $0.isConnected(to: 3) }
        try await body(endpoint, raw)
        try await raw.close()
        try await endpoint.stop()
    }

    /// The kind byte of a message that is not urgent.
    private let forward: UInt8 = 64

    @Test("an invalid frame closes the connection after the earlier frames are delivered")
    func broken() async throws {
        var wrongChecksum = frame([1, 2, 3], number: 1)
        wrongChecksum[4] ^= 1
        var wrongBody = frame([1, 2, 3], number: 1)
        wrongBody[10] ^= 0x80
        let rows: [([UInt8], String)] = [
            (wrongChecksum, "checksum"), (wrongBody, "checksum"),
            // A duplicated frame and an out-of-order frame.
            (frame([9], number: 0), "checksum"), (frame([1], number: 2), "checksum"),
            ([0, 0, 0, 0, 0, 0, 0, 0], "a frame of 0 bytes"),
            ([0xFF, 0xFF, 0xFF, 0xFF, 0, 0, 0, 0], "a frame of 4294967295 bytes"),
            (
                withUnsafeBytes(of: UInt32(Limits.peerBodyByteCountMax + 1).littleEndian) { [UInt8]($0) } + [
                    0, 0, 0, 0,
                ],
                "a frame of \(Limits.peerBodyByteCountMax + 1) bytes"
            ),
            (frame(Array("malformed".utf8), number: 1), "malformed message"),
        ]
        for (bytes, reason) in rows {
            try await withPeer { endpoint, raw in
                try await raw.send(frame([9], number: 0) + bytes)
                _ = try await raw.closed()
                try await endpoint.wait("the end") { $0.events == [.connected(3), .disconnected(3)] }
                let (received, faulty) = try await endpoint.run { ($0.received[3], $0.counters.faulty) }
                #expect(received == [[9]] && faulty == 1)
                #expect(endpoint.log.count(of: reason) == 1, "\(endpoint.log.lines)")
            }
        }
    }

    @Test("a frame may arrive one byte at a time")
    func pieces() async throws {
        try await withPeer { endpoint, raw in
            let bodies: [[UInt8]] = [[1], [UInt8](repeating: 2, count: 300), [3, 3]]
            for (index, body) in bodies.enumerated() {
                for byte in frame(body, number: UInt64(index)) { try await raw.send([byte]) }
            }
            try await endpoint.wait("all") { $0.received[3] == bodies }
        }
    }

    @Test("a newer connection of a peer replaces the older, whose end is reported first")
    func replaced() async throws {
        try await withPeer { endpoint, raw in
            let newer = try await RawPeer(port: endpoint.port)
            try await newer.shakeHands(as: 3, with: 1, nonce: 51)
            _ = try await raw.closed()
            try await endpoint.wait("the newer") { $0.events == [.connected(3), .disconnected(3), .connected(3)] }
            try await newer.send(frame([5], number: 0))
            try await endpoint.wait("its frame") { $0.received[3] == [[5]] }
            try await newer.close()
            try await endpoint.wait("its end") { $0.events.last == .disconnected(3) }
        }
    }

    @Test("a peer that does not read is disconnected before its queue exceeds the limit")
    func slowReader() async throws {
        var options = PeerTransportOptions.patient
        options.queueByteCountMax = 1_000_000
        let endpoint = try await RunningEndpoint(1, peers: [2: 1, 3: 1], options: options)
        let raw = try await RawPeer(port: endpoint.port)
        try await raw.shakeHands(as: 3, with: 1)
        try await raw.stopReading()
        try await endpoint.wait("the peer") { $0.isConnected(to: 3) }
        // Send far more than both kernels can buffer, flushing each body separately.
        let most = try await endpoint.run { endpoint in
            let body = [UInt8](repeating: 64, count: 10_000)
            var most = 0
            for _ in 0..<10_000 where endpoint.isConnected(to: 3) {
                endpoint.send(body, to: number(3))
                endpoint.flush()
                if let connection = endpoint.transport?.peer(number(3))?.connection {
                    most = max(most, connection.output.byteCount)
                }
            }
            return most
        }
        #expect(most > 100_000 && most <= 1_000_000, "\(most) bytes waited")
        try await endpoint.wait("the end") { $0.events == [.connected(3), .disconnected(3)] }
        let counters = try await endpoint.run { $0.counters }
        #expect(counters.overflowed == 1 && counters.droppedFrames >= 1)
        #expect(endpoint.log.count(of: "is not reading") == 1)
        try await raw.close()
        try await endpoint.stop()
    }

    @Test("a large body that does not fit is dropped, and the one in transit keeps its connection")
    func repeatedLargeBody() async throws {
        var options = PeerTransportOptions.patient
        options.queueByteCountMax = 1_000_000
        let endpoint = try await RunningEndpoint(1, peers: [2: 1, 3: 1], options: options)
        let raw = try await RawPeer(port: endpoint.port)
        try await raw.shakeHands(as: 3, with: 1)
        try await endpoint.wait("the peer") { $0.isConnected(to: 3) }
        let counters = try await endpoint.run { endpoint in
            for _ in 0..<2 { endpoint.send([UInt8](repeating: 64, count: 700_000), to: number(3)) }
            endpoint.flush()
            return endpoint.counters
        }
        try #require(counters.overflowed == 0 && counters.droppedFrames == 1)
        #expect(try await raw.receive(700_000).count == 700_000)
        try await raw.close()
        try await endpoint.stop()
    }

    @Test("a peer that resumes reading receives all queued bodies in order")
    func pausedReader() async throws {
        try await withPeer { endpoint, raw in
            try await raw.stopReading()
            let bodies = (0..<3_000).map { index in [forward] + [UInt8](repeating: UInt8(index & 0xFF), count: 5_000) }
            try await endpoint.run { endpoint in
                for body in bodies {
                    endpoint.send(body, to: number(3))
                    endpoint.flush()
                }
            }
            try await raw.resumeReading()
            for (index, body) in bodies.enumerated() {
                let received = try await raw.receive(FrameHeader.byteCount + body.count)
                guard received == frame(body, number: UInt64(index)) else {
                    Issue.record("frame \(index) is another one")
                    return
                }
            }
        }
    }
}
