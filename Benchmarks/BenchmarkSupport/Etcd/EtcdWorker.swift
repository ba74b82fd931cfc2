internal import CBenchmark
import CoreTypes
import Glibc

/// One load generator thread for etcd. It runs a closed loop like `LoadWorker`, but accepts responses in any order.
///
/// It supports random gets and sets.
final class EtcdWorker {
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
    private var inFlightCount = 0
    private var generator: SplitMix64
    private var revision: UInt64 = 0
    private var result = LoadResult()
    private var failure: (any Error)?

    /// Runs a plan to completion.
    static func run(_ plan: LoadPlan, atStart: () -> Void, atEnd: () -> Void) throws -> LoadResult {
        guard plan.isUniform else { throw BenchmarkError("etcd supports only get and set workloads") }
        let count = min(plan.threadCount, plan.connectionCount)
        let workers = try (0..<count).map { number in
            try EtcdWorker(plan, plan.connectionCount * number / count..<plan.connectionCount * (number + 1) / count)
        }
        atStart()
        let threads = try workers.map { worker in
            try WorkerThread { do { try worker.loop() } catch { worker.failure = error } }
        }
        for thread in threads { thread.join() }
        atEnd()
        var total = LoadResult()
        for worker in workers {
            if let failure = worker.failure { throw failure }
            total.merge(worker.result)
        }
        return total
    }

    private init(_ plan: LoadPlan, _ numbers: Range<Int>) throws {
        self.plan = plan
        messages = EtcdMessages(plan.keySpace, valueByteCount: plan.valueByteCount)
        connections = try numbers.map { try EtcdConnection(plan.addresses[$0 % plan.addresses.count]) }
        inFlight = numbers.map { _ in [:] }
        generator = SplitMix64(seed: plan.seed &+ UInt64(numbers.lowerBound) &* 0x9E37_79B9)
    }

    private func loop() throws {
        let poll = benchmark_poll_create()
        guard poll >= 0 else { throw BenchmarkError.system("epoll_create1", "") }
        defer { close(poll) }
        for (index, connection) in connections.enumerated() {
            _ = benchmark_poll_watch(poll, connection.descriptor, UInt32(index), UInt32(BENCHMARK_POLL_READABLE), 1)
        }
        var events = [benchmark_poll_event](repeating: benchmark_poll_event(), count: 256)
        let startedAt = monotonicNanoseconds()
        let deadline = startedAt + plan.durationNanoseconds
        var lastReplyAt = startedAt
        for index in connections.indices { try send(plan.outstandingCount, on: index) }
        while inFlightCount > 0 {
            let count = benchmark_poll_wait(poll, &events, 256, 1000)
            if count < 0 && errno != EINTR { throw BenchmarkError.system("epoll_wait", "") }
            for event in events.prefix(max(0, Int(count))) {
                let index = Int(event.token)
                let (answers, now) = try connections[index].receive()
                for (stream, message) in answers { try accept(message, stream: stream, on: index, at: now) }
                if !answers.isEmpty { lastReplyAt = now }
                if now < deadline { result.count(answers.count, after: now - startedAt) }
                try send(now < deadline ? answers.count : 0, on: index)
            }
            let silence = (monotonicNanoseconds() - lastReplyAt) / 1_000_000_000
            if silence >= plan.stallSeconds {
                throw BenchmarkError.stall(seconds: silence, inFlightCount: inFlightCount)
            }
        }
        result.elapsedNanoseconds = plan.durationNanoseconds
    }

    private func accept(_ answer: ProtobufMessage, stream: Int, on index: Int, at now: UInt64) throws {
        guard let request = inFlight[index].removeValue(forKey: stream) else {
            throw BenchmarkError("wrong reply: no request is in flight on stream \(stream)")
        }
        inFlightCount -= 1
        let shown = try messages.check(answer, key: request.key, isRead: request.isRead, known: request.knownRevision)
        revision = max(revision, shown)
        if request.isRead {
            result.sampledCount += 1
            result.reads.record(now - request.sentAt)
        } else {
            result.writes.record(now - request.sentAt)
        }
    }

    /// Sends up to `wanted` requests, together with any pending control frames.
    private func send(_ wanted: Int, on index: Int) throws {
        var streams: [Int] = []
        for _ in 0..<wanted {
            let request = next()
            var message = messages.request(key: request.key, isRead: request.isRead)
            if request.isRead && plan.readsLocally { message += EtcdMessages.serializable }
            let stream = try connections[index].channel.call(
                request.isRead ? EtcdMessages.range : EtcdMessages.put, message)
            inFlight[index][stream] = request
            streams.append(stream)
        }
        inFlightCount += streams.count
        let now = monotonicNanoseconds()
        for stream in streams { inFlight[index][stream]?.sentAt = now }
        try connections[index].flush()
    }

    private func next() -> Request {
        let random = generator.next()
        let isRead = UInt32(truncatingIfNeeded: random) < plan.readThreshold
        return Request(
            key: Int(plan.key(random)), isRead: isRead, knownRevision: isRead && plan.readsLocally ? 0 : revision)
    }
}
