/// The thresholds of the store's write path (article *Merging*). Tests lower them to reach every case with little data.
package struct StoreTuning: Sendable {
    package var tableByteCountMin = 8 * 1_048_576
    /// The bounds of `combinedRunByteCountMax`. The upper one is about the size of a checkpoint under full load.
    package var combinedRunByteCounts = 1_048_576...12 * 1_048_576
    /// The runs may always take this much space.
    package var runByteCountMin = 64 * 1_048_576

    /// The size of the rows in a new partition. It grows with a very large store, which bounds the number of files.
    func tableByteCount(baseByteCount: Int) -> Int { max(tableByteCountMin, baseByteCount / 1_024) }

    /// The largest run that a checkpoint may produce by rewriting the newest runs. The space for runs holds as many of this
    /// size as there may be.
    func combinedRunByteCountMax(baseByteCount: Int) -> Int {
        let fitting = runByteCountMax(baseByteCount: baseByteCount) / MergePlan.runCountDue
        return min(max(fitting, combinedRunByteCounts.lowerBound), combinedRunByteCounts.upperBound)
    }

    func runByteCountMax(baseByteCount: Int) -> Int { max(baseByteCount / 4 * 3, runByteCountMin) }
}
