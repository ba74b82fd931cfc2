import CoreTypes

/// Gets and sets of random keys in etcd's protocol, whose responses can arrive in any order.
final class EtcdTraffic: Traffic {
    private struct Request {
        var key: Int
        var isRead: Bool
        var knownRevision: UInt64
        var sentAt: UInt64 = 0
    }

    private let plan: LoadPlan
    private let messages: EtcdMessages
    private let connections: [EtcdConnection]
    /// The requests in flight, indexed by connection and then by stream.
    private var inFlight: [[Int: Request]]
    private var generator: SplitMix64
    private var revision: UInt64 = 0

    var descriptors: [Int32] { connections.map(\.descriptor) }

    init(_ plan: LoadPlan, _ numbers: Range<Int>) throws {
        guard plan.isUniform else { throw BenchmarkError("etcd supports only get and set workloads") }
        self.plan = plan
        messages = EtcdMessages(plan.keySpace, valueByteCount: plan.valueByteCount)
        connections = try numbers.map { try EtcdConnection(plan.addresses[$0 % plan.addresses.count]) }
        inFlight = numbers.map { _ in [:] }
        generator = plan.generator(firstNumber: numbers.lowerBound)
    }

    func send(_ wanted: Int, on index: Int, dueAt: (Int) -> UInt64?) throws -> (count: Int, isFlushed: Bool) {
        let streams = try (0..<wanted).map { _ in try enqueue(on: index) }
        let now = monotonicNanoseconds()
        for (offset, stream) in streams.enumerated() { inFlight[index][stream]?.sentAt = dueAt(offset) ?? now }
        try connections[index].flush()
        return (wanted, true)
    }

    /// Queues a request, and returns its stream.
    private func enqueue(on index: Int) throws -> Int {
        let random = generator.next()
        let (key, isRead) = (Int(plan.key(random)), UInt32(truncatingIfNeeded: random) < plan.readThreshold)
        let isLocal = isRead && plan.readsLocally
        var message = messages.request(key: key, isRead: isRead)
        if isLocal { message += EtcdMessages.serializable }
        let stream = try connections[index].channel.call(isRead ? EtcdMessages.range : EtcdMessages.put, message)
        inFlight[index][stream] = Request(key: key, isRead: isRead, knownRevision: isLocal ? 0 : revision)
        return stream
    }

    func receive(on index: Int, into result: inout LoadResult) throws -> Replies {
        let (answers, now) = try connections[index].receive()
        for (stream, answer) in answers {
            guard let request = inFlight[index].removeValue(forKey: stream) else {
                throw BenchmarkError("wrong reply: no request is in flight on stream \(stream)")
            }
            let shown = try messages.check(
                answer, key: request.key, isRead: request.isRead, known: request.knownRevision)
            revision = max(revision, shown)
            let latency = now - min(now, request.sentAt)
            if request.isRead { result.reads.record(latency) } else { result.writes.record(latency) }
            if request.isRead { result.sampledCount += 1 }
        }
        return Replies(count: answers.count, receivedAt: now)
    }
}
