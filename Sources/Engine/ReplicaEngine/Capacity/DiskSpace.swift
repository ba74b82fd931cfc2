internal import DurableLog

/// How much of the disk the tree and the log may still take (article *Capacity*).
struct DiskSpace {
    /// Includes the temporary files of the running jobs.
    var freeByteCount = DiskSpace.unlimited
    /// Nil if the log is on the same volume.
    var logFreeByteCount: Int?
    var volumeByteCount = 0
    /// The history on the data directory's volume, and that on a separate one. It yields its space to writes.
    var historyByteCount = 0
    var logHistoryByteCount = 0
    var segmentByteCount = 1
    /// See `LogExtent`. Both are zero if the log is on a separate volume.
    var unpreparedLogByteCount = 0
    var overdueLogByteCount = 0
    /// See `StoreShape.copyByteCountMax`.
    var copyByteCount = 0
    var deltaByteCount = 0
    /// The log that a snapshot would release.
    var releasableByteCount = 0
    /// Nil if there is no snapshot.
    var newestSnapshotByteCount: Int?
    /// What an unfinished compaction will free, and what it has yet to copy from the runs. Nil if there is none.
    var compaction: (gainByteCount: Int, unmergedByteCount: Int)?
    /// Whether an overwrite has exceeded its room since the previous measurement.
    var hasRefusedOverwrite = false

    static let unlimited = 1 << 60

    /// Counts a running snapshot's file and the store's replaced tables as free.
    ///
    /// - Parameter availableByteCountMax: a limit of the free space and the history together. A file that a job has just removed
    ///   is already free, and would otherwise count twice until the job ends.
    mutating func add(temporaryByteCount: Int, availableByteCountMax: Int) {
        let reclaimable = max(availableByteCountMax - freeByteCount, 0)
        let temporary = min(temporaryByteCount, reclaimable)
        freeByteCount += temporary
        historyByteCount = min(historyByteCount, reclaimable - temporary)
    }

    /// The space that deletes, and the jobs that return their space, may need. The writes in the active segment
    /// enlarge the next snapshot, which does not release that segment.
    var reserveByteCount: Int {
        copyByteCount + deltaReserveByteCount + unpreparedLogByteCount + segmentByteCount
            + max(2 * segmentByteCount, stepByteCount)
    }

    /// What the deltas will add to the store and to its copy.
    var deltaReserveByteCount: Int { 2 * deltaByteCount + deltaByteCount / 8 }

    /// The space for one merge step. A partition has about 8 MiB, or a thousandth of a very large store.
    private var stepByteCount: Int { max(min(copyByteCount, 16 * 1_048_576), copyByteCount / 512) }

    /// By how much the free space is below the reserve, on the data directory's volume and on the log's.
    var dataDeficit: Int { reserveByteCount - freeByteCount }
    var logDeficit: Int { logFreeByteCount.map { 2 * segmentByteCount - $0 } ?? dataDeficit }

    /// The free space and the history beyond the reserve.
    var dataHeadroom: Int { historyByteCount - dataDeficit }
    var logHeadroom: Int { logFreeByteCount == nil ? dataHeadroom : logHistoryByteCount - logDeficit }
    var headroom: Int { min(dataHeadroom, logHeadroom) }

    var isLow: Bool { headroom < 0 }

    /// Whether the headroom will end once the tree has grown by about a third, or other programs have taken a little more.
    var isFilling: Bool {
        // A snapshot is due once it would release more than the headroom. If it lags, writes can use up the headroom first.
        let released = min(releasableByteCount, logHeadroom)
        let dataRoom = logFreeByteCount == nil ? dataHeadroom + released : dataHeadroom
        return dataRoom < max(copyByteCount, min(volumeByteCount / 10, 1 << 30))
            || logHeadroom + released < 2 * segmentByteCount
    }

    /// A snapshot exceeds the previous one by about the log between them.
    private var nextSnapshotByteCount: Int {
        min(copyByteCount, newestSnapshotByteCount.map { $0 + 2 * (releasableByteCount + segmentByteCount) } ?? .max)
    }

