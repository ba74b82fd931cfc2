internal import CBenchmark
import Glibc

/// Many sessions and their event loop, which runs on the caller's thread while the caller waits.
final class Crowd {
    /// The server settings that a crowd needs: sessions that survive without pings, and a large listen backlog. If the
    /// backlog overflows, the kernel retries the connection a second later, which would dominate the measurement.
    static let settings = [
        (key: "maxSessionTimeout", value: "3600000"), (key: "clientPortListenBacklog", value: "4096"),
    ]
    /// The maximum number of concurrent handshakes, except in a failover. It must fit in the listen backlog.
    private static let waitingCountMax = 2000
    private static let tickMilliseconds: Int32 = 100

    /// Whether a client that loses its connection tries another server at the next tick. Otherwise, a loss is an error.
    var failsOver = false
    private(set) var members: [CrowdMember] = []
    let addresses: [ServerAddress]
    private let timeoutMilliseconds: Int32
    private let poll = benchmark_poll_create()
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 256 << 10, alignment: 64)
    private let events = UnsafeMutablePointer<benchmark_poll_event>.allocate(capacity: 256)
    private var tickedAt = monotonicNanoseconds()
    private var tickCount = 0
    /// The time of the last reply or event to any member.
    private(set) var answeredAt: UInt64 = 0

    /// Opens `count` sessions, distributed over the addresses, and returns when all are established.
    init(_ count: Int, at addresses: [ServerAddress], timeoutMilliseconds: Int32 = 3_600_000) throws {
        (self.addresses, self.timeoutMilliseconds) = (addresses, timeoutMilliseconds)
        guard benchmark_raise_file_limit() > count + 200 else {
            throw BenchmarkError(
                "\(count) connections exceed the open file limit; raise ulimit -Hn or use fewer connections")
        }
        members = (0..<count).map { CrowdMember($0, poll: poll) }
        try reattach()
    }

    deinit {
        disconnect()
        Glibc.close(poll)
        buffer.deallocate()
        events.deallocate()
    }

    /// Closes the connections but leaves the sessions open.
    func disconnect() { for member in members { member.disconnect() } }

    /// Reconnects, and returns when every client has resumed its session and restored its watches.
    func reattach() throws {
        disconnect()
        try each { member in
            let earlier = member.number - Self.waitingCountMax
            try run { earlier < 0 || members[earlier].state != .connecting }
            try member.connect(to: addresses[member.number % addresses.count], timeoutMilliseconds: timeoutMilliseconds)
        }
        guard members.allSatisfy({ $0.state == .established }) else {
            throw BenchmarkError("a session expired while its client reconnected; check the server log")
        }
    }

    /// Lets every member start requests, and waits until all members are idle.
    func each(_ start: (CrowdMember) throws -> Void) throws {
        for member in members {
            try start(member)
            member.flush()
            if member.number % 128 == 127 { try serve(waiting: 0) }
        }
        try settle()
    }

    /// Waits until each member is connected and expects no reply or event, or its session has ended.
    func settle() throws { for member in members where !member.isIdle { try run { member.isIdle } } }

    /// Sends the requests that `next` returns on the first session, with 16 in flight, and waits until all members are idle.
    func pipeline(_ next: () -> [Request]?) throws {
        let member = members[0]
        while let requests = next() {
            for request in requests {
                try closeIfInterrupted()
                member.send(request)
                guard member.inFlightCount >= 16 else { continue }
                member.flush()
                try run { member.inFlightCount < 16 }
            }
        }
        member.flush()
        try settle()
    }

    /// Like `pipeline`, for a fixed list.
    func perform(_ requests: [Request]) throws {
        var rest: [Request]? = requests
        try pipeline { rest.take() }
    }

    /// Makes every session watch `paths`.
    func watch(_ paths: [String], areThere: Bool) throws {
        let requests = paths.map { Request(.exists, $0, watches: true, error: areThere ? 0 : ErrorNumber.noNode) }
        try each { member in for request in requests { member.send(request) } }
    }

    /// Sets a znode that every session watches, and waits until all have received the event.
    func change(_ path: String) throws {
        let event = WatchEvent.dataChanged.body(path)
        for member in members { member.expect(event) }
        try perform([Request(.set, path)])
    }

    /// Closes the sessions, which also verifies that none has expired.
    func close() throws {
        let request = Request(frame: SessionFrames.close(xid: 0))
        try each { member in member.send(request) { _ in member.disconnect(becoming: .ended) } }
    }

    /// After an interruption, closes the sessions and throws.
    func closeIfInterrupted() throws {
        if Interruption.isPending { try close() }
        try Interruption.check()
    }

    /// Runs the event loop until a condition holds.
    func run(until isDone: () -> Bool) throws {
        let startedAt = monotonicNanoseconds()
        let stallSeconds = addresses[0].stallSeconds
        while !isDone() {
            try serve(waiting: Self.tickMilliseconds)
            guard tickedAt < max(startedAt, answeredAt) + stallSeconds * 1_000_000_000 else {
                throw BenchmarkError.stall(
                    seconds: stallSeconds, inFlightCount: members.reduce(0) { $0 + $1.inFlightCount })
            }
        }
    }

    private func serve(waiting milliseconds: Int32) throws {
        let count = Int(benchmark_poll_wait(poll, events, 256, milliseconds))
        let now = monotonicNanoseconds()
        for event in UnsafeBufferPointer(start: events, count: max(0, count)) {
            let member = members[Int(event.token)]
            if event.isReadable, let loss = try member.receive(into: buffer, at: now) {
                guard failsOver else { throw loss }
                member.disconnect()
            }
            member.flush()
            answeredAt = max(answeredAt, member.answeredAt)
        }
        if count == 0, milliseconds > 0 {
            // ZooKeeper occasionally leaves a request unanswered until the next one arrives.
            for member in members.lazy.filter({ $0.state == .established }).prefix(addresses.count) { member.ping() }
        }
        if now - tickedAt >= UInt64(Self.tickMilliseconds) * 1_000_000 { try tick(at: now) }
    }

    /// Each client pings three times per session timeout, and the clients' pings are spread evenly.
    private func tick(at now: UInt64) throws {
        let granted = members.first?.grant?.timeoutMilliseconds ?? timeoutMilliseconds
        let period = UInt64(granted) * 1_000_000 / 3
        let count = UInt64(members.count)
        let turns = tickedAt / (period / count)..<now / (period / count)
        for turn in turns.prefix(members.count) { members[Int(turn % count)].ping() }
        (tickedAt, tickCount) = (now, tickCount + 1)
        guard failsOver else { return }
        for member in members where member.state == .disconnected {
            let next = (member.number / addresses.count + tickCount) % addresses.count
            try member.connect(to: addresses[next], timeoutMilliseconds: timeoutMilliseconds)
        }
    }
}
