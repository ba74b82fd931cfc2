internal import CBenchmark
import CoreTypes
import Glibc

/// One load generator thread for a workload file.
///
/// `LoadWorker` sends fixed-size templates at the lowest possible cost. This worker encodes each request, so that
/// operations and sizes can vary.
final class MixWorker {
    private final class Client {
        let number: Int
        let connection: any MixConnection
        var source: MixSource
        var sentCount = 0
        var isFlushed = true
        var lastActiveAt = monotonicNanoseconds()

        init(_ number: Int, _ connection: any MixConnection, _ source: MixSource) {
            (self.number, self.connection, self.source) = (number, connection, source)
        }
    }

    private enum Phase { case measuring, draining, deleting }

    private static let second: UInt64 = 1_000_000_000

    private let plan: LoadPlan
    private let clients: [Client]
    private let timer: PreciseTimer
    private let poll = benchmark_poll_create()
    private var events = [benchmark_poll_event](repeating: benchmark_poll_event(), count: 256)
    private var phase = Phase.measuring
    private var schedule: Schedule?
    private var startedAt: UInt64 = 0
    private var endedAt = UInt64.max
    private var lastProgressAt: UInt64 = 0
    private var nextCheckAt: UInt64 = 0
    private var inFlightCount = 0
    private var result = LoadResult()
    private var failure: (any Error)?

    /// Runs a plan for its duration or until `meanwhile` returns, whichever is later. Then deletes the znodes that it
    /// created, which verifies that every acknowledged create took effect.
    static func run(
        _ plan: LoadPlan, _ mix: LoadPlan.Mix, isEtcd: Bool, atStart: () -> Void = {}, atEnd: () -> Void = {},
        meanwhile: () throws -> Void = {}
    ) throws -> LoadResult {
        _ = benchmark_raise_file_limit()
        let run = String(monotonicNanoseconds() / 1_000_000, radix: 36)
        var seeds = SplitMix64(seed: plan.seed)
        let clients = try (0..<plan.connectionCount).map { number in
            let (address, content) = (
                plan.addresses[number % plan.addresses.count], MixContent(mix.tree, owner: "\(run)-\(number)")
            )
            let connection: any MixConnection =
                try isEtcd
                ? EtcdMixConnection(address, content, readsLocally: plan.readsLocally)
                : ZooKeeperMixConnection(
                    address, content, createsEphemerals: mix.file.createsEphemerals, checksContent: plan.checksContent)
            return Client(number, connection, MixSource(mix.file, on: mix.tree, seed: seeds.next()))
        }
        let count = min(plan.threadCount, clients.count)
        let workers = try (0..<count).map { index in try MixWorker(plan, clients.filter { $0.number % count == index })
        }
        let stop = StopFlag()
        defer { stop.raise() }
        atStart()
        let threads = try start(workers) { try $0.measure(stop) }
        let outcome = Result { try meanwhile() }
        stop.raise()
        for thread in threads { thread.join() }
        atEnd()
        try outcome.get()
        if let failure = workers.compactMap(\.failure).first { throw failure }
        let total = workers.reduce(into: LoadResult()) { $0.merge($1.result) }
        for thread in try start(workers, { try $0.cleanUp() }) { thread.join() }
        if let failure = workers.compactMap(\.failure).first { throw failure }
        return total
    }

    private static func start(_ workers: [MixWorker], _ body: @escaping (MixWorker) throws -> Void) throws
        -> [WorkerThread]
    {
        try workers.map { worker in try WorkerThread { do { try body(worker) } catch { worker.failure = error } } }
    }

    private init(_ plan: LoadPlan, _ clients: [Client]) throws {
        self.plan = plan
        self.clients = clients
        timer = try PreciseTimer()
        guard poll >= 0 else { throw BenchmarkError.system("epoll_create1", "") }
        for (index, descriptor) in (clients.map(\.connection.descriptor) + [timer.descriptor]).enumerated() {
            _ = benchmark_poll_watch(poll, descriptor, UInt32(index), UInt32(BENCHMARK_POLL_READABLE), 1)
        }
    }

    deinit { close(poll) }

