/// Bounds the writes that a server has in flight by the time that they take, so that no other write waits for more than a few
/// commits. Times are in nanoseconds.
///
/// The budget is what was applied in the last period, which is half a second or three syncs. It therefore grows while writes take
/// less than a period, and shrinks while they take more. Beyond it, the heaviest writers wait longest, and light ones do not wait.
struct WriteBudget {
    private let byteCountMin: Int
    private let adapts: Bool
    private var byteCountMax: Int
    private var queuedByteCount = 0
    /// The start of the current period, and the total size of the commands that were applied before it.
    private var period = (start: Int64(0), appliedByteCount: 0)
    /// The rank of the last connection whose wait has ended.
    var admittedRank = 0
    /// Light writers alone can spend the budget, so each period without a heavy write entitles one to exceed it.
    private var heavyWrite = (isSeen: false, isOwed: false)

    /// On a slow disk, a checkpoint takes many syncs. Heavy writers then stop before the deltas are full, which would stop all writers.
    private var awaitsCheckpoint = false

    private static let periodMin: Int64 = 500_000_000
    /// A commit takes up to two syncs, and the budget can grow only if the period is longer.
    private static let syncsPerPeriod: Int64 = 3

    init(byteCountMin: Int, adapts: Bool) {
        self.byteCountMin = byteCountMin
        self.adapts = adapts
        byteCountMax = byteCountMin
    }

    var isSpent: Bool { (queuedByteCount >= byteCountMax || awaitsCheckpoint) && !heavyWrite.isOwed }

    /// - Parameter earlierByteCount: the size of the writes that the connection has in flight.
    mutating func add(byteCount: Int, after earlierByteCount: Int = 0) {
        queuedByteCount += byteCount
        if isHeavy(earlierByteCount + byteCount) { heavyWrite = (isSeen: true, isOwed: false) }
    }

    /// Called after results were delivered.
    mutating func note(queuedByteCount: Int) { self.queuedByteCount = queuedByteCount }

    /// Called at each tick, and whenever the budget is spent.
    ///
    /// - Parameter segmentByteCount: that of the log. A sync carries at most one segment, and those of a new log are small.
    mutating func review(
        appliedByteCount: Int, syncNanoseconds: UInt64, segmentByteCount: Int = .max, isDeltaNearlyFull: Bool = false,
        at now: Int64
    ) {
        guard adapts else { return }
        let applied = appliedByteCount - period.appliedByteCount
        let elapsed = now - period.start
        let length = max(Self.periodMin, Self.syncsPerPeriod * Int64(syncNanoseconds))
        awaitsCheckpoint = isDeltaNearlyFull && length > Self.periodMin
        // Each segment costs several syncs, so on a slow disk a larger budget would only build a queue at the next one.
        defer { if length > Self.periodMin { byteCountMax = min(byteCountMax, byteCountMin) } }
        guard elapsed >= length else { return byteCountMax = max(byteCountMax, applied) }
        byteCountMax = max(
            min(byteCountMin, segmentByteCount / 8), Int(Double(applied) * Double(length) / Double(elapsed)))
        period = (now, appliedByteCount)
        heavyWrite = (isSeen: false, isOwed: !heavyWrite.isSeen && applied > 0)
    }

    /// The position of a connection among those that wait, as in fair queuing; nil if it is too light to wait.
    ///
    /// - Parameter byteCount: the size of its next write, and of those that it has in flight.
    func rank(ofByteCount byteCount: Int) -> Int? { isHeavy(byteCount) ? admittedRank + byteCount : nil }

    private func isHeavy(_ byteCount: Int) -> Bool { byteCount > byteCountMin / 1_024 }
}
