package import CoreTypes
package import ZooKeeperWire

/// The server's counters since it started, or since `srst`.
package struct ServerStatistics {
    /// Requests, including pings and connect requests.
    package var received: UInt64 = 0
    /// Replies and events.
    package var sent: UInt64 = 0
    package var receivedByteCount: UInt64 = 0
    /// Socket reads that bypassed the channel pipeline (`DirectReads`).
    package var directReadCount: UInt64 = 0
    package var yieldCount: UInt64 = 0
    package var cachedListCount: UInt64 = 0
    package var herdStepCount: UInt64 = 0
    /// How many of those yields were followed by a pause of `Backoff`.
    package var backoffPauseCount: UInt64 = 0
    package var sentByteCount: UInt64 = 0
    package var latency = LatencySummary()
    package var readLatency = LatencySummary()
    package var writeLatency = LatencySummary()
    /// The read and write latencies as histograms.
    package var readTimes = TimeHistogram()
    package var writeTimes = TimeHistogram()
    /// Connections that were closed at once because a limit was reached.
    package var rejectedConnections: UInt64 = 0
    /// Connections that asked to open a session or to reconnect to one.
    package var connectRequests: UInt64 = 0
    /// Connections that this server dropped for malformed frames, silence or unread replies.
    package var droppedConnections: UInt64 = 0
    package var slowRequests: UInt64 = 0
    package var rateLimitDelays: UInt64 = 0
    package var failedAuthentications: UInt64 = 0
    /// Completed and failed TLS handshakes.
    package var handshakes: UInt64 = 0
    package var failedHandshakes: UInt64 = 0
    /// Watch events that were sent.
    package var events: UInt64 = 0

    package init() {}

    @inline(__always)
    mutating func noteReply(isWrite: Bool, nanoseconds: Int64, count: UInt64) {
        sent += count
        latency.add(nanoseconds: nanoseconds, times: count)
        if isWrite {
            writeLatency.add(nanoseconds: nanoseconds, times: count)
            writeTimes.add(nanoseconds: UInt64(max(nanoseconds, 0)), times: count)
        } else {
            readLatency.add(nanoseconds: nanoseconds, times: count)
            readTimes.add(nanoseconds: UInt64(max(nanoseconds, 0)), times: count)
        }
    }
}

/// The statistics of one connection that `cons` and `stat` show.
package struct ConnectionStatistics: Sendable {
    package var received: UInt64 = 0
    package var sent: UInt64 = 0
    package var latency = LatencySummary()
    package var lastLatencyNanoseconds: Int64 = 0
    package var lastOperation: OpCode?
    package var lastXid: Int32 = 0
    package var lastZxid: Int64 = 0
    /// Nanoseconds of the monotonic clock.
    package var lastReplyAt: Int64 = 0

    package init() {}

    @inline(__always)
    mutating func noteReply(
        to operation: OpCode, xid: Int32, zxid: Int64, nanoseconds: Int64, count: UInt64, at now: Int64
    ) {
        if operation != .ping { lastOperation = operation }
        (lastXid, lastZxid, lastLatencyNanoseconds, lastReplyAt) = (xid, zxid, nanoseconds, now)
        sent += count
        latency.add(nanoseconds: nanoseconds, times: count)
    }
}

/// Shortest, longest and mean time from a request's arrival to its reply, shown in milliseconds.
package struct LatencySummary: Sendable {
    package private(set) var count: UInt64 = 0
    /// The sum of all latencies. It is unsigned, because a busy server would overflow a signed sum within months.
    private var sumNanoseconds: UInt64 = 0
    private var minNanoseconds: Int64 = .max
    private var maxNanoseconds: Int64 = 0

    @inline(__always)
    mutating func add(nanoseconds: Int64, times: UInt64) {
        let time = max(nanoseconds, 0)
        count += times
        sumNanoseconds &+= UInt64(time) &* times
        if time < minNanoseconds { minNanoseconds = time }
        if time > maxNanoseconds { maxNanoseconds = time }
    }

    package var minMilliseconds: Int64 { count == 0 ? 0 : minNanoseconds / 1_000_000 }
    package var maxMilliseconds: Int64 { maxNanoseconds / 1_000_000 }
    package var sumMilliseconds: Int64 { Int64(sumNanoseconds / 1_000_000) }

    package var integerMeanMilliseconds: Int64 { count == 0 ? 0 : sumMilliseconds / Int64(count) }

    /// The mean with up to four decimal places, as ZooKeeper prints a double.
    package var meanMilliseconds: String {
        guard count > 0 else { return "0.0" }
        // Rounded to 1/10 000 of a millisecond.
        let parts = (sumNanoseconds / count + 50) / 100
        var fraction = (parts % 10_000).digits(4)
        while fraction.count > 1, fraction.last == "0" { fraction.removeLast() }
        return "\(parts / 10_000).\(fraction)"
    }
}
