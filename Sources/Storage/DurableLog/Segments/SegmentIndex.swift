internal import CoreTypes

/// The proposals of one segment, in the order in which they were written.
struct SegmentIndex: Sendable {
    private(set) var records: [LocatedRecord] = []
    private(set) var lowestSlot = Slot(rawValue: .max)
    private(set) var highestSlot = Slot.none
    /// Each slot is higher than the one before it, so that a search can halve.
    private var isAscending = true
    private var lost: [LostRecords] = []

    init() {}

    /// From what a scan found.
    ///
    /// - Parameters:
    ///   - end: groups from this number on were cut, or stand in the next segment.
    ///   - previous: the last whole header before the segment, if it is known.
    ///   - next: the first whole header behind the segment.
    init(_ scan: SegmentScan, before end: UInt64, previous: GroupHeader? = nil, next: GroupHeader?) {
        let groups = scan.groups.prefix { $0.header.ordinal < end }
        var last = previous
        for (place, group) in groups.enumerated() {
            let header = group.header
            let isTorn = group.isTorn(before: place + 1 < groups.count ? groups[place + 1].header : next)
            for record in scan.records[group.records] {
                if isTorn, record.isDamaged { note(LostRecords(record)) } else { append(record) }
            }
            if header.offset > Layout.firstGroupOffset { noteGap(after: last, before: header) }
            if !group.isTableWhole { note(LostRecords(header.summary, before: header.offset + 1)) }
            last = header
        }
        if let next, next.ordinal == end { noteGap(after: last, before: next, offset: .max) }
    }

    /// Groups may be missing between two headers. The last of them is described by the second one; what several held is not
    /// known, but that no slot is concerned which was known to be chosen before them, as in `LogRecovery`.
    private mutating func noteGap(after last: GroupHeader?, before header: GroupHeader, offset: UInt64? = nil) {
        let expected = last.map { $0.ordinal + 1 }
        if expected == header.ordinal { return }
        var summary = header.previous
        if expected.map({ $0 + 1 }) != header.ordinal {
            summary.lowestSlot = last?.chosenThrough.next ?? Slot(rawValue: 1)
            summary.highestSlot = header.highestSlot
            summary.ballot = header.promised
        }
        note(LostRecords(summary, before: offset ?? header.offset))
    }

    private mutating func note(_ records: LostRecords) {
        guard records.lowestSlot <= records.highestSlot, records.highestSlot > .none else { return }
        lost.append(records)
        lowestSlot = min(lowestSlot, records.lowestSlot)
        highestSlot = max(highestSlot, records.highestSlot)
    }

    /// The highest ballot under which a record of a slot may be lost that stood behind an offset; `none` if none is.
    func lostBallot(of slot: Slot, behind offset: UInt64) -> Ballot {
        lost.reduce(.none) { highest, records in
            let isConcerned =
                records.end > offset && slot >= records.lowestSlot && slot <= records.highestSlot
            return isConcerned ? max(highest, records.ballot) : highest
        }
    }

    mutating func append(_ record: LocatedRecord) {
        note(record)
        records.append(record)
    }

    private mutating func note(_ record: LocatedRecord) {
        if record.slot <= highestSlot { isAscending = false }
        lowestSlot = min(lowestSlot, record.slot)
        highestSlot = max(highestSlot, record.slot)
    }

    /// The record that stands for a slot in this segment.
    ///
    /// - Complexity: O(log n) while slots ascend, which is the rule; else O(n).
    func record(of slot: Slot) -> LocatedRecord? {
        guard slot >= lowestSlot, slot <= highestSlot else { return nil }
        if isAscending { return ascendingRecord(of: slot) }
        var best: LocatedRecord?
        for record in records where record.slot == slot {
            if let best, !record.claim.replaces(best.claim) { continue }
            best = record
        }
        return best
    }

    private func ascendingRecord(of slot: Slot) -> LocatedRecord? {
        var low = 0
        var high = records.count
        while low < high {
            let middle = (low + high) / 2
            if records[middle].slot < slot { low = middle + 1 } else { high = middle }
        }
        return low < records.count && records[low].slot == slot ? records[low] : nil
    }
}

/// Proposals that stood in a segment and are gone: what they can have been.
private struct LostRecords: Sendable {
    var lowestSlot: Slot
    var highestSlot: Slot
    /// The highest that they can have had.
    var ballot: Ballot
    /// They stood before this offset.
    var end: UInt64

    init(_ record: LocatedRecord) {
        (lowestSlot, highestSlot, ballot, end) = (record.slot, record.slot, record.ballot, record.offset)
    }

    init(_ summary: GroupSummary, before end: UInt64) {
        lowestSlot = summary.lowestSlot
        highestSlot = summary.highestSlot
        ballot = summary.ballot
        self.end = end
    }
}
