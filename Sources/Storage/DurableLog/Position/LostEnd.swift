internal import CoreTypes

/// The synced groups that a cluster member's log has lost from its end.
///
/// The durable position has the facts that the header after any other gap has. So the log continues in a new segment, with a
/// header that states them, and with a group number that leaves the gap in place. Every later recovery then finds the same loss,
/// whatever has become of the position.
struct LostEnd {
    /// Stands for the header of the first group after the gap.
    let next: GroupHeader
    /// The ordinal of the last segment that held a lost group.
    let lastSegment: UInt64

    /// - Parameters:
    ///   - log: the state after the group `last`, with which the log ends.
    init(after log: RecoveredLog, last: GroupHeader, through recorded: DurablePosition) {
        let promised = max(log.promised, recorded.promised)
        let highestSlot = max(log.highestSlot, recorded.highestSlot)
        let lost = GroupSummary(lostAfter: log.chosenThrough, through: highestSlot, promised: promised)
        // The log may end at the recorded number, with other contents. The gap must not be empty then.
        let ordinal = recorded.group + 2
        next = GroupHeader(
            generation: last.generation, ordinal: ordinal, offset: Layout.firstGroupOffset, payloadByteCount: 0,
            recordCount: 0, chain: 0, durableThrough: ordinal - 1, promised: promised,
            chosenThrough: recorded.chosenThrough, highestSlot: highestSlot,
            baseSlot: max(log.baseSlot, recorded.baseSlot), summary: GroupSummary(), previous: lost, flags: .first)
        lastSegment = recorded.segment
    }

    var writerPosition: WriterPosition {
        WriterPosition(
            groupOrdinal: next.ordinal, previous: next.previous, highestSlot: next.highestSlot, baseSlot: next.baseSlot)
    }
}
