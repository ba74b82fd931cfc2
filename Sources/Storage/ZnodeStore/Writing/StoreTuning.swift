/// The thresholds of the store's write path (article *Merging*). Tests lower them to reach every case with little data.
package struct StoreTuning: Sendable {
    package var tableByteCountMin = 8 * 1_048_576
    /// The least number of runs that a combination replaces, and the factor by which it makes them grow.
    package var combinedRunCount = 8
    /// The runs may always take this much space.
    package var runByteCountMin = 64 * 1_048_576
    /// Within this space, the runs may also take three times the partitions' size, so that the store merges less often.
    package var allowedRunByteCount = 0

    /// Moves `allowedRunByteCount` towards a new value. It falls only as fast as checkpoints add runs, so merges at most double
    /// their pace, and none becomes overdue.
    mutating func allowRuns(byteCount: Int, baseByteCount: Int, checkpointByteCount: Int) {
        allowedRunByteCount = max(byteCount, min(allowedRunByteCount, 3 * baseByteCount) - checkpointByteCount)
    }

    /// The bytes of runs that pay for each byte that a merge rewrites before its deadline.
    func mergePrice(baseByteCount: Int) -> Double {
        min(max(Double(allowedRunByteCount) / Double(max(baseByteCount, 1)), 1), 3)
    }

    /// The size of the rows in a new partition. It grows with a very large store, which bounds the number of files.
    func tableByteCount(baseByteCount: Int) -> Int { max(tableByteCountMin, baseByteCount / 1_024) }

    /// The space for the runs, and so the size of the checkpoints that pay for one pass over all partitions.
    func runByteCountMax(baseByteCount: Int) -> Int {
        max(baseByteCount / 4 * 3, runByteCountMin, min(3 * baseByteCount, allowedRunByteCount))
    }

    /// The size below which combining runs costs less than the earlier pass that their number would cause.
    func smallRunByteCount(baseByteCount: Int) -> Int { runByteCountMax(baseByteCount: baseByteCount) / 80 }
}
