/// Settings that throttle the writing of a snapshot in favor of other work. A low-priority thread writes the snapshot
/// in small portions.
package struct SnapshotPace: Sendable {
    /// The uncompressed size at which a block is closed. Between 64 and 256 KiB, the compression ratio and speed vary
    /// by less than 3%.
    package var blockByteCount = 128 * 1024
    /// The number of bytes between syncs. Keeps the disk queue short, so that WAL syncs do not wait behind the
    /// snapshot.
    package var syncByteCount = 1024 * 1024
    /// Called with the bytes written after each block. May block to limit the rate. Returning false cancels the
    /// snapshot.
    package var afterBlock: (@Sendable (_ byteCount: Int) -> Bool)?
    /// If set, the file is read back before it gets its name, so that it never replaces an intact one. Returning false
    /// cancels the snapshot.
    package var afterVerifiedBlock: (@Sendable () -> Bool)?

    package init() {}
}

/// A rate limiter without a clock. The caller reports the bytes processed and the time, and gets the delay to apply.
package struct RateLimit: Sendable {
    package var byteCountPerSecond: UInt64
    private var startNanoseconds: UInt64
    private var byteCount: UInt64 = 0

    /// A limit that starts to count now.
    package init(byteCountPerSecond: UInt64, nowNanoseconds: UInt64) {
        self.byteCountPerSecond = max(byteCountPerSecond, 1)
        startNanoseconds = nowNanoseconds
    }

    /// Counts `count` more bytes, and returns the nanoseconds to wait; 0 if the work is below the rate.
    ///
    /// After an idle or slow period, the caller may catch up without waiting, but by at most one second's worth of
    /// bytes.
    package mutating func pause(after count: Int, nowNanoseconds: UInt64) -> UInt64 {
        if nowNanoseconds > 1_000_000_000, due < nowNanoseconds - 1_000_000_000 {
            startNanoseconds = nowNanoseconds - 1_000_000_000
            byteCount = 0
        }
        byteCount &+= UInt64(max(count, 0))
        return due > nowNanoseconds ? due - nowNanoseconds : 0
    }

    /// The time at which the counted bytes would finish at the target rate.
    private var due: UInt64 { startNanoseconds &+ byteCount &* 1_000 / byteCountPerSecond &* 1_000_000 }
}
