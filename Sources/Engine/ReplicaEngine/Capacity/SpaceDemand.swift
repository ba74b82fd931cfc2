internal import CoreTypes

/// Decides how much space history must yield on one volume. A lack of free space alone takes none, because another program
/// may have filled the volume for a moment.
struct SpaceDemand {
    /// What the replica has done since the last measurement.
    struct Activity {
        var writtenByteCount = 0
        var hasRefused = false
        /// Whether a background job has failed for lack of space, and whether it has yet to succeed.
        var hasJobFailed = false
        var isJobFailing = false
        /// The space for which writes are waiting.
        var awaitedByteCount = 0
        /// The space that the failing job needs, if it would make room for refused writes; otherwise 0.
        var reliefByteCount = 0
    }

    private var isShort = false
    /// When the first write of the current shortage arrived.
    private var firstWrite: Tick?
    /// The log that was written during the shortage, and has not taken any history yet.
    private var unpaidByteCount = 0
    /// When the first write of the current shortage was refused.
    private var firstRefusal: Tick?
    private var notBefore = Tick(rawValue: 0)

    /// A write takes space in the log, a run, a merged table and a snapshot.
    private static let amplification = 4
    /// This much fits in the preallocated log and in memory.
    private static let toleratedByteCount = 1_048_576
    /// How long jobs that delay no write wait for the shortage to end.
    private static let patienceMilliseconds: UInt64 = 30_000
    /// How long refused writes wait for it to end.
    private static let refusalMilliseconds: UInt64 = 3_000
    /// Removed files take a while to show as free space.
    static let settlingMilliseconds: UInt64 = 1_000

    /// Whether clients have tried to write during the current shortage.
    var hasWriters: Bool { firstWrite != nil }

    var hasRefused: Bool { firstRefusal != nil }

    /// Takes a measurement, and returns the bytes to free.
    ///
    /// - Parameter deficit: by how much the free space is below the reserve. A quota does not show in it.
    mutating func note(_ activity: Activity, free: Int, deficit: Int, now: Tick) -> Int {
        let wasShort = exchange(&isShort, with: deficit > 0 || activity.isJobFailing || activity.awaitedByteCount > 0)
        if wasShort, isShort {
            unpaidByteCount += activity.writtenByteCount
            if activity.hasRefused { firstRefusal = firstRefusal ?? now }
            if activity.writtenByteCount > 0 || activity.hasRefused || activity.awaitedByteCount > 0 {
                firstWrite = firstWrite ?? now
            }
        } else {
            firstWrite = nil
            unpaidByteCount = 0
            firstRefusal = nil
        }
        guard now >= notBefore else { return 0 }
        var demand = activity.awaitedByteCount > 0 ? max(activity.awaitedByteCount - free, 1) : 0
        // Refused writes add no debt, so the failing job needs its own demand.
        if activity.reliefByteCount > 0, let firstRefusal,
            now >= firstRefusal.adding(milliseconds: Self.refusalMilliseconds)
        {
            demand = max(demand, activity.reliefByteCount - free, activity.hasJobFailed ? 1 : 0)
        }
        if unpaidByteCount >= max(Self.toleratedByteCount, min(free, deficit) / Self.amplification) {
            demand = max(demand, min(Self.amplification * unpaidByteCount, deficit))
            unpaidByteCount = 0
        }
        if activity.hasJobFailed, let firstWrite, now >= firstWrite.adding(milliseconds: Self.patienceMilliseconds) {
            demand = max(demand, 1)
        }
        return demand
    }

    /// Called when history has yielded space.
    mutating func paid(now: Tick) { notBefore = now.adding(milliseconds: Self.settlingMilliseconds) }
}
