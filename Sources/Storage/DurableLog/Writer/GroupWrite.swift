internal import CoreTypes

/// A group in flight: its bytes and its position are final, and it is not yet acknowledged. `LogWriter.writeLock` guards it.
struct GroupWrite {
    enum State {
        /// It must be written, or written again.
        case due
        case running
        /// It is running, but another write has failed meanwhile.
        case spoiled
        /// It waits for an earlier group.
        case synced
    }

    let buffer: GroupBuffer
    let header: GroupHeader
    /// The hash of the header.
    let chain: UInt64
    let segment: PreparedSegment
    /// Whether no other group may be in flight beside it.
    let isExclusive: Bool
    var state = State.due
    /// When its last attempt began, in nanoseconds of the monotonic clock.
    var start: UInt64 = 0
    /// For the first group of a segment, the file from which the segment will be read.
    var reading: SegmentFile?

    var isRunning: Bool { state == .running || state == .spoiled }

    /// The free space of the segment after this group.
    var byteCountLeft: UInt64 {
        Layout.groupsEnd(segmentByteCount: segment.header.segmentByteCount) - header.offset - UInt64(header.byteCount)
    }

    func durablePosition(of identity: LogIdentity) -> DurablePosition {
        DurablePosition(
            identity: identity, segment: segment.header.ordinal, group: header.ordinal, chain: chain,
            promised: header.promised, chosenThrough: header.chosenThrough, highestSlot: header.highestSlot,
            baseSlot: header.baseSlot)
    }
}
