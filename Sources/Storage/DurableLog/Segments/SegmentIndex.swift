internal import CoreTypes

/// The proposals of one segment, in the order in which they were written.
struct SegmentIndex: Sendable {
    private(set) var records: [LocatedRecord] = []
    private(set) var lowestSlot = Slot(rawValue: .max)
    private(set) var highestSlot = Slot.none
    /// Whether the slots ascend strictly, which allows binary search.
    private var isAscending = true
    /// The slot ranges and highest possible ballots of proposals that corruption destroyed.
    /// Each was stored before the file offset `end`.
    private var lost: [(records: GroupSummary, end: UInt64)] = []

    init() {}

    /// Builds the index from a scan.
    ///
    /// - Parameters:
    ///   - end: the first group number to exclude. Groups from this number on were truncated, or are in the next
    ///     segment.
    ///   - previous: the last intact header before the segment, if known.
    ///   - next: the first intact header after the segment.
    ///   - recordedGroup: the group of the durable position, if known.
    init(
        _ scan: SegmentScan, before end: UInt64, previous: GroupHeader? = nil, next: GroupHeader?,
        recordedGroup: UInt64 = 0
    ) {
        let groups = scan.groups.prefix { $0.header.ordinal < end }
        var last = previous
        for (place, group) in groups.enumerated() {
            let header = group.header
            let wasTorn =
                !group.areRecordsIntact
                && isTorn(
                    header.ordinal, before: scan.headers(from: place + 1, before: end, next: next),
                    recordedGroup: recordedGroup)
            for record in scan.records[group.records] {
                let summary = GroupSummary(lowestSlot: record.slot, highestSlot: record.slot, ballot: record.ballot)
                if wasTorn, record.isDamaged { lose(summary, before: record.offset) } else { append(record) }
            }
            if header.offset > Layout.firstGroupOffset { noteGap(after: last, before: header) }
            if !group.isTableIntact { lose(header.summary, before: header.offset + 1) }
            last = header
        }
        if let next, next.ordinal == end { noteGap(after: last, before: next, offset: .max) }
    }

    /// Records the loss of any groups that are missing between two intact headers.
    private mutating func noteGap(after last: GroupHeader?, before header: GroupHeader, offset: UInt64? = nil) {
        let expected = last.map { $0.ordinal + 1 }
        if expected == header.ordinal { return }
        let lost = header.bounds(ofGapFrom: expected, chosenBefore: last?.chosenThrough ?? .none)
        lose(lost, before: offset ?? header.offset)
    }

    private mutating func lose(_ records: GroupSummary, before end: UInt64) {
        guard records.lowestSlot <= records.highestSlot, records.highestSlot > .none else { return }
        lost.append((records, end))
        lowestSlot = min(lowestSlot, records.lowestSlot)
        highestSlot = max(highestSlot, records.highestSlot)
    }

    /// Returns an upper bound on the ballots of the slot's records that were written after file offset `offset` and
    /// then lost to corruption. Returns `none` if no such record can have been lost.
    func lostBallot(of slot: Slot, behind offset: UInt64) -> Ballot {
        lost.lazy.filter { $0.end > offset && slot >= $0.records.lowestSlot && slot <= $0.records.highestSlot }
            .reduce(.none) { max($0, $1.records.ballot) }
    }

    mutating func append(_ record: LocatedRecord) {
        records.append(record)
        if record.slot <= highestSlot { isAscending = false }
        lowestSlot = min(lowestSlot, record.slot)
        highestSlot = max(highestSlot, record.slot)
    }

    /// Returns the record that supersedes the slot's other records in this segment (see `RecordClaim`), or nil if the
    /// segment has none.
    ///
    /// - Complexity: O(log n) if the slots ascend, as they usually do; otherwise O(n).
    func record(of slot: Slot) -> LocatedRecord? {
        guard slot >= lowestSlot, slot <= highestSlot else { return nil }
        if isAscending { return records.sortedSuffix { $0.slot >= slot }.prefix(1).first { $0.slot == slot } }
        var best: LocatedRecord?
        for record in records where record.slot == slot {
            if let best, !record.claim.replaces(best.claim) { continue }
            best = record
        }
        return best
    }
}
