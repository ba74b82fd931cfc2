internal import CBenchmark
import Glibc

/// One load generator thread: an epoll loop that decides when its `Traffic` sends.
///
/// A closed loop sends one request per reply. An open loop sends a request at its scheduled time, or as soon afterwards
/// as its connection has a free slot. It measures latency from the scheduled time, so a server pause affects every
/// request that had to wait.
struct LoadWorker: ~Copyable {
    private struct Connection {
        let descriptor: Int32
        /// The connection's index within the run.
        let number: Int
        var sentCount = 0
        var inFlightCount = 0
        var isFlushed = true
    }

    private static let second: UInt64 = 1_000_000_000
    private static let timerToken = UInt32.max
    /// The minimum interval between timer wake-ups. Measured latencies can include this delay.
    private static let tickNanosecondsMin: UInt64 = 50_000
    /// The time after the deadline of an open loop during which the server may still catch up.
    private static let graceNanoseconds = second

    private let plan: LoadPlan
    private let traffic: any Traffic
    private let stop: StopFlag?
    private let poll = benchmark_poll_create()
    private let events = UnsafeMutablePointer<benchmark_poll_event>.allocate(capacity: 256)
    private var startedAt: UInt64 = 0
    private var deadline = UInt64.max
    /// Nil for a closed loop.
    private var schedule: Schedule?
    private var connections: [Connection]
    private var inFlightCount = 0
    private var lastReplyAt: UInt64 = 0
    private var lastIdleAt: UInt64 = 0
    private var nextCheckAt: UInt64 = 0
    private var result = LoadResult()

    /// - Parameter firstNumber: the index of the first connection within the run.
    init(_ plan: LoadPlan, _ traffic: any Traffic, firstNumber: Int, stop: StopFlag?) {
        self.plan = plan
        self.traffic = traffic
        self.stop = stop
        connections = traffic.descriptors.enumerated().map { Connection(descriptor: $1, number: firstNumber + $0) }
    }

    deinit {
        events.deallocate()
        close(poll)
    }

