/// Decides whether a new segment is filled with zeros before use.
///
/// The zeros save a metadata update in each sync, but double the bytes that the disk must write. That pays only while
/// groups are small. Under a load of large groups, every sync would queue behind the zeros.
struct ZeroFillPolicy {
    private(set) var fillsSegments = true
    /// The log's counters at the last decision.
    private var last = (groupCount: UInt64(0), byteCount: UInt64(0))

    /// Writing this much takes longer than the metadata update.
    private static let largeGroupByteCount: UInt64 = 256 * 1_024
    /// A few large writes among small ones do not change the decision.
    private static let sampleByteCountMin: UInt64 = 8 * 1_048_576

    mutating func update(groupCount: UInt64, writtenByteCount: UInt64) {
        let byteCount = writtenByteCount - last.byteCount
        guard byteCount >= Self.sampleByteCountMin else { return }
        fillsSegments = byteCount < (groupCount - last.groupCount) * Self.largeGroupByteCount
        last = (groupCount, writtenByteCount)
    }
}
