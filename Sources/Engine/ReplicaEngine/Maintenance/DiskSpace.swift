internal import DurableLog

/// How much of the disk the tree and the log may still take (article *Maintenance*).
struct DiskSpace {
    /// Includes the temporary files of the running jobs.
    var freeByteCount = DiskSpace.unlimited
    /// Nil if the log is on the same volume.
    var logFreeByteCount: Int?
    var segmentByteCount = 1
    /// See `StoreShape.copyByteCountMax`.
    var copyByteCount = 0
    var deltaByteCount = 0
    /// The log that a snapshot would release.
    var releasableByteCount = 0
    /// The sizes of the snapshots, newest first.
    var snapshotByteCounts: [Int] = []

    static let unlimited = 1 << 60

    /// The space that deletes, and the jobs that return their space, may need. The deltas will enlarge both the store and its
    /// copy.
    var reserveByteCount: Int { copyByteCount + 2 * deltaByteCount + 2 * segmentByteCount }

    /// The free space beyond the reserve, on the data directory's volume.
    var dataHeadroom: Int { freeByteCount - reserveByteCount }
    var logHeadroom: Int { logFreeByteCount.map { $0 - 2 * segmentByteCount } ?? dataHeadroom }
    var headroom: Int { min(dataHeadroom, logHeadroom) }

    var isLow: Bool { headroom < 0 }

    /// Whether the next snapshot must replace all older ones, because it would otherwise use up the reserve.
    var dropsOldSnapshots: Bool {
        snapshotByteCounts.reduce(0, +) >= segmentByteCount && dataHeadroom < snapshotByteCounts.first ?? 0
    }

    /// Whether a snapshot would free more than the headroom, in the log or by replacing larger snapshots.
    var needsSnapshot: Bool {
        releasableByteCount > max(logHeadroom, 0)
            || dataHeadroom < 0 && snapshotByteCounts.reduce(0, +) - copyByteCount >= segmentByteCount
    }

    /// - Parameter isCopying: whether a snapshot or a compaction is running. The log must leave it its space.
    func logBudget(isCopying: Bool) -> LogBudget {
        LogBudget(
            optionalSegmentCount: min(max(logHeadroom, 0) / segmentByteCount, LogBudget.unlimited.optionalSegmentCount),
            mayGrow: !isCopying || logFreeByteCount != nil || freeByteCount - copyByteCount >= segmentByteCount)
    }
}
