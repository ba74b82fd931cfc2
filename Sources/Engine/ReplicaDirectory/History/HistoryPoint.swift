package import CoreTypes
internal import ZnodeTree

/// A state of the tree.
package struct HistoryPoint: Equatable, Sendable, CustomStringConvertible {
    package var slot: Slot
    package var zxid: Zxid
    /// No write of this state is later.
    package var time: WallClockTime

    package init(slot: Slot, zxid: Zxid, time: WallClockTime) {
        self.slot = slot
        self.zxid = zxid
        self.time = time
    }

    package var description: String { "\(time.utcText) (zxid 0x\(String(zxid.rawValue, radix: 16)))" }
}

extension HistoryPoint {
    /// The empty tree, with the time of the first proposal. Nil if the log lacks that.
    package static func origin(through last: Slot, read: (Slot, ByteBuilder) -> Bool) -> HistoryPoint? {
        let proposal = ByteBuilder()
        var slot = Slot.none.next
        while slot <= last, read(slot, proposal) {
            if let header = try? ProposalHeader(proposal.bytes) {
                return HistoryPoint(slot: .none, zxid: Zxid(rawValue: 0), time: header.time)
            }
            proposal.removeAll()
            slot = slot.next
        }
        return nil
    }
}
