import CoreTypes
import NIOCore
import Testing

@testable import PeerTransport

@Suite("Refused connections")
struct RefusalTests {
    /// Runs `body` with endpoints 1 and 2 connected and with addresses for 3 and 4. Then checks that the connection
    /// between 1 and 2 was not disturbed.
    private func withPair(
        options: PeerTransportOptions = .patient, _ body: (RunningEndpoint) async throws -> Void
    ) async throws {
        let first = try await RunningEndpoint(1, peers: [2: 1, 3: 1, 4: 1], options: options)
        let second = try await RunningEndpoint(2, peers: [1: first.port]) { $0.echoes = true }
        try await first.wait("the pair") { $0.isConnected(to: 2) }
        try await body(first)
        try await first.run { endpoint in
            endpoint.send([42], to: number(2))
            endpoint.flush()
        }
        try await first.wait("the undisturbed echo") { $0.received[2] == [[42]] }
        let events = try await first.run { endpoint in
            endpoint.events.filter { $0 != .connected(3) && $0 != .disconnected(3) }
        }
        #expect(events == [.connected(2)])
        try await first.stop()
        try await second.stop()
    }

    private func text(_ rejection: [UInt8]) -> String { Rejection.read(rejection.span.bytes) ?? "" }

    @Test("garbage is disconnected without a response, and logged once")
    func garbage() async throws {
        try await withPair { first in
            let start = ContinuousClock.now
            for index in 0..<20 {
                let raw = try await RawPeer(port: first.port)
                try await raw.send(index % 2 == 0 ? Array("GET / HTTP/1.1\r\n\r\n".utf8) : [0])
                let answer = try await raw.closed()
                #expect(answer.isEmpty)
            }
            // There may be more, if another test dials a port that has been reassigned to this endpoint.
            try await first.wait("20 refusals") { $0.counters.refused >= 20 }
            // On a busy machine this can take longer than the minute for which the message is suppressed.
            let minuteCount = Int(start.duration(to: .now).components.seconds / 60)
            #expect((1...1 + minuteCount).contains(first.log.count(of: "first bytes")))
        }
    }

    @Test("a refusal hides none with another reason, and a flood of reasons is bounded")
    func distinctReasons() async throws {
        try await withPair { first in
            try await first.run { endpoint in
                for reason in ["starting", "starting", "duplicate"] + (0..<100).map({ "flood \($0)" }) {
                    endpoint.transport?.note(.refused(.unwelcome(reason)), replica: number(9), endpoint: "peer")
                }
            }
            #expect(["starting", "duplicate", "flood"].map { first.log.count(of: $0) } == [1, 1, 2])
        }
    }

    @Test("an oversized greeting is disconnected before the rest of it arrives")
    func oversizedGreeting() async throws {
        try await withPair { first in
            let raw = try await RawPeer(port: first.port)
            var bytes = greeting(3, to: 1)
            bytes[15] = 0xFF
            try await raw.send([UInt8](bytes[..<16]))
            _ = try await raw.closed()
            #expect(first.log.count(of: "too long") == 1)
        }
    }

    @Test("a wrong version, receiver, ID or cluster, or a missing secret, is answered with the reason")
    func answered() async throws {
        try await withPair { first in
            var version = greeting(3, to: 1)
            version[10] = 77
            var cluster = greeting(3, to: 1)
            // The lowest byte of the cluster.
            cluster[49 + 17 + 1 + 8] = 9
            let rows: [([UInt8], String)] = [
                (version, "supports 2.77"), (cluster, "another cluster"), (greeting(3, to: 2), "meant for server 2"),
                (greeting(1, to: 1), "a unique ID"),
                (greeting(3, to: 1, secret: false), "only the refusing server has a shared secret"),
            ]
            for (bytes, reason) in rows {
                let raw = try await RawPeer(port: first.port)
                try await raw.send(bytes)
                let answer = try await raw.closed()
                #expect(text(answer).contains(reason), "\(text(answer))")
                #expect(first.log.count(of: reason) == 1)
            }
        }
    }

    @Test("a wrong secret is refused on both sides without notifying the engines")
    func wrongSecret() async throws {
        try await withPair { first in
            let other = try await RunningEndpoint(3, peers: [1: first.port], secret: otherSecret)
            try await first.wait("two refusals") { $0.counters.refused >= 2 }
            try await other.wait("two refusals") { $0.counters.refused >= 2 }
            let seen = try await other.run { $0.seen }
            #expect(seen.isEmpty)
            #expect(first.log.count(of: "the shared secrets differ") == 1)
            #expect(other.log.count(of: "refused by the peer: authentication failed") == 1)
            try await other.stop()
        }
    }

