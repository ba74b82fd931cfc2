internal import CoreTypes

/// Tells a tear that a member has recovered from its peers from a loss. The caller must not hold the lock.
extension LogShared {
    /// Whether a crash may have lost the groups from `first` to the one before `header`, and the log has their slots again.
    func hasReplaced(gapFrom first: UInt64, before header: GroupHeader) throws(LogError) -> Bool {
        guard header.overlaps(groupsFrom: first), options.policy == .cluster else { return false }
        return header.previous.isEmpty ? true : try hasCopies(of: header.previous)
    }

    /// Whether a member's log has an intact record of each of these slots, or a base after it.
    func hasCopies(of slots: GroupSummary) throws(LogError) -> Bool {
        guard options.policy == .cluster, !slots.isEmpty else { return false }
        let reader = LogReader(self)
        let scratch = ByteBuilder()
        var slot = max(slots.lowestSlot, locked { base?.slot ?? .none }.next)
        while slot <= slots.highestSlot {
            scratch.removeAll()
            guard try reader.read(slot, into: scratch)?.state == .whole else { return false }
            slot = slot.next
        }
        return true
    }
}
