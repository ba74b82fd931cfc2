internal import DurableLog

/// How much of the disk the tree and the log may still take (article *Maintenance*).
struct DiskSpace {
    /// Includes the temporary files of the running jobs.
    var freeByteCount = DiskSpace.unlimited
    var logFreeByteCount = DiskSpace.unlimited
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
    /// The same on the fuller volume, if the log has its own.
    var headroom: Int { min(dataHeadroom, logFreeByteCount - 2 * segmentByteCount) }

    var isLow: Bool { headroom < 0 }

    /// Whether a snapshot and a compaction fit together.
    var fitsTwoCopies: Bool { dataHeadroom >= copyByteCount }

    /// Whether the next snapshot must replace all older ones, because it would otherwise use up the reserve.
    var dropsOldSnapshots: Bool {
        snapshotByteCounts.reduce(0, +) >= segmentByteCount && dataHeadroom < snapshotByteCounts.first ?? 0
    }

    /// The space that a snapshot would free.
    var snapshotGain: Int {
        releasableByteCount + (dataHeadroom < 0 ? max(snapshotByteCounts.reduce(0, +) - copyByteCount, 0) : 0)
    }

    /// - Parameter isCopying: whether a snapshot or a compaction is running. The log must leave it its space.
    func logBudget(isCopying: Bool) -> LogBudget {
        LogBudget(
            optionalSegmentCount: min(max(headroom, 0) / segmentByteCount, LogBudget.unlimited.optionalSegmentCount),
            mayGrow: !isCopying || freeByteCount - copyByteCount >= segmentByteCount)
    }
}
