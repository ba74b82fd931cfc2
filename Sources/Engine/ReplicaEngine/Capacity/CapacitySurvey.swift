internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// The measurements from which a `CapacityPlan` follows.
struct CapacitySurvey {
    var space = DiskSpace(segmentByteCount: LogOptions.fullSegmentByteCount)
    /// The size of the log's volume; nil if it is unknown.
    var logVolumeByteCount: Int?
    var store = StoreShape()
    /// The size of the store when the last snapshot began, or at startup.
    var formerStoreByteCount = 0
    var largestSnapshotByteCount = 0
    /// See `DiskPressure.factor`.
    var pressure = 1.0
    /// Whether the clients' buffers need the memory that larger deltas would take.
    var doClientsNeedMemory = false
}

/// Measures how far the disk limits the writes, from the share of the time that checkpoints and merges wait for it.
struct DiskPressure {
    /// 1 unless the disk is the bottleneck.
    private(set) var factor = 1.0
    /// The start of the current period, and the store's waits before it.
    private var period: (start: Tick, diskNanoseconds: UInt64)

    /// A start after a crash reads the runs and the log of the deltas, so a larger factor would make it slower than ZooKeeper's.
    static let factorMax = 8.0
    /// A period spans a checkpoint and the pause before it, within these limits.
    private static let periodMilliseconds: ClosedRange<UInt64> = 1_000...60_000
    /// Larger deltas lower the share, so the factor stays between these two.
    private static let steadyShares = 0.125...0.5

    init(now: Tick, diskNanoseconds: UInt64 = 0) { period = (now, diskNanoseconds) }

    /// - Parameters:
    ///   - diskNanoseconds: see `StoreShape`.
    ///   - endsCheckpoint: whether a checkpoint has just ended.
    mutating func note(diskNanoseconds: UInt64, endsCheckpoint: Bool, now: Tick) {
        let elapsed = now.rawValue - min(period.start, now).rawValue
        guard elapsed >= (endsCheckpoint ? Self.periodMilliseconds.lowerBound : Self.periodMilliseconds.upperBound)
        else {
            return
        }
        let share = Double(diskNanoseconds - min(period.diskNanoseconds, diskNanoseconds)) / Double(elapsed * 1_000_000)
        let change = share > Self.steadyShares.upperBound ? 4 : min(share / Self.steadyShares.lowerBound, 1)
        factor = min(max(factor * change, 1), Self.factorMax)
        period = (now, diskNanoseconds)
    }
}
