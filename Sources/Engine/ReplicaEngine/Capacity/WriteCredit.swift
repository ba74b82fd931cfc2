internal import CoreTypes

/// Bounds the writes that a replica has in flight by the time that they take, so that no other write waits for more than a few
/// commits. Both gateways hold writes back while it is spent.
///
/// The credit is what was applied in the last period, which is half a second or three syncs. It therefore grows while writes take
/// less than a period, and shrinks while they take more.
struct WriteCredit {
    struct Conditions {
        /// That of the log. A sync carries at most one segment, and those of a new log are small.
        var segmentByteCount = Int.max
        /// See `MaintenanceScheduler.deltaRoomByteCount`.
        var deltaRoomByteCount = Int.max
    }

    private let byteCounts: ClosedRange<Int>
    /// The writes that may be in flight.
    private(set) var byteCount: Int
    /// What was applied in the last period, or in the current one if that is more.
    private var recentByteCount: Int
    /// The start of the current period, and the total size of the commands that were applied before it.
    private var period: (start: Tick, appliedByteCount: Int)
    /// Light writers alone can spend the credit, so each period without a heavy write entitles one to exceed it.
    private var heavyWrite = (isSeen: false, isOwed: false)

    private static let periodMillisecondsMin: UInt64 = 500
    /// A commit takes up to two syncs, and the credit can grow only if the period is longer.
    private static let syncsPerPeriod: UInt64 = 3

    init(byteCounts: ClosedRange<Int>, now: Tick) {
        self.byteCounts = byteCounts
        byteCount = byteCounts.lowerBound
        recentByteCount = byteCounts.lowerBound
        period = (now, 0)
    }

    func isSpent(byteCountInFlight: Int) -> Bool { byteCountInFlight >= byteCount && !heavyWrite.isOwed }

    /// The credit of writers that wait in one queue, whatever their size.
    var queuedByteCount: Int { heavyWrite.isOwed ? byteCounts.upperBound : byteCount }

    /// Whether a client with this many bytes of writes waits while the credit is spent.
    func isHeavy(_ writeByteCount: Int) -> Bool { writeByteCount > byteCounts.lowerBound / 1_024 }

    mutating func noteHeavyWrite() { heavyWrite = (isSeen: true, isOwed: false) }

    /// Called at each tick, and after commands were applied.
    ///
    /// - Parameter syncNanoseconds: the time of a small sync, which takes a lock to read.
    mutating func review(
        appliedByteCount: Int, _ conditions: Conditions, syncNanoseconds: @autoclosure () -> UInt64, now: Tick
    ) {
        let applied = appliedByteCount - period.appliedByteCount
        let elapsed = now.rawValue - min(period.start, now).rawValue
        let length =
            elapsed < Self.periodMillisecondsMin
            ? .max : max(Self.periodMillisecondsMin, Self.syncsPerPeriod * syncNanoseconds() / 1_000_000)
        if elapsed < length {
            recentByteCount = max(recentByteCount, applied)
        } else {
            recentByteCount = max(
                min(byteCounts.lowerBound, conditions.segmentByteCount / 8),
                Int(Double(applied) * Double(length) / Double(elapsed)))
            period = (now, appliedByteCount)
            heavyWrite = (isSeen: false, isOwed: !heavyWrite.isSeen && applied > 0)
        }
        // Full deltas would stop the light writers too. The other replicas have writes in flight as well.
        let ofDeltas = max(conditions.deltaRoomByteCount / 3, byteCounts.lowerBound / 64)
        byteCount = min(recentByteCount, ofDeltas, byteCounts.upperBound)
    }
}
