/// How urgently a store needs a step of background work.
package enum MaintenanceNeed: Sendable {
    case none
    /// No run was written for a while, so all runs may be merged. That costs a page for each row, and is wasted if
    /// writes are about to fill another run.
    case whenQuiet
    case due
    /// The merge is so far behind that the next checkpoint should wait for it.
    case overdue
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
