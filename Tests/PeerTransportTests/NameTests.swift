import CoreTypes
import NIOCore
import PosixIO
import Synchronization
import Testing

@testable import PeerTransport

@Suite("Peers with host names")
struct NameTests {
    private static let loopback = HostAddress(bytes: [127, 0, 0, 1])

    @Test("a DNS lookup that outlasts the connect timeout still leads to a connection")
    func slowLookup() async throws {
        let first = try await RunningEndpoint(1, peers: [2: 1])
        let gate = WakeSignal()
        var options = PeerTransportOptions.patient
        options.connectMillisecondsMax = 50
        options.lookUp = { name in
            #expect(name == "one.example")
            gate.wait()
            return [Self.loopback]
        }
        let second = try await RunningEndpoint(2, peers: [1: first.port], host: "one.example", options: options)
        // Wait for several connect timeouts. The event loop must stay responsive meanwhile.
        try await second.eventLoop.scheduleTask(in: .milliseconds(300)) {}.futureResult.get()
        #expect(try await second.run { !$0.isConnected(to: 1) })
        gate.signal()
        try await second.wait("the connection") { $0.isConnected(to: 1) }
        try await second.stop()
        try await first.stop()
    }

    @Test("all addresses of a name are tried, and the working one is kept when the name stops resolving")
    func addresses() async throws {
        let first = try await RunningEndpoint(1, peers: [2: 1])
        let counter = Counter()
        var options = PeerTransportOptions.patient
        // Nothing listens on the first two addresses, because `first` binds only 127.0.0.1.
        options.lookUp = { _ in
            guard counter.next() == 1 else { throw HostAddress.Unknown("no name server answers") }
            return [HostAddress(bytes: [127, 0, 0, 9]), HostAddress(bytes: [127, 0, 0, 8]), Self.loopback]
        }
        let second = try await RunningEndpoint(2, peers: [1: first.port], host: "one.example", options: options)
        try await second.wait("the connection") { $0.isConnected(to: 1) }
        try await first.run { $0.transport?.disconnect(number(2), reason: "a test") }
        try await second.wait("the second") { $0.events == [.connected(1), .disconnected(1), .connected(1)] }
        #expect(counter.next() > 2)
        try await second.stop()
        try await first.stop()
    }

    @Test("stopping does not wait for a DNS lookup, and discards its result")
    func stopping() async throws {
        let gate = WakeSignal()
        var options = PeerTransportOptions.patient
        options.lookUp = { _ in
            gate.wait()
            return [Self.loopback]
        }
        let endpoint = try await RunningEndpoint(2, peers: [1: 1], host: "one.example", options: options)
        try await endpoint.stop()
        gate.signal()
        #expect(try await endpoint.run { $0.events.isEmpty })
    }

    @Test("a failed address is followed by the next one, even if a new lookup reorders them")
    func places() throws {
        let all = try (1...3).map { try SocketAddress(ipAddress: "10.0.0.\($0)", port: 1) }
        var places = ResolvedAddresses()
        places.failed()
        #expect(places.next == nil)
        places.found(all)
        #expect(places.next == all[0])
        places.failed()
        places.found([all[1], all[0], all[2]])
        #expect(places.next == all[1])
        places.found([])
        #expect(places.next == all[1])
        places.found([all[2]])
        #expect(places.next == all[2])
    }

    @Test("the system resolver handles local addresses, and throws for an invalid name")
    func system() throws {
        let found = try HostAddress.lookUp("127.0.0.1")
        #expect(found == [Self.loopback])
        #expect(try HostAddress.lookUp("::1").map(\.bytes) == [[UInt8](repeating: 0, count: 15) + [1]])
        let scoped = HostAddress(bytes: [0xFE, 0x80] + [UInt8](repeating: 0, count: 13) + [1], scope: 7)
        let address = try scoped.socketAddress(port: 5)
        #expect(address.ipAddress?.hasPrefix("fe80::1") == true && address.port == 5)
        #expect(throws: HostAddress.Unknown.self) { try HostAddress.lookUp("not a name") }
    }
}

/// Counts calls from any thread.
private final class Counter: Sendable {
    private let count = Atomic<Int>(0)

    func next() -> Int { count.add(1, ordering: .relaxed).newValue }
}
