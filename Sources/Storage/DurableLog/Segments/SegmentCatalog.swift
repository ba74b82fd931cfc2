internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// All files of the log. Guarded by the lock of the log's shared state.
struct SegmentCatalog {
    /// The segments of the log, ascending; the last one is written to.
    var live: [LiveSegment] = []
    /// How many of the oldest live segments are kept only for point-in-time recovery.
    private(set) var historyCount = 0
    /// Segments that are ready for the writer, in ascending order.
    var prepared: [PreparedSegment] = []
    /// Segments that have left the log and wait for the preparer to retire them, oldest first.
    var retiring: [LiveSegment] = []
    /// Files that can be prepared again.
    var spares: [SpareSegment] = []
    /// The segment whose files the packer is changing. The preparer does not retire it meanwhile.
    var packing: LiveSegment?
    /// The newest segment that may be packed.
    private var packableOrdinal: UInt64 = 0
    /// Segments up to this ordinal have been packed or skipped.
    var packedOrdinal: UInt64 = 0

    /// The ordinal of the prepared segment that the writer took last. It may not be in `live` yet.
    private var takenOrdinal: UInt64 = 0

    /// The ordinal of the next segment to prepare. It exceeds that of every existing segment, including one that the
    /// writer has taken from `prepared` but not yet added to `live`. Reusing an ordinal would replace the active
    /// segment with an empty file.
    var nextOrdinal: UInt64 {
        max(prepared.last?.header.ordinal ?? 0, live.last?.ordinal ?? 0, takenOrdinal) + 1
    }

    /// Removes and returns the oldest prepared segment, for the writer.
    mutating func takePrepared() -> PreparedSegment {
        let segment = prepared.removeFirst()
        takenOrdinal = segment.header.ordinal
        return segment
    }

    /// The segments that recovery or a lagging peer may need. Those before them are only history.
    var needed: ArraySlice<LiveSegment> { live.dropFirst(historyCount) }

    /// Turns the oldest segments that have no slot above `slot` into history, as long as the newer full segments still hold
    /// `tailByteCount` bytes. The active segment is always needed.
    mutating func release(through slot: Slot, tailByteCount: Int) {
        var kept = needed.dropFirst().dropLast().reduce(0) { $0 + $1.byteCount }
        while needed.count > 1, live[historyCount + 1].highestSlotBefore <= slot, kept >= tailByteCount {
            historyCount += 1
            kept -= live[historyCount].byteCount
        }
    }

    /// Retires the oldest segments of history that have no slot above `slot`.
    mutating func retire(through slot: Slot) {
        invariant(historyCount == 0 || historyCount < live.count, "the active segment must not be history")
        while historyCount > 0, live[1].highestSlotBefore <= slot {
            retiring.append(live.removeFirst())
            historyCount -= 1
        }
    }

    /// Lets the packer work on the present history. Returns whether it has any of it left to examine.
    mutating func allowPacking() -> Bool {
        guard historyCount > 0 else { return false }
        packableOrdinal = live[historyCount - 1].ordinal
        return packedOrdinal < packableOrdinal
    }

    /// Returns the oldest segment that is due for packing, and skips the history before it.
    ///
    /// A group has less than a block of padding, so a segment can be mostly padding only if its groups average less than two
    /// blocks. Counting them takes no reads.
    mutating func nextToPack() -> LiveSegment? {
        let next = zip(live, live.dropFirst()).first { segment, next in
            guard segment.ordinal > packedOrdinal, segment.ordinal <= packableOrdinal, segment.packedByteCount == nil,
                let count = segment.groupCount(before: next)
            else { return false }
            return 2 * count * Layout.blockByteCount > segment.byteCount
        }?.0
        packedOrdinal = next.map { $0.ordinal - 1 } ?? packableOrdinal
        return next
    }

    /// The space that the live segments take.
    var storedByteCount: Int { live.reduce(0) { $0 + $1.storedByteCount } }

    /// Returns the oldest full segment above an ordinal. A segment is full once its successor has a durable first
    /// group.
    func firstFull(after ordinal: UInt64) -> LiveSegment? {
        retiring.first { $0.ordinal > ordinal } ?? live.dropLast().first { $0.ordinal > ordinal }
    }

    /// Whether the log takes the space of `count` segments of this size, or one would hold too few groups to be worth its
    /// preparation.
    func hasOutgrown(segmentByteCount byteCount: Int, count: Int) -> Bool {
        if storedByteCount >= count * byteCount { return true }
        guard let full = live.dropLast().last, let groupCount = live.last.flatMap(full.groupCount) else { return false }
        return groupCount * byteCount < 100 * full.byteCount
    }

    /// Drops the indexes and descriptors of segments that a checkpoint covers, because those segments are rarely read.
    mutating func dropIndexes(through slot: Slot) {
        for place in live.indices.dropLast() where live[place + 1].highestSlotBefore <= slot {
            if place < live.count - SegmentFile.openCountMax { (live[place].file as? SegmentFile)?.close() }
            if live[place].indexReprieveCount > 0 {
                live[place].indexReprieveCount -= 1
            } else {
                live[place].index = nil
            }
        }
    }
}

/// A segment that belongs to the log.
///
/// `LogShared.lock` guards its mutable state.
final class LiveSegment: @unchecked Sendable {
    // Guarded by `LogShared.lock`.

    let header: SegmentHeader
    var path: FilePath { file.path }
    /// For reading, from any thread.
    let file: any File
    /// An upper bound on the slots in all earlier segments.
    var highestSlotBefore: Slot
    /// The number of the segment's first group; nil if that group is corrupt.
    let firstGroup: UInt64?
    /// The slot range of the segment's proposals, as far as it is known. The lowest exceeds the highest if it has none.
    /// For the active segment, only the index has the range.
    var lowestSlot = Slot.none
    var highestSlot = Slot(rawValue: .max)
    /// The positions of the segment's proposals; nil if they are not in memory and must be read from the file.
    var index: SegmentIndex?
    /// The checkpoints that the index outlasts. A peer that is catching up would otherwise cause a scan after each.
    var indexReprieveCount = 0
    /// The size of the packed file, once that has durably replaced the segment's own.
    var packedByteCount: Int?

    init(header: SegmentHeader, file: any File, highestSlotBefore: Slot, firstGroup: UInt64?, index: SegmentIndex?) {
        self.header = header
        self.file = file
        self.highestSlotBefore = highestSlotBefore
        self.firstGroup = firstGroup
        self.index = index
    }

    var ordinal: UInt64 { header.ordinal }
    var groupsEnd: UInt64 { Layout.groupsEnd(segmentByteCount: header.segmentByteCount) }
    /// The size before any packing.
    var byteCount: Int { Int(header.segmentByteCount) }
    var storedByteCount: Int { packedByteCount ?? byteCount }

    /// The number of groups in this full segment; nil if corruption hides it.
    func groupCount(before next: LiveSegment) -> Int? {
        guard let first = firstGroup, let end = next.firstGroup, end > first else { return nil }
        return Int(min(end - first, header.segmentByteCount))
    }

    /// Returns whether the segment may hold a proposal for a slot. There are no false negatives.
    func mayHold(_ slot: Slot) -> Bool {
        if let index { return slot >= index.lowestSlot && slot <= index.highestSlot }
        return slot >= lowestSlot && slot <= highestSlot
    }
}

/// A file that has left the log, and waits to be reused or removed.
struct SpareSegment {
    let path: FilePath
    /// Nil for a file that was found when the log was opened.
    var byteCount: Int?
}
