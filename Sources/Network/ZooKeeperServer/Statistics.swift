import CoreTypes
import ZooKeeperWire

/// The server's counters since it started, or since `srst`.
struct ServerStatistics {
    /// Requests, including pings and connect requests.
    var received: UInt64 = 0
    /// Replies and events.
    var sent: UInt64 = 0
    var receivedByteCount: UInt64 = 0
    /// Socket reads that bypassed the channel pipeline (`DirectReads`).
    var directReadCount: UInt64 = 0
    var yieldCount: UInt64 = 0
    /// How many of those yields were followed by a pause of `Backoff`.
    var backoffPauseCount: UInt64 = 0
    var sentByteCount: UInt64 = 0
    var latency = LatencySummary()
    var readLatency = LatencySummary()
    var writeLatency = LatencySummary()
    /// The read and write latencies as histograms.
    var readTimes = TimeHistogram()
    var writeTimes = TimeHistogram()
    /// Connections that were closed at once because a limit was reached.
    var rejectedConnections: UInt64 = 0
    /// Connections that asked to open a session or to reconnect to one.
    var connectRequests: UInt64 = 0
    /// Connections that this server dropped for malformed frames, silence or unread replies.
    var droppedConnections: UInt64 = 0
    var slowRequests: UInt64 = 0
    var rateLimitDelays: UInt64 = 0
    var failedAuthentications: UInt64 = 0
    /// Completed and failed TLS handshakes.
    var handshakes: UInt64 = 0
    var failedHandshakes: UInt64 = 0
    /// Watch events that were sent.
    var events: UInt64 = 0
}

/// The statistics of one connection that `cons` and `stat` show.
struct ConnectionStatistics {
    var received: UInt64 = 0
    var sent: UInt64 = 0
    var latency = LatencySummary()
    var lastLatencyNanoseconds: Int64 = 0
    var lastOperation: OpCode?
    var lastXid: Int32 = 0
    var lastZxid: Int64 = 0
    /// Nanoseconds of the monotonic clock.
    var lastReplyAt: Int64 = 0
}

/// Shortest, longest and mean time from a request's arrival to its reply, shown in milliseconds.
struct LatencySummary {
    private(set) var count: UInt64 = 0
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

    var minMilliseconds: Int64 { count == 0 ? 0 : minNanoseconds / 1_000_000 }
    var maxMilliseconds: Int64 { maxNanoseconds / 1_000_000 }
    var sumMilliseconds: Int64 { Int64(sumNanoseconds / 1_000_000) }

    var integerMeanMilliseconds: Int64 { count == 0 ? 0 : sumMilliseconds / Int64(count) }

    /// The mean with up to four decimal places, as ZooKeeper prints a double.
    var meanMilliseconds: String {
        guard count > 0 else { return "0.0" }
        // Rounded to 1/10 000 of a millisecond.
        let parts = (sumNanoseconds / count + 50) / 100
        var fraction = String(parts % 10_000)
        fraction = String(repeating: "0", count: 4 - fraction.count) + fraction
        while fraction.count > 1, fraction.last == "0" { fraction.removeLast() }
        return "\(parts / 10_000).\(fraction)"
    }
}
