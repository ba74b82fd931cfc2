package import CoreTypes

/// Which slots the files of a log hold, and how much space they take.
package struct LogExtent: Sendable {
    package struct Segment: Sendable {
        /// An upper bound on its slots, and on those of all earlier segments.
        package var lastSlot: Slot
        package var byteCount: Int
        /// Whether neither recovery nor a lagging peer needs it.
        package var isHistory: Bool
    }

    /// The log has every accepted slot after this one.
    package var start = Slot.none
    /// The full segments, oldest first.
    package var segments: [Segment] = []
    /// The segments after this slot would be kept for lagging peers if the disk had room.
    package var tailStart = Slot(rawValue: .max)
    package var base: LogBase?
    /// The approximate size of the files that have left the log, and wait only to be reused or removed.
    package var spareByteCount = 0
    /// By how much the prepared segments will grow. A burst of writes can outrun their preparation.
    package var unpreparedByteCount = 0
    /// The size of the segments that the log will allocate as soon as it has space.
    package var overdueByteCount = 0

    /// The size of the segments whose last slot is in this range.
    package func byteCount(after first: Slot, through last: Slot) -> Int {
        segments.reduce(0) { $0 + (first < $1.lastSlot && $1.lastSlot <= last ? $1.byteCount : 0) }
    }

    /// The size of the history that has no slot above `slot`.
    package func historyByteCount(through slot: Slot) -> Int {
        segments.reduce(0) { $0 + ($1.isHistory && $1.lastSlot <= slot ? $1.byteCount : 0) }
    }
}

extension LogExtent {
    /// Requires the lock.
    init(_ shared: LogShared) {
        let catalog = shared.catalog
        start = catalog.live.first?.highestSlotBefore ?? .none
        segments = catalog.live.indices.dropLast().map { place in
            Segment(
                lastSlot: catalog.live[place + 1].highestSlotBefore, byteCount: catalog.live[place].storedByteCount,
                isHistory: place < catalog.historyCount)
        }
        var tailByteCount = 0
        tailStart = start
        for (place, segment) in segments.enumerated().reversed() {
            if tailByteCount >= shared.options.retainedTailByteCount { tailStart = max(tailStart, segment.lastSlot) }
            tailByteCount += catalog.live[place].byteCount
        }
        base = shared.base
        spareByteCount =
            catalog.retiring.filter(shared.isReusable).reduce(0) { $0 + $1.storedByteCount }
            + catalog.spares.reduce(0) { $0 + ($1.byteCount ?? shared.segmentSize.byteCount) }
        let preparedByteCount = catalog.prepared.reduce(0) { $0 + Int($1.header.segmentByteCount) }
        unpreparedByteCount = max(
            SegmentPreparer.preparedCountWanted * shared.grownByteCount - preparedByteCount, 0)
        if shared.preparerShortage != nil {
            overdueByteCount =
                max(SegmentPreparer.preparedCountWanted - catalog.prepared.count, 0) * shared.grownByteCount
        }
    }
}