    /// The space for writes of a class; negative if there is none.
    func room(for writeClass: WriteClass) -> Int {
        let available = freeByteCount + historyByteCount - 2 * deltaByteCount
        let logAvailable = logFreeByteCount.map { $0 + logHistoryByteCount } ?? Self.unlimited
        // Only a delete may take the room of the jobs that free the log. A write can make the log take a whole segment of the
        // same volume, of which the margins below cover a quarter.
        let rollover = logFreeByteCount == nil ? segmentByteCount / 4 * 3 : 0
        func beside(_ byteCount: Int) -> Int {
            min(available - overdueLogByteCount - byteCount - rollover, logAvailable)
        }
        return switch writeClass {
        case .growth: isLow ? -1 : headroom + segmentByteCount / 4
        case .overwrite: beside(nextSnapshotByteCount) - segmentByteCount / 2
        case .small: beside(wayOutByteCount) - segmentByteCount / 4
        }
    }

    /// The space that the next snapshot needs, or else that for finishing the compaction first. A compaction borrows the
    /// snapshot's room, which must not stop locks.
    private var wayOutByteCount: Int {
        guard let compaction else { return nextSnapshotByteCount }
        let toFinish = compaction.unmergedByteCount + byteCount(for: .compaction)
        return min(nextSnapshotByteCount, max(toFinish, nextSnapshotByteCount - compaction.gainByteCount))
    }

    var refusesOverwrites: Bool { hasRefusedOverwrite || room(for: .overwrite) < 0 }

    /// Whether a snapshot would free more than the headroom, in the log or by replacing a larger snapshot.
    var needsSnapshot: Bool {
        releasableByteCount > max(logHeadroom, 0)
            || dataHeadroom < 0 && (newestSnapshotByteCount ?? 0) - copyByteCount >= segmentByteCount
    }

    /// The free space for a failing job, if history can supply it and the jobs would give a class of writes the room that it
    /// lacks. Otherwise 0, because giving up history would not help.
    ///
    /// - Parameter obsoleteByteCount: what a compaction would free.
    func reliefByteCount(for job: Job, obsoleteByteCount: Int) -> Int {
        let ofSnapshot =
            (logFreeByteCount == nil ? releasableByteCount : 0) + max((newestSnapshotByteCount ?? 0) - copyByteCount, 0)
        let gain = max(obsoleteByteCount, 0) + ofSnapshot + deltaByteCount
        // That sum includes the compaction's gain.
        var present = self
        present.compaction = nil
        let helps = [headroom, room(for: .overwrite), present.room(for: .small)].contains { -gain <= $0 && $0 < gain }
        return helps && freeByteCount + historyByteCount >= byteCount(for: job) ? byteCount(for: job) : 0
    }

    /// Whether a snapshot that has run out of space is worth an early retry. Other jobs may have held the space only briefly.
    var mayFitSnapshot: Bool {
        historyByteCount > 0 || needsSnapshot || freeByteCount > newestSnapshotByteCount ?? copyByteCount
    }

    /// The free space that another segment needs, so that it leaves a running snapshot or compaction its space.
    func byteCountForSegment(beside job: Job?) -> Int {
        guard let job, logFreeByteCount == nil else { return segmentByteCount }
        return segmentByteCount + byteCount(for: job)
    }

    /// The free space that a job needs. A merge or a compaction gets that of two steps.
    private func byteCount(for job: Job) -> Int {
        job == .snapshot ? nextSnapshotByteCount : job == .checkpoint ? deltaByteCount : 2 * stepByteCount
    }

    /// - Parameter job: the running snapshot, or else the running compaction.
    func logBudget(beside job: Job?) -> LogBudget {
        LogBudget(
            optionalSegmentCount: min(max(-logDeficit, 0) / segmentByteCount, LogBudget.unlimited.optionalSegmentCount),
            mayGrow: job == nil || logFreeByteCount != nil || freeByteCount >= byteCountForSegment(beside: job),
            keepsUnarchived: logHeadroom >= segmentByteCount)
    }
}
