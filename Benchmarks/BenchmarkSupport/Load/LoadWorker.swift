internal import CBenchmark
import CoreTypes
import Glibc

/// One load generator thread: an epoll loop that keeps requests in flight on each of its connections.
///
/// Requests are copied from templates and patched, and replies are validated in place in the receive buffer. Each
/// readable connection costs one `recv`, one `send` with one new request per reply, and two clock reads.
///
/// Latency is measured from just before a request's `send` to just after its reply's `recv`. Time that a reply waits
/// for a busy generator therefore counts against the server, which is why the generator's CPU use is reported.
struct LoadWorker: ~Copyable {
    static let inboundCapacity = 1 << 18

    let plan: LoadPlan
    let poll: Int32
    let events = UnsafeMutablePointer<benchmark_poll_event>.allocate(capacity: 256)
    let connections: UnsafeMutablePointer<LoadConnection>
    let connectionCount: Int
    let templates: UnsafeMutableBufferPointer<PreparedTemplate>
    let value: [UInt8]
    let syncFrame = SessionFrames.sync
    let inbound: UnsafeMutableRawPointer
    let inboundCapacity: Int
    let outbound: UnsafeMutableRawPointer
    let outboundCapacity: Int
    /// The highest acknowledged version of each key, or nil if the caller does not track versions.
    let versions: UnsafeMutablePointer<Int32>?
    let stop: StopFlag?
    var generator: SplitMix64
    var result = LoadResult()
    var startedAt: UInt64 = 0
    var deadline: UInt64 = .max
    var lastReplyAt: UInt64 = 0
    var openCount: Int
    /// The request schedule of an open loop, or nil for a closed loop.
    var schedule: Schedule?

    /// - Parameter transports: connected sockets with an open session each, numbered from `firstIndex`.
    init(
        _ plan: LoadPlan, transports: [Transport], firstIndex: Int, versions: UnsafeMutablePointer<Int32>?,
        stop: StopFlag?
    ) throws {
        self.plan = plan
        self.versions = versions
        self.stop = stop
        value = LoadPlan.value(byteCount: plan.valueByteCount)
        generator = SplitMix64(seed: plan.seed &+ UInt64(firstIndex) &* 0x9E37_79B9)
        poll = benchmark_poll_create()
        guard poll >= 0 else { throw BenchmarkError.system("epoll_create1", "") }
        connectionCount = transports.count
        connections = .allocate(capacity: transports.count)
        openCount = transports.count
        for (offset, transport) in transports.enumerated() {
            let connection = LoadConnection(
                transport: transport, index: firstIndex + offset, outstandingCount: plan.outstandingCount)
            (connections + offset).initialize(to: connection)
            Socket.setNonblocking(transport.descriptor)
            _ = benchmark_poll_watch(poll, transport.descriptor, UInt32(offset), UInt32(BENCHMARK_POLL_READABLE), 1)
        }
        templates = Self.makeTemplates(plan, value: value)
        let largestReply = templates.map(\.replyByteCount).max() ?? 0
        inboundCapacity = max(Self.inboundCapacity, 2 * largestReply)
        inbound = .allocate(byteCount: inboundCapacity, alignment: 64)
        let largestRequest = templates.map(\.byteCount).max() ?? 0
        outboundCapacity = max(1, (syncFrame.count + largestRequest) * plan.outstandingCount)
        outbound = .allocate(byteCount: outboundCapacity, alignment: 64)
        assignKeys()
    }

    deinit {
        for index in 0..<connectionCount { connections[index].deallocate() }
        for template in templates { template.deallocate() }
        connections.deallocate()
        templates.deallocate()
        inbound.deallocate()
        outbound.deallocate()
        events.deallocate()
        close(poll)
    }

    /// Returns the get and set templates, in that order, for a uniform plan, and a single template otherwise.
    private static func makeTemplates(
        _ plan: LoadPlan, value: [UInt8]
    ) -> UnsafeMutableBufferPointer<PreparedTemplate> {
        let operations: [Operation] = plan.isUniform ? [.get, .set] : [plan.passOperation]
        let made = UnsafeMutableBufferPointer<PreparedTemplate>.allocate(capacity: operations.count)
        for (index, operation) in operations.enumerated() {
            let template = RequestTemplate(operation, keySpace: plan.keySpace, value: value)
            made.initializeElement(at: index, to: PreparedTemplate(template))
        }
        return made
    }

    /// Assigns each connection its range of keys.
    private func assignKeys() {
        for index in 0..<connectionCount {
            let number = Int(connections[index].index)
            switch plan.choice {
            case .uniform, .random: connections[index].keyEnd = .max
            case .growing: connections[index].keyEnd = KeySpace.keyCountMax
            case .pass:
                connections[index].nextKey = number
                connections[index].keyEnd = plan.keySpace.keyCount
            case .sweep(_, let counts):
                connections[index].keyEnd = number < counts.count ? counts[number] : 0
            }
        }
    }

    /// Runs until the deadline, waits for the requests in flight, and returns the results.
    mutating func run() throws -> LoadResult {
        lastReplyAt = monotonicNanoseconds()
        startedAt = plan.originNanoseconds ?? lastReplyAt
        if plan.durationNanoseconds > 0 { deadline = startedAt + plan.durationNanoseconds }
        if let rate = plan.ratePerSecond {
            try openLoop(ratePerSecond: rate)
        } else {
            for index in 0..<connectionCount { try send(connections + index, plan.outstandingCount) }
            while openCount > 0 && !result.wasDisconnected { try turn() }
        }
        let end = deadline == .max || result.wasDisconnected ? lastReplyAt : deadline
        result.elapsedNanoseconds = end - startedAt
        if case .growing = plan.choice {
            result.createdCounts = (0..<connectionCount).map { Int(connections[$0].oldestXid) - 1 }
        }
        return result
    }
}
