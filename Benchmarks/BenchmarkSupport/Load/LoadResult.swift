/// What a run of the load generator saw.
package struct LoadResult: Sendable {
    /// Replies that came before time was up.
    package var completedCount: UInt64 = 0
    /// From the first request to the end of the window, or to the last reply when the choice ended by itself.
    package var elapsedNanoseconds: UInt64 = 0
    /// Latencies of all requests, those answered after the window included: a slow one must not vanish.
    package var reads = LatencyHistogram()
    package var writes = LatencyHistogram()
    /// In an open loop: how long the requests had waited that were due and never sent, because the server was behind.
    package var unsent = LatencyHistogram()
    /// The first and the last reply within the window, in nanoseconds since its start.
    private(set) var replySpan: (first: UInt64, last: UInt64)?
    /// The longest time between two replies.
    private(set) var pauseNanosecondsMax: UInt64 = 0
    /// Replies in each tenth of a second.
    package var tenths: [UInt64] = []
    /// Replies whose whole content was compared.
    package var sampledCount: UInt64 = 0
    /// For `growing`: how many znodes each connection made.
    package var createdCounts: [Int] = []
    /// Creates that found the znode there already.
    package var existingCount: UInt64 = 0
    /// True when a connection ended before the run did.
    package var wasDisconnected = false

    package init() {}

    package var latencies: LatencyHistogram {
        var all = reads
        all.merge(writes)
        all.merge(unsent)
        return all
    }

    /// Replies a second.
    package var rate: Double {
        elapsedNanoseconds == 0 ? 0 : Double(completedCount) * 1e9 / Double(elapsedNanoseconds)
    }

    /// The rate of the slowest whole tenth of a second: what a stall looks like from outside.
    package var slowestTenthRate: Double {
        Double(tenths.dropLast().min() ?? tenths.min() ?? 0) * 10
    }

    /// Counts replies that came so many nanoseconds after the start.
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

    /// Takes in what was seen beside this, or after it.
    mutating func merge(_ other: LoadResult) {
        if let span = other.replySpan { extendSpan(span.first, span.last) }
        pauseNanosecondsMax = max(pauseNanosecondsMax, other.pauseNanosecondsMax)
        unsent.merge(other.unsent)
        completedCount += other.completedCount
        elapsedNanoseconds = max(elapsedNanoseconds, other.elapsedNanoseconds)
        reads.merge(other.reads)
        writes.merge(other.writes)
        for (index, count) in other.tenths.enumerated() {
            if index < tenths.count { tenths[index] += count } else { tenths.append(count) }
        }
        sampledCount += other.sampledCount
        createdCounts += other.createdCounts
        existingCount += other.existingCount
        wasDisconnected = wasDisconnected || other.wasDisconnected
    }
}
