internal import CBenchmark
import Glibc

/// The open loop. A request is sent at its scheduled time, or as soon afterwards as its connection has a free slot.
/// Latency is measured from the scheduled time, so a server pause affects every request that had to wait.
extension LoadWorker {
    static let timerToken = UInt32.max
    /// The minimum interval between timer wake-ups. Measured latencies can include this delay.
    static let tickNanosecondsMin: UInt64 = 50_000
    /// The time after the deadline during which the server may still catch up.
    static let graceNanoseconds: UInt64 = 1_000_000_000

    mutating func openLoop(ratePerSecond: Int) throws {
        // Time that this thread waits for a CPU would count as the server's latency.
        benchmark_shorten_time_slice()
        let schedule = Schedule(
            startedAt: startedAt, ratePerSecond: ratePerSecond, connectionCount: plan.connectionCount)
        self.schedule = schedule
        let timer = try PreciseTimer()
        _ = benchmark_poll_watch(poll, timer.descriptor, Self.timerToken, UInt32(BENCHMARK_POLL_READABLE), 1)
        var tickAt: UInt64 = 0
        let interval = max(1_000_000_000 / ratePerSecond, Int(Self.tickNanosecondsMin))
        while !result.wasDisconnected {
            let now = monotonicNanoseconds()
            if now >= tickAt {
                if tickAt > 0 {
                    for due in stride(from: tickAt, through: now, by: interval) { result.timerDelays.record(now - due) }
                }
                if stop?.isRaised == true { deadline = min(deadline, now) }
                var next = deadline
                for index in 0..<connectionCount {
                    try sendDue(schedule, connections + index, at: now)
                    let number = Int(connections[index].index)
                    next = min(next, schedule.dueAt(schedule.dueCount(connection: number, at: now), connection: number))
                }
                tickAt = now < deadline ? max(next, now + Self.tickNanosecondsMin) : .max
                timer.set(tickAt == .max ? nil : tickAt)
            }
            if tickAt == .max && inFlightCount == 0 { return countUnsent(schedule, at: now) }
            try turn()
        }
    }

    mutating func sendDue(_ schedule: Schedule, _ connection: UnsafeMutablePointer<LoadConnection>, at now: UInt64)
        throws
    {
        guard now < deadline || now - deadline < Self.graceNanoseconds else { return }
        let dueCount = schedule.dueCount(connection: Int(connection.pointee.index), at: min(now, deadline - 1))
        let room = plan.outstandingCount - Int(connection.pointee.inFlightCount)
        let wanted = min(room, dueCount - Int(connection.pointee.nextXid - 1))
        if wanted > 0 { try send(connection, wanted) }
    }

    /// Records the waiting time so far of each request that was never sent, so that the percentiles include it.
    private mutating func countUnsent(_ schedule: Schedule, at now: UInt64) {
        for index in 0..<connectionCount {
            let connection = Int(connections[index].index)
            let end = schedule.dueCount(connection: connection, at: deadline - 1)
            for number in stride(from: Int(connections[index].nextXid - 1), to: end, by: 1) {
                result.unsent.record(now - schedule.dueAt(number, connection: connection))
            }
        }
    }
}
