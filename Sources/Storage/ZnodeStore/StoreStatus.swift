/// The store's current state and counters, for status output and metrics.
package struct StoreStatus: Sendable {
    /// The size of the current tables.
    package var usedByteCount = 0
    package var byteCountMax = 0
    /// The approximate size of the store's pages in this process's page tables; nil if the kernel does not report it.
    package var residentByteCount: Int?
    /// The estimated size once all runs are merged.
    package var liveByteCount = 0
    package var runCount = 0
    package var mergeStepCount: UInt64 = 0
    package var compactionCount: UInt64 = 0
    /// The size of all tables that this process has written.
    package var writtenByteCount: UInt64 = 0
    package var readerCount = 0
    /// The age of the oldest reader's state, whose tables cannot be freed.
    package var oldestReaderNanoseconds: UInt64 = 0
    /// The last checkpoint that was written by this process.
    package var last: CheckpointCounts?
}