    @Test("the acceptor refuses a replica of another cluster before any proof")
    func wrongCluster() async throws {
        try await withPair { first in
            let other = try await RunningEndpoint(3, peers: [1: first.port]) {
                $0.facts.cluster = Identifier128(high: 5, low: 5)
            }
            try await other.wait("a refusal") { $0.counters.refused >= 1 }
            #expect(other.log.count(of: "server 3 belongs to another cluster") == 1)
            try await other.stop()
        }
    }

    @Test("a peer that either engine refuses receives the reason")
    func unwelcome() async throws {
        try await withPair { first in
            try await first.run { $0.refusal = "other voters" }
            let other = try await RunningEndpoint(3, peers: [1: first.port]) { $0.greetings = [[1]] }
            try await other.wait("a refusal") { $0.counters.refused >= 1 }
            #expect(other.log.count(of: "refused by the peer: other voters") == 1)
            let seen = try await other.run { $0.seen }
            #expect(seen.isEmpty, "the dialler's engine is asked last")
            // The order matters: if it were reversed, an attempt between the two steps would succeed.
            try await other.run { $0.refusal = "no" }
            try await first.run { $0.refusal = nil }
            try await first.wait("a connection that ends") {
                $0.events.contains(.connected(3)) && $0.events.contains(.disconnected(3))
            }
            try await other.stop()
        }
    }

    @Test("a replayed handshake is refused")
    func replayed() async throws {
        try await withPair { first in
            let raw = try await RawPeer(port: first.port)
            let recorded = try await raw.shakeHands(as: 3, with: 1)
            try await first.wait("the first") { $0.isConnected(to: 3) }
            let again = try await RawPeer(port: first.port)
            try await again.send(recorded)
            let answer = try await again.closed()
            let rest = [UInt8](answer.dropFirst(greeting(1, to: 3).count))
            #expect(text(rest).contains("the shared secrets differ"))
            let isConnected = try await first.run { $0.isConnected(to: 3) }
            #expect(isConnected)
            try await raw.close()
        }
    }

    @Test("a slow handshake times out, however much it has sent", arguments: [0, 5, 60])
    func slow(byteCount: Int) async throws {
        var options = PeerTransportOptions.patient
        options.handshakeMillisecondsMax = 200
        try await withPair(options: options) { first in
            let raw = try await RawPeer(port: first.port)
            // On a busy machine the timeout may already have closed the connection.
            if byteCount > 0 { try? await raw.send([UInt8](greeting(3, to: 1)[..<byteCount])) }
            let answer = try await raw.closed()
            #expect(text(answer).contains("handshake timed out"))
        }
    }

    @Test("a dialler times out on a silent acceptor, and dials again")
    func silentAcceptor() async throws {
        var options = PeerTransportOptions.patient
        options.handshakeMillisecondsMax = 100
        let silent = try await SilentListener()
        let dialler = try await RunningEndpoint(2, peers: [1: silent.port], options: options)
        try await dialler.wait("three attempts") { $0.counters.refused >= 3 }
        // The line is logged once a minute, and a busy machine may take longer than that.
        let refusedCount = try await dialler.run { Int($0.counters.refused) }
        #expect((1...refusedCount).contains(dialler.log.count(of: "handshake timed out")))
        try await dialler.stop()
        try await silent.stop()
    }

    @Test("the oldest of too many idle connections are closed, and a replica can still connect")
    func crowd() async throws {
        var options = PeerTransportOptions.patient
        options.unauthenticatedPeerCountMax = 8
        // A long timeout, so that only the connection limit closes connections.
        options.handshakeMillisecondsMax = 120_000
        try await withPair(options: options) { first in
            var crowd: [RawPeer] = []
            for _ in 0..<20 { crowd.append(try await RawPeer(port: first.port)) }
            for raw in crowd[..<12] { _ = try await raw.closed() }
            let count = try await first.run { $0.transport?.unauthenticated.count }
            #expect(count == 8)
            #expect(first.log.count(of: "too many unauthenticated connections") == 1)
            let raw = try await RawPeer(port: first.port)
            try await raw.shakeHands(as: 3, with: 1)
            try await first.wait("the replica") { $0.isConnected(to: 3) }
            try await raw.close()
            for raw in crowd { try await raw.close() }
        }
    }
}