    private func measure(_ stop: StopFlag) throws {
        startedAt = monotonicNanoseconds()
        lastProgressAt = startedAt
        schedule = plan.ratePerSecond.map {
            Schedule(startedAt: startedAt, ratePerSecond: $0, connectionCount: plan.connectionCount)
        }
        let deadline = startedAt + plan.durationNanoseconds
        var (now, tickAt) = (startedAt, startedAt)
        repeat {
            if now >= tickAt {
                tickAt = now < deadline ? deadline : now + Self.second / 100
                for (index, client) in clients.enumerated() {
                    try send(on: index)
                    guard let schedule else { continue }
                    let next = schedule.dueCount(connection: client.number, at: now)
                    tickAt = min(tickAt, schedule.dueAt(next, connection: client.number))
                }
                tickAt = max(tickAt, now + LoadWorker.tickNanosecondsMin)
                timer.set(tickAt)
            }
            try turn()
            now = monotonicNanoseconds()
        } while now < deadline || !stop.isRaised
        timer.set(nil)
        result.elapsedNanoseconds = now - startedAt
        (phase, endedAt) = (.draining, now)
        try drain()
    }

    /// Waits for the requests in flight. In an open loop, also records the waiting time of requests that were never
    /// sent because the server was behind.
    private func drain() throws {
        for index in clients.indices { try send(on: index) }
        while inFlightCount > 0 { try turn() }
        result.notificationCount = clients.reduce(0) { $0 + $1.connection.notificationCount }
        guard let schedule else { return }
        let now = monotonicNanoseconds()
        for client in clients {
            let dueCount = schedule.dueCount(connection: client.number, at: endedAt)
            for number in stride(from: client.sentCount, to: dueCount, by: 1) {
                result.unsent.record(now - min(now, schedule.dueAt(number, connection: client.number)))
            }
        }
    }

    private func cleanUp() throws {
        phase = .deleting
        lastProgressAt = monotonicNanoseconds()
        for index in clients.indices { try send(on: index) }
        while inFlightCount > 0 { try turn() }
        for client in clients { try client.connection.close() }
    }

    /// Waits once, and serves the connections that are ready.
    private func turn() throws {
        let count = benchmark_poll_wait(poll, &events, 256, 1000)
        if count < 0 && errno != EINTR { throw BenchmarkError.system("epoll_wait", "") }
        for event in events.prefix(max(0, Int(count))) where event.token < clients.count {
            if event.flags != UInt32(BENCHMARK_POLL_WRITABLE) { try receive(on: clients[Int(event.token)]) }
            try send(on: Int(event.token))
        }
        let now = monotonicNanoseconds()
        guard now >= nextCheckAt else { return }
        nextCheckAt = now + Self.second
        if inFlightCount == 0 { lastProgressAt = now }
        let silence = (now - lastProgressAt) / Self.second
        guard silence < plan.stallSeconds else {
            throw BenchmarkError.stall(seconds: silence, inFlightCount: inFlightCount)
        }
        // ZooKeeper occasionally leaves a request unanswered until the next one arrives.
        for (index, client) in clients.enumerated()
        where now - client.lastActiveAt >= (client.connection.inFlightCount > 0 ? 1 : 10) * Self.second {
            client.lastActiveAt = now
            client.connection.ping()
            try send(on: index)
        }
    }

    private func receive(on client: Client) throws {
        var (replyCount, now) = (0, 0 as UInt64)
        try client.connection.receive { request in
            if replyCount == 0 { now = monotonicNanoseconds() }
            replyCount += 1
            client.source.acknowledge(request)
            let latency = now - min(now, request.dueAt)
            if request.operation.isWrite { result.writes.record(latency) } else { result.reads.record(latency) }
        }
        guard replyCount > 0 else { return }
        inFlightCount -= replyCount
        (lastProgressAt, client.lastActiveAt) = (now, now)
        if phase == .measuring { result.count(replyCount, after: now - startedAt) }
    }

    /// Fills a connection's free slots with the requests of the current phase.
    private func send(on index: Int) throws {
        let (client, now) = (clients[index], monotonicNanoseconds())
        var wanted = plan.outstandingCount - client.connection.inFlightCount
        if phase == .draining, schedule == nil || now - endedAt > LoadWorker.graceNanoseconds {
            wanted = 0
        } else if phase != .deleting, let schedule {
            wanted = min(wanted, schedule.dueCount(connection: client.number, at: min(now, endedAt)) - client.sentCount)
        }
        for _ in 0..<wanted {
            guard var request = phase == .deleting ? client.source.nextDelete() : client.source.next() else { break }
            request.dueAt = schedule?.dueAt(client.sentCount, connection: client.number) ?? now
            try client.connection.enqueue(request, from: &client.source)
            client.sentCount += 1
            inFlightCount += 1
        }
        guard try client.connection.flush() != client.isFlushed else { return }
        client.isFlushed.toggle()
        let flags = UInt32(BENCHMARK_POLL_READABLE) | (client.isFlushed ? 0 : UInt32(BENCHMARK_POLL_WRITABLE))
        _ = benchmark_poll_watch(poll, client.connection.descriptor, UInt32(index), flags, 0)
    }
}
