internal import ZnodeTree

/// Decides from a store's sizes which background work is due. Times are monotonic nanoseconds.
struct MaintenancePlan: Sendable {
    var tuning = StoreTuning()
    var runCount = 0
    /// The larger `RunTable.lateness` of the store's file and the file that a compaction is writing.
    var lateness = -Double.infinity
    /// Whether the compaction's file is the one that needs the next merge step.
    var isTargetLater = false
    var lastRunTime: UInt64 = 0
    var lastCheckpoint: (time: UInt64, byteCount: Int) = (0, 0)
    var liveByteCount = 0
    /// The part of `liveByteCount` that a compaction would save by packing the rows more tightly, and by dropping
    /// those that tombstones hide.
    var sparseByteCount = 0
    var usedByteCount = 0
    var isCompacting = false
    /// When to free more of a file that a compaction has replaced; nil if there is none.
    var releaseTime: UInt64?
    private var compactionTime: UInt64 = 0

    private static let compactionRetryNanoseconds: UInt64 = 600_000_000_000
    /// After this multiple of the idle time, all runs are merged under any load. That is longer than the interval between
    /// two checkpoints, so the load evidently produces no runs.
    private static let busyIdleFactor: UInt64 = 15

    var isOverdue: Bool { lateness > RunTable.latenessMax }

    func isMergeDue(now: UInt64) -> Bool {
        lateness > 0 || runCount > 0 && now >= lastRunTime + tuning.idleNanoseconds
    }

    /// Whether a compaction would about halve the file. The pages that the last checkpoints have freed do not count while
    /// checkpoints are frequent, because the next ones reuse them.
    func isCompactionDue(now: UInt64) -> Bool {
        let churn = now < lastCheckpoint.time + tuning.idleNanoseconds ? 4 * lastCheckpoint.byteCount : 0
        let packed = liveByteCount - sparseByteCount
        return now >= compactionTime && usedByteCount > packed + max(packed / 10 * 8, tuning.toleratedByteCount) + churn
    }

    /// Postpones a compaction during a mass deletion. It would copy rows that are about to be deleted, and slow down the
    /// checkpoints that writers wait for.
    mutating func noteCheckpoint(_ counts: CheckpointCounts, now: UInt64) {
        lastCheckpoint = (now, counts.writtenByteCount)
        if counts.deferredRowCount > 0 { lastRunTime = now }
        if counts.removedRowCount > 2 * counts.rowCount {
            compactionTime = max(compactionTime, now + tuning.idleNanoseconds)
        }
    }

    mutating func postponeCompaction(now: UInt64) { compactionTime = now + Self.compactionRetryNanoseconds }

    func need(now: UInt64) -> MaintenanceNeed {
        if isOverdue { return .overdue }
        let isReleaseDue = releaseTime.map { now >= $0 } ?? false
        if isCompacting || isReleaseDue || lateness > 0 || isCompactionDue(now: now) { return .due }
        guard isMergeDue(now: now) else { return .none }
        return now >= lastRunTime + Self.busyIdleFactor * tuning.idleNanoseconds ? .due : .whenQuiet
    }
}

/// The thresholds of the store's write path. Tests lower them to reach every case with little data.
package struct StoreTuning: Sendable {
    /// The bytes of pages that a checkpoint may copy for scattered rows before it writes such rows as a run.
    package var pageCreditByteCount = 512 * 1_024
    /// The pages that one merge step copies. The transaction log's fsync may have to wait for that many.
    package var pagesPerMergeStep = 160
    package var rowsPerMergeStep = 8_192
    package var bytesPerCompactionStep = 1_048_576
    /// The time without a new run after which all runs may be merged.
    package var idleNanoseconds: UInt64 = 5_000_000_000
    /// A compaction that would gain less does not start by itself.
    package var toleratedByteCount = 32 * 1_048_576
    /// The bounds of `combinedRunByteCountMax`. The upper one is about the size of a checkpoint under full load.
    package var combinedRunByteCounts = 0...12 * 1_048_576

    /// The largest run that a checkpoint may produce by rewriting the newest run. With larger runs, a pass of the merge
    /// would have to collect fewer of them.
    func combinedRunByteCountMax(mainByteCount: Int) -> Int {
        let fittingByteCount = mainByteCount / 5 * 2 / RunTable.runsPerPassMax
        return min(max(fittingByteCount, combinedRunByteCounts.lowerBound), combinedRunByteCounts.upperBound)
    }
}
