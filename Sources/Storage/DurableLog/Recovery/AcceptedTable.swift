package import CoreTypes

/// The acceptor's entries by slot, built in log order. Among a slot's accepted proposals, the highest ballot wins
/// (Lamport, *Paxos Made Simple*, §2.2).
struct AcceptedTable {
    /// The table ignores slots below this one.
    let firstSlot: Slot
    /// Ascending by slot.
    private(set) var entries: [AcceptedEntry] = []

    init(firstSlot: Slot) { self.firstSlot = firstSlot }

    /// Adds a record, intact or corrupt.
    mutating func add(_ record: LocatedRecord) {
        let entry = AcceptedEntry(
            slot: record.slot, ballot: record.ballot, byteCount: Int(record.byteCount),
            state: record.isDamaged ? .faulty : .whole, isChosen: record.kind == .chosen)
        put(entry)
    }

    /// The widest range of lost slots for which the table creates one entry per slot. No real group spans this many
    /// slots.
    private static let spanMax: UInt64 = 1 << 20

    /// Records that corruption destroyed log records, which may have had any slot in the range and any ballot up to
    /// `ballot`.
    ///
    /// An intact entry with that ballot or a higher one remains valid, because a ballot has only one value per slot. An
    /// intact entry with a lower ballot becomes `uncertain`, because a lost record may have superseded it. A slot
    /// without an entry gets a `faulty` one.
    ///
    /// - Parameter isTorn: whether the records were in a torn group: a corrupt group that no later group confirms as
    ///   synced, and that was therefore probably never acknowledged.
    /// - Returns: false if the range has too many slots to list.
    @discardableResult
    mutating func addLost(_ first: Slot, through last: Slot, _ ballot: Ballot, isTorn: Bool = false) -> Bool {
        var slot = max(first, firstSlot)
        guard slot <= last else { return true }
        guard last.rawValue - slot.rawValue < Self.spanMax else { return false }
        while slot <= last {
            let place = place(of: slot)
            if place < entries.count, entries[place].slot == slot {
                lose(place, ballot, isTorn: isTorn)
            } else {
                let lost = AcceptedEntry(
                    slot: slot, ballot: ballot, byteCount: 0, state: .faulty, isChosen: false, isTorn: isTorn)
                entries.insert(lost, at: place)
            }
            slot = slot.next
        }
        return true
    }

    private mutating func lose(_ place: Int, _ ballot: Ballot, isTorn: Bool) {
        let wasOnlyTorn = entries[place].state == .whole || entries[place].isTorn
        if !isTorn { entries[place].isTorn = false }
        // A chosen entry stays chosen.
        guard !entries[place].isChosen, ballot > entries[place].ballot else { return }
        entries[place].isTorn = isTorn && wasOnlyTorn
        switch entries[place].state {
        case .faulty:
            entries[place].ballot = ballot
            entries[place].byteCount = 0
        case .whole, .uncertain:
            entries[place].state = .uncertain
            entries[place].lostBallot = max(entries[place].lostBallot, ballot)
        }
    }

    private mutating func put(_ entry: AcceptedEntry) {
        guard entry.slot >= firstSlot else { return }
        let place = place(of: entry.slot)
        if place == entries.count {
            entries.append(entry)
        } else if entries[place].slot != entry.slot {
            entries.insert(entry, at: place)
        } else if entries[place].describesLostRecords || entry.claim.replaces(entries[place].claim) {
            entries[place] = entry
        }
    }

    /// Returns the index or insertion point of a slot. Checks the end first, because slots mostly ascend.
    private func place(of slot: Slot) -> Int {
        guard let last = entries.last, slot <= last.slot else { return entries.count }
        return entries.sortedSuffix { $0.slot >= slot }.startIndex
    }
}

/// The log's entry for one slot: the chosen proposal, or else the one with the highest ballot.
package struct AcceptedEntry: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// The payload is intact.
        case whole
        /// A proposal was or may have been accepted under this or a lower ballot, but its payload is corrupt or lost.
        /// The replica must not report the slot as empty.
        case faulty
        /// The payload is intact, but a later record with a higher ballot, and possibly another value, may have been
        /// lost.
        case uncertain
    }

    package var slot: Slot
    /// The ballot of the proposal. If the record is corrupt or lost (`faulty`), this is only an upper bound.
    package var ballot: Ballot
    /// The payload size; 0 for a faulty entry of unknown size.
    package var byteCount: Int
    package var state: State
    /// Whether the record was appended as chosen rather than only as accepted.
    package var isChosen: Bool
    /// If `state` is `uncertain`: the highest ballot that a later record of this slot, lost to corruption, can have
    /// had.
    package var lostBallot: Ballot = .none
    /// Whether every lost record of this slot was in a torn group: a corrupt group that no later group confirms as
    /// synced. Such records were probably never acknowledged. Only recovery sets this.
    package var isTorn = false

    /// Returns whether this entry, which a reader returned, has an intact payload and is the same record as `found`,
    /// the entry that recovery reported for the slot. Ignores `lostBallot`, because recovery knows more precisely than
    /// a reader which later records may be lost.
    package func isRecord(of found: AcceptedEntry) -> Bool {
        state != .faulty && ballot == found.ballot && byteCount == found.byteCount
    }

    var claim: RecordClaim { RecordClaim(ballot: ballot, isChosen: isChosen, isWhole: state == .whole) }

    /// Whether the entry's ballot or `lostBallot` is only an upper bound for records that corruption destroyed. A
    /// record of the same slot that comes later in the log was accepted after them, so it replaces this entry whatever
    /// its ballot.
    var describesLostRecords: Bool { state == .uncertain || state == .faulty && byteCount == 0 }
}
