package import CoreTypes

/// ZooKeeper's zxids: the leader's epoch in the high 32 bits, and a counter that starts at 1 in the low 32 bits.
///
/// A new leader reports counter 0 of its epoch to clients, although no transaction has that zxid. So clients of an ensemble
/// may have seen a zxid that is in no log, and they refuse a server that is behind it.
extension Zxid {
    /// More elections than an ensemble holds between its last write and its shutdown.
    private static let skippedEpochCount: UInt64 = 1_000

    var epoch: UInt64 { rawValue >> 32 }
    var counter: UInt64 { rawValue & 0xFFFF_FFFF }

    /// A zxid above any that clients can have seen from an ensemble whose last write has this one.
    ///
    /// - Parameter acceptedEpoch: the newest epoch that a server knows of. It only counts if it exceeds the margin, so that
    ///   servers with the same last write give the same result, whichever was stopped first.
    package func beyondElections(acceptedEpoch: UInt64 = 0) -> Zxid {
        Zxid(rawValue: Swift.max(epoch + Self.skippedEpochCount, acceptedEpoch + 1) << 32)
    }

    /// Whether a log that continues with this zxid after `last` has no gap that zxids can reveal.
    func continues(after last: Zxid) -> Bool { self <= last.next || epoch > last.epoch && counter == 1 }
}
