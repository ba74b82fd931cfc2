internal import DurableLog
internal import ZnodeTree

/// The schedule and rate of the scrub, which reads all files to detect corruption.
package struct ScrubOptions: Sendable {
    /// The time between two scrubs.
    package var intervalMilliseconds: UInt64 = 24 * 3_600_000
    /// The delay of the first scrub after an unclean shutdown.
    package var delayMilliseconds: UInt64 = 30_000
    /// The read rate. The default is a tenth of a slow disk's throughput.
    package var bytesPerSecond = 16 * 1_048_576

    package init() {}

    /// The milliseconds from a start to the first scrub. Members that start together scrub at different times: spread over
    /// the interval, or after a crash about one after the other.
    ///
    /// - Parameter byteCount: the size of the store. The log and the snapshots are assumed to be as large.
    func firstDelay(wasClean: Bool, member index: Int, of count: Int, byteCount: Int) -> UInt64 {
        if wasClean { return intervalMilliseconds / UInt64(count) * UInt64(count - index) }
        return delayMilliseconds + UInt64(index * 2 * byteCount / bytesPerSecond) * 1_000
    }
}
