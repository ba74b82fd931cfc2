/// The results of one run of the load generator.
package struct LoadResult: Sendable {
    /// The number of replies received before the deadline.
    package var completedCount: UInt64 = 0
    /// The time from the first request to the deadline, or to the last reply if the load ended on its own.
    package var elapsedNanoseconds: UInt64 = 0
    /// The latencies of all requests. Replies after the deadline are included, so that slow requests are not dropped.
    package var reads = LatencyHistogram()
    package var writes = LatencyHistogram()
    /// In an open loop, the waiting times of scheduled requests that were never sent because the server was behind.
    package var unsent = LatencyHistogram()
    /// In an open loop, how late the generator itself was for its schedule. The latencies include this delay.
    var timerDelays = LatencyHistogram()
    /// The first and the last reply within the window, in nanoseconds since its start.
    private(set) var replySpan: (first: UInt64, last: UInt64)?
    /// The longest time between two replies.
    private(set) var pauseNanosecondsMax: UInt64 = 0
    /// Replies in each tenth of a second.
    package var tenths: [UInt64] = []
    /// The number of replies whose full content was validated.
    package var sampledCount: UInt64 = 0
    /// For `growing`, the number of znodes that each connection created.
    package var createdCounts: [Int] = []
    /// The CPU time of the generator's busiest thread.
    var threadNanosecondsMax: UInt64 = 0
    /// The number of watch notifications received.
    var notificationCount: UInt64 = 0
    /// True when a connection ended before the run did.
    package var wasDisconnected = false

    package init() {}

    package var latencies: LatencyHistogram {
        var all = reads
        all.merge(writes)
        all.merge(unsent)
        return all
    }

    /// Replies per second.
    package var rate: Double {
        elapsedNanoseconds == 0 ? 0 : Double(completedCount) * 1e9 / Double(elapsedNanoseconds)
    }

    /// The throughput of the slowest complete 100 ms interval, which reveals stalls.
    package var slowestTenthRate: Double {
        Double(tenths.dropLast().min() ?? tenths.min() ?? 0) * 10
    }

    /// Counts replies that arrived `nanoseconds` after the start.
    mutating func count(_ replyCount: Int, after nanoseconds: UInt64) {
        completedCount &+= UInt64(replyCount)
        extendSpan(nanoseconds, nanoseconds)
        let tenth = Int(nanoseconds / 100_000_000)
        while tenths.count <= tenth { tenths.append(0) }
        tenths[tenth] &+= UInt64(replyCount)
    }

    private mutating func extendSpan(_ first: UInt64, _ last: UInt64) {
        let span = replySpan ?? (first: first, last: last)
        if first > span.last { pauseNanosecondsMax = max(pauseNanosecondsMax, first - span.last) }
        replySpan = (min(first, span.first), max(last, span.last))
    }

    /// Extends this run by a later one, leaving out the time between them.
    mutating func append(_ later: LoadResult) {
        let (elapsed, complete) = (elapsedNanoseconds + later.elapsedNanoseconds, tenths.dropLast())
        merge(later)
        (elapsedNanoseconds, tenths) = (elapsed, complete + later.tenths)
    }

    /// Merges the results of a concurrent or later run.
    mutating func merge(_ other: LoadResult) {
        if let span = other.replySpan { extendSpan(span.first, span.last) }
        pauseNanosecondsMax = max(pauseNanosecondsMax, other.pauseNanosecondsMax)
        unsent.merge(other.unsent)
        timerDelays.merge(other.timerDelays)
        completedCount += other.completedCount
        elapsedNanoseconds = max(elapsedNanoseconds, other.elapsedNanoseconds)
        reads.merge(other.reads)
        writes.merge(other.writes)
        for (index, count) in other.tenths.enumerated() {
            if index < tenths.count { tenths[index] += count } else { tenths.append(count) }
        }
        sampledCount += other.sampledCount
        createdCounts += other.createdCounts
        notificationCount += other.notificationCount
        threadNanosecondsMax = max(threadNanosecondsMax, other.threadNanosecondsMax)
        wasDisconnected = wasDisconnected || other.wasDisconnected
    }
}
