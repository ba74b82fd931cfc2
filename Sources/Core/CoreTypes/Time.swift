/// A reading of a monotonic clock, in milliseconds. The I/O layer reads the clock and passes the value in, so
/// deterministic code never reads a clock itself.
///
/// Ticks order timeouts within one process run. Only differences between ticks of one run have a meaning.
@usableFromInline
package struct Tick: OrderedValue {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Returns the tick that is `milliseconds` later.
    @inlinable
    package func adding(milliseconds: UInt64) -> Tick { Tick(rawValue: rawValue + milliseconds) }
}

/// A timestamp in milliseconds since 1970-01-01 00:00 UTC, which the leader assigns to a proposal.
///
/// The timestamps of successive slots never decrease. A znode's `ctime` and `mtime` are such timestamps.
@usableFromInline
package struct WallClockTime: OrderedValue {
    @usableFromInline package var rawValue: Int64

    @inlinable
    package init(rawValue: Int64) { self.rawValue = rawValue }

    /// The Unix epoch, which is older than any assigned timestamp.
    @inlinable
    package static var zero: WallClockTime { WallClockTime(rawValue: 0) }
}