    /// Sends until the deadline, the stop flag or the end of the requests, and waits for the requests in flight.
    mutating func run() throws -> LoadResult {
        guard poll >= 0 else { throw BenchmarkError.system("epoll_create1", "") }
        for (index, connection) in connections.enumerated() {
            benchmark_poll_add(poll, connection.descriptor, UInt32(index))
        }
        lastReplyAt = monotonicNanoseconds()
        startedAt = plan.originNanoseconds ?? lastReplyAt
        if plan.durationNanoseconds > 0 { deadline = startedAt + plan.durationNanoseconds }
        if let rate = plan.ratePerSecond {
            try openLoop(Schedule(startedAt: startedAt, ratePerSecond: rate, connectionCount: plan.connectionCount))
        } else {
            for index in connections.indices { try send(plan.outstandingCount, on: index) }
            while inFlightCount > 0 && !result.wasDisconnected { try turn() }
        }
        let end = deadline == .max || result.wasDisconnected ? lastReplyAt : deadline
        result.elapsedNanoseconds = end - startedAt
        var used = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used)
        result.threadNanosecondsMax = UInt64(used.tv_sec) * Self.second + UInt64(used.tv_nsec)
        traffic.addTotals(to: &result)
        return result
    }

    private mutating func openLoop(_ schedule: Schedule) throws {
        // Time that this thread waits for a CPU would count as the server's latency.
        benchmark_shorten_time_slice()
        self.schedule = schedule
        let timer = try PreciseTimer()
        benchmark_poll_add(poll, timer.descriptor, Self.timerToken)
        var tickAt: UInt64 = 0
        let interval = max(1_000_000_000 / schedule.ratePerSecond, Int(Self.tickNanosecondsMin))
        while !result.wasDisconnected {
            let now = monotonicNanoseconds()
            if now >= tickAt {
                if tickAt > 0 {
                    for due in stride(from: tickAt, through: now, by: interval) { result.timerDelays.record(now - due) }
                }
                if stop?.isRaised == true { deadline = min(deadline, now) }
                var next = deadline
                for index in connections.indices {
                    let (wanted, number) = (wanted(on: index, at: now), connections[index].number)
                    if wanted > 0 { try send(wanted, on: index) }
                    next = min(next, schedule.dueAt(schedule.dueCount(connection: number, at: now), connection: number))
                }
                tickAt = now < deadline ? max(next, now + Self.tickNanosecondsMin) : .max
                timer.set(tickAt == .max ? nil : tickAt)
            }
            if tickAt == .max && inFlightCount == 0 { return countUnsent(schedule, at: now) }
            try turn()
        }
    }

    /// Records the waiting time so far of each request that was never sent, so that the percentiles include it.
    private mutating func countUnsent(_ schedule: Schedule, at now: UInt64) {
        for connection in connections {
            let end = schedule.dueCount(connection: connection.number, at: deadline - 1)
            for number in stride(from: connection.sentCount, to: end, by: 1) {
                result.unsent.record(now - schedule.dueAt(number, connection: connection.number))
            }
        }
    }

    /// Waits once, and serves the connections that are ready.
    private mutating func turn() throws {
        let count = benchmark_poll_wait(poll, events, 256, 1000)
        if count < 0 && errno != EINTR { throw BenchmarkError.system("epoll_wait", "") }
        let before = lastReplyAt
        for event in UnsafeBufferPointer(start: events, count: max(0, Int(count))) where event.token != Self.timerToken
        {
            if event.isWritable { try send(0, on: Int(event.token)) }
            if event.isReadable { while try receive(on: Int(event.token)) {} }
        }
        // The time of a reply saves a clock read.
        let now = lastReplyAt > before ? lastReplyAt : monotonicNanoseconds()
        if now >= nextCheckAt { try checkProgress(at: now) }
    }

    /// Counts the available replies, and sends the requests that replace them. Returns true if more may be available.
    private mutating func receive(on index: Int) throws -> Bool {
        let replies = try traffic.receive(on: index, into: &result)
        if replies.count > 0 {
            lastReplyAt = replies.receivedAt
            connections[index].inFlightCount -= replies.count
            inFlightCount -= replies.count
            // A closed loop lasts until its first reply, so that a stall gives a low rate and not a rate of zero.
            if result.completedCount == 0, schedule == nil { deadline = max(deadline, lastReplyAt + 1) }
            if lastReplyAt < deadline { result.count(replies.count, after: lastReplyAt &- startedAt) }
        }
        // A message other than a reply may need an answer, too.
        try send(replies.count > 0 ? wanted(on: index, at: lastReplyAt) : 0, on: index)
        return replies.mayContinue
    }

    /// The number of requests that a connection should send now.
    private func wanted(on index: Int, at now: UInt64) -> Int {
        let connection = connections[index]
        let room = plan.outstandingCount - connection.inFlightCount
        guard let schedule else { return now < deadline && stop?.isRaised != true ? room : 0 }
        guard now < deadline || now - deadline < Self.graceNanoseconds else { return 0 }
        let dueCount = schedule.dueCount(connection: connection.number, at: min(now, deadline - 1))
        return max(0, min(room, dueCount - connection.sentCount))
    }

    private mutating func send(_ wanted: Int, on index: Int) throws {
        let (connection, schedule) = (connections[index], schedule)
        let (count, isFlushed) = try traffic.send(wanted, on: index) {
            schedule?.dueAt(connection.sentCount + $0, connection: connection.number)
        }
        connections[index].sentCount += count
        connections[index].inFlightCount += count
        inFlightCount += count
        guard isFlushed != connection.isFlushed else { return }
        connections[index].isFlushed = isFlushed
        benchmark_poll_set_writable(poll, connection.descriptor, UInt32(index), !isFlushed)
    }

    /// Detects a stall or an interruption, and sends pings. It runs about once a second.
    private mutating func checkProgress(at now: UInt64) throws {
        nextCheckAt = now + Self.second
        if Interruption.isPending { deadline = min(deadline, now) }
        if inFlightCount == 0 { lastIdleAt = now }
        let silence = (now - max(lastReplyAt, lastIdleAt)) / Self.second
        // Until its deadline, an open loop without a workload file measures a pause of any length, such as a failover.
        if silence >= plan.stallSeconds, schedule == nil || plan.mix != nil || now - Self.second >= deadline {
            throw BenchmarkError.stall(seconds: silence, inFlightCount: inFlightCount)
        }
        for index in traffic.ping(at: now) { try send(0, on: index) }
    }
}
