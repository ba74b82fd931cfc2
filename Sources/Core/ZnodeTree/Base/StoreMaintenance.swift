/// One small piece of a store's background work. It does not change the store's contents.
package enum StoreStep: Sendable {
    /// Merges the runs into one partition, or advances a combination of runs.
    case merge
    /// Begins or continues a compaction, which merges all runs that exist at its start.
    case compact
    case abandonCompaction
    /// Frees some tables that were replaced.
    case release
}

/// What a checkpoint or a `StoreStep` has done.
package struct StoreWork: Sendable {
    /// The approximate number of bytes written or freed.
    package var byteCount: Int
    /// Set by the step that completes a compaction.
    package var compaction: CompactionReport?

    package init(byteCount: Int, compaction: CompactionReport? = nil) {
        (self.byteCount, self.compaction) = (byteCount, compaction)
    }
}

/// The sizes of a store after its last change.
package struct StoreShape: Sendable {
    /// The current tables.
    package var usedByteCount = 0
    /// The estimated size after a compaction.
    package var packedByteCount = 0
    /// The estimated part of the runs' files that the partitions lack. The store grows by about this much until the runs are dropped.
    package var unmergedByteCount = 0
    package var backlog = MergeBacklog()
    /// The tables that were replaced, but are not freed yet.
    package var retiredByteCount = 0
    /// How long all changes since the store was opened have waited for the disk.
    package var diskNanoseconds: UInt64 = 0

    package init() {}

    /// The free space that a snapshot, a compaction or a rebuild may need.
    package var copyByteCountMax: Int { packedByteCount + packedByteCount / 8 }
}

/// The merging that a store's runs need (article *Merging*).
package struct MergeBacklog: Sendable {
    package var runCount = 0
    /// The approximate size of the rows that merging all runs would write.
    package var byteCount = 0
    /// Whether the merge must advance to keep the number and size of the runs within their limits.
    package var isOwed = false
    /// The bytes that must be written before the next checkpoint.
    package var overdueByteCount = 0
    /// Whether the writes and deletes so far pay for a step that can wait.
    package var isPaid = false

    package var isDue: Bool { isOwed || isPaid }

    package init() {}
}

/// A compaction that is complete.
package struct CompactionReport: Equatable, Sendable {
    /// The size of the store when the compaction began.
    package var formerByteCount: Int
    package var byteCount: Int

    package init(formerByteCount: Int, byteCount: Int) {
        self.formerByteCount = formerByteCount
        self.byteCount = byteCount
    }
}
