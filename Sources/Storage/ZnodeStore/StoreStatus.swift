/// The store's current state and counters, for status output and metrics.
package struct StoreStatus: Sendable {
    /// The size of all pages ever allocated, including free pages.
    package var usedByteCount = 0
    /// Address space reserved: the most the file can grow to.
    package var mapByteCount = 0
    /// The approximate size of the file's pages in this process's page tables; nil if the kernel does not report it.
    package var residentByteCount: Int?
    /// The size of the pages that hold rows.
    package var liveByteCount = 0
    package var runCount = 0
    package var mergeStepCount: UInt64 = 0
    package var compactionCount: UInt64 = 0
    package var readerCount = 0
    /// The age of the oldest read transaction. It has prevented page reuse for that long.
    package var oldestReaderNanoseconds: UInt64 = 0
    /// The last checkpoint that was written by this process.
    package var last: CheckpointCounts?
}
