/// Finds from the sync times whether a disk completes several syncs at once.
///
/// A disk that takes one at a time, or that has reached its limit of operations, makes an overlapping sync longer than one that
/// runs alone. If over a third of them are slow, overlap pauses. Each pause is longer than the last, until overlap has paid for a
/// while, so the probes of an unsuitable disk delay about one group in 250.
struct OverlapGauge: Sendable, Equatable {
    private static let pauseCounts = 8...2_048
    /// Overlap pauses at this value of `slowness`.
    private static let slownessMax = 16
    /// After this many overlapping syncs without a pause, the next pause is short again.
    private static let provingCount = 1_024

    private var averageAlone: UInt64 = 0
    private var lastAlone: UInt64 = 0
    /// Rises by two for a slow overlapping sync, and falls by one for any other.
    private var slowness = 0
    private var overlappingCount = 0
    /// How many more syncs must run alone.
    private var pauseCount = 0
    private var nextPauseCount = pauseCounts.lowerBound

    var pays: Bool { pauseCount == 0 }

    /// Records a sync that began while none was running.
    mutating func noteAlone(_ nanoseconds: UInt64) {
        averageAlone = GroupCommitController.average(averageAlone, nanoseconds)
        lastAlone = nanoseconds
        pauseCount = max(pauseCount - 1, 0)
    }

    /// Records a sync that began during another. It is slow if it loses half of what it saves: half a sync, on average.
    mutating func noteOverlapping(_ nanoseconds: UInt64) {
        guard pays else { return }
        let usual = max(averageAlone, lastAlone)
        slowness = nanoseconds > usual + usual / 4 ? slowness + 2 : max(slowness - 1, 0)
        overlappingCount += 1
        if overlappingCount == Self.provingCount { nextPauseCount = Self.pauseCounts.lowerBound }
        guard slowness >= Self.slownessMax else { return }
        pauseCount = nextPauseCount
        nextPauseCount = min(4 * nextPauseCount, Self.pauseCounts.upperBound)
        slowness = 0
        overlappingCount = 0
    }
}
