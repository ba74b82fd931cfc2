package import CoreTypes
package import ZooKeeperWire

extension SessionPassword {
    /// ZooKeeper does not store a session's password, but derives it from the session ID with `java.util.Random`.
    package init(derivedFrom id: SessionID) {
        let (multiplier, mask) = (0x5_DEEC_E66D as UInt64, (1 as UInt64) << 48 - 1)
        var seed = (id.rawValue ^ 0xB341_5C00 ^ multiplier) & mask
        let words = (0..<4).map { _ in
            seed = (seed &* multiplier &+ 0xB) & mask
            // `Random.nextBytes` emits the low byte first.
            return UInt64(UInt32(truncatingIfNeeded: seed >> 16).byteSwapped)
        }
        self.init(high: words[0] << 32 | words[1], low: words[2] << 32 | words[3])
    }
}
