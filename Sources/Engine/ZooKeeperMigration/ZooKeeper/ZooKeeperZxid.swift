package import CoreTypes

/// ZooKeeper's zxids: the leader's epoch in the high 32 bits, and a counter that starts at 1 in the low 32 bits.
///
/// A new leader reports counter 0 of its epoch to clients, although no transaction has that zxid. So clients of an ensemble
/// may have seen a zxid that is in no log, and they refuse a server that is behind it.
extension Zxid {
    /// The number of epochs that an import skips. It is assumed to exceed the number of elections that an ensemble
    /// holds between its last write and its shutdown.
    private static let skippedEpochCount: UInt64 = 1_000

    /// The zxid that precedes the first transaction of an epoch.
    init(epoch: UInt64) { self.init(rawValue: epoch << 32) }

    package var text: String { "0x" + String(rawValue, radix: 16) }
    var epoch: UInt64 { rawValue >> 32 }
    var counter: UInt64 { rawValue & 0xFFFF_FFFF }

    /// Given that `self` is the zxid of an ensemble's last write, returns a zxid above any that the ensemble's clients
    /// can have seen. It skips `skippedEpochCount` epochs.
    ///
    /// - Parameter acceptedEpoch: the newest epoch that a server knows of. It matters only if it is beyond the skipped
    ///   epochs, so that servers with the same last write give the same result, whichever was stopped first.
    func beyondElections(acceptedEpoch: UInt64) -> Zxid {
        Zxid(rawValue: Swift.max(epoch + Self.skippedEpochCount, acceptedEpoch + 1) << 32)
    }

    /// Whether this zxid can follow `last` in a ZooKeeper log without a visible gap: it is at most the next zxid, or it
    /// is the first of a later epoch. Transactions missing from the end of an epoch cannot be detected this way.
    func continues(after last: Zxid) -> Bool { self <= last.next || epoch > last.epoch && counter == 1 }
}
