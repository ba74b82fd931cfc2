package import CoreTypes
internal import ZnodeStore
package import ZnodeTree

/// Identifies the initial state of a restored directory. It is equal on all replicas that were restored from the same
/// file with the same options, and differs otherwise.
package struct RestoredBase: Hashable, Sendable {
    package var slot: Slot
    /// The zxid that counts as the last one assigned.
    package var zxid: Zxid
    /// The digest of all rows.
    package var digest: UInt64

    package init(slot: Slot, zxid: Zxid, digest: UInt64) {
        self.slot = slot
        self.zxid = zxid
        self.digest = digest
    }

    /// Describes a tree's current state.
    package init(of tree: inout ZnodeTree) {
        let digest = tree.digest()
        self.init(slot: tree.appliedSlot, zxid: tree.lastZxid, digest: digest.znodes &+ digest.sessions)
    }

    /// The slot, zxid and digest, as written to the file `identity` and shown to operators.
    package var text: String {
        "\(slot.rawValue) \(String(zxid.rawValue, radix: 16)) \(String(digest, radix: 16))"
    }

    /// Parses the output of `text`; nil for anything else.
    init?(_ text: String) {
        let words = text.split(separator: " ", omittingEmptySubsequences: false)
        guard words.count == 3, let slot = UInt64(words[0]), let zxid = UInt64(words[1], radix: 16),
            let digest = UInt64(words[2], radix: 16), slot > 0
        else { return nil }
        self.init(slot: Slot(rawValue: slot), zxid: Zxid(rawValue: zxid), digest: digest)
        guard self.text == text else { return nil }
    }
}
