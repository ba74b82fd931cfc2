/// Decides whether a new segment is filled with zeros before use.
///
/// The zeros save a metadata update in each sync, but double the bytes that the disk must write. They are omitted only if
/// large groups keep the disk busy, because every sync would then queue behind them. A load that leaves the disk idle keeps
/// them for the small writes that follow it.
struct ZeroFillPolicy {
    /// The log's totals at one time.
    struct Sample {
        var groupCount: UInt64 = 0
        var byteCount: UInt64 = 0
        var syncNanoseconds: UInt64 = 0
        /// The time since the log was opened.
        var nanoseconds: UInt64 = 0
    }

    private(set) var fillsSegments = true
    /// The totals at the last decision.
    private var last = Sample()

    /// Writing this much takes longer than the metadata update.
    private static let largeGroupByteCount: UInt64 = 256 * 1_024
    /// A few large writes among small ones do not change the decision.
    private static let sampleByteCountMin: UInt64 = 8 * 1_048_576
    /// The disk is idle if the syncs take less than the time divided by this.
    private static let idleDivisor: UInt64 = 8

    mutating func update(_ now: Sample) {
        let byteCount = now.byteCount - last.byteCount
        guard byteCount >= Self.sampleByteCountMin else { return }
        let areGroupsSmall = byteCount < (now.groupCount - last.groupCount) * Self.largeGroupByteCount
        let isIdle =
            now.syncNanoseconds - last.syncNanoseconds < (now.nanoseconds - last.nanoseconds) / Self.idleDivisor
        fillsSegments = areGroupsSmall || isIdle
        last = now
    }
}
