/// One small piece of a store's background work. It does not change the store's contents.
package enum StoreStep: Sendable {
    /// Merges some rows of the runs into the main database.
    case merge
    /// The same, in the file that a compaction is writing.
    case mergeCopy
    /// Begins or continues a compaction.
    case compact
    case abandonCompaction
    /// Frees a part of a file that a compaction has replaced.
    case release
}

/// What a checkpoint or a `StoreStep` has done.
package struct StoreWork: Sendable {
    /// The approximate number of bytes written, copied or freed.
    package var byteCount: Int
    package var addsRun = false
    /// Whether a checkpoint mostly removed rows.
    package var isMassDeletion = false
    /// Set by the step that completes a compaction.
    package var compaction: CompactionReport?

    package init(byteCount: Int, compaction: CompactionReport? = nil) {
        (self.byteCount, self.compaction) = (byteCount, compaction)
    }
}

/// The sizes of a store after its last change.
package struct StoreShape: Sendable {
    /// The file up to its last used page.
    package var usedByteCount = 0
    /// The pages that hold rows.
    package var liveByteCount = 0
    /// The estimated size after a compaction.
    package var packedByteCount = 0
    package var backlog = MergeBacklog()
    /// The file that a compaction is writing; nil if there is none.
    package var copy: (byteCount: Int, backlog: MergeBacklog)?
    /// The rest of the files that compactions have replaced.
    package var retiredByteCount = 0

    package init() {}

    /// The free space that a compaction or a snapshot may need.
    package var copyByteCountMax: Int { packedByteCount + packedByteCount / 8 }
}

/// The runs of one file (article *Runs*).
package struct MergeBacklog: Sendable {
    /// Newest first.
    package var runs: [(rowCount: Int, mergedCount: Int, byteCount: Int)] = []
    package var mainByteCount = 0

    /// The maximum number of runs that one pass of the merge collects.
    package static let runsPerPassMax = 32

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
