/// The thresholds of the store's write path (article *Merging*). Tests lower them to reach every case with little data.
package struct StoreTuning: Sendable {
    package var tableByteCountMin = 8 * 1_048_576
    /// The least number of runs that a combination replaces, and the factor by which it makes them grow.
    package var combinedRunCount = 8
    /// The runs may always take this much space.
    package var runByteCountMin = 64 * 1_048_576

    /// The size of the rows in a new partition. It grows with a very large store, which bounds the number of files.
    func tableByteCount(baseByteCount: Int) -> Int { max(tableByteCountMin, baseByteCount / 1_024) }

    /// The space for the runs, and so the size of the checkpoints that pay for one pass over all partitions.
    func runByteCountMax(baseByteCount: Int) -> Int { max(baseByteCount / 4 * 3, runByteCountMin) }

    /// The size below which combining runs costs less than the earlier pass that their number would cause.
    func smallRunByteCount(baseByteCount: Int) -> Int { runByteCountMax(baseByteCount: baseByteCount) / 80 }
}
