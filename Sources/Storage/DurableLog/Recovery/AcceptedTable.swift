package import CoreTypes

/// The acceptor's entries by slot, built in the order of the log. Source: Lamport, *Paxos Made Simple*, §2.2: of what
/// was accepted for a slot, the highest ballot stands.
struct AcceptedTable {
    /// Slots below are not kept.
    let firstSlot: Slot
    /// Ascending by slot.
    private(set) var entries: [AcceptedEntry] = []

    init(firstSlot: Slot) { self.firstSlot = firstSlot }

    /// A record, whole or not.
    mutating func add(_ record: LocatedRecord) {
        let entry = AcceptedEntry(
            slot: record.slot, ballot: record.ballot, byteCount: Int(record.byteCount),
            state: record.isDamaged ? .faulty : .whole, isChosen: record.kind == .chosen)
        put(entry)
    }

    /// No destroyed group spans more slots than this; bounds that do are not believed one by one.
    private static let spanMax: UInt64 = 1 << 20

    /// Records are gone that may have been of any of these slots, under any ballot up to one.
    ///
    /// A whole entry under that ballot or a higher one stands: one ballot has one value for a slot. One under a lower
    /// ballot becomes uncertain. Where nothing stood, something may have been.
    ///
    /// - Parameter isTorn: the records were in a torn group.
    /// - Returns: false if the slots are too many to be listed.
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
        // What is chosen stays chosen.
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
        } else if entries[place].tellsOfLostRecords || entry.claim.replaces(entries[place].claim) {
            entries[place] = entry
        }
    }

    /// The place of a slot, or where it would be. Slots mostly ascend, so that the end is looked at first.
    private func place(of slot: Slot) -> Int {
        guard let last = entries.last, slot <= last.slot else { return entries.count }
        var low = 0
        var high = entries.count - 1
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].slot < slot { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// What the log has for one slot: the entry of the highest ballot, or the chosen one.
package struct AcceptedEntry: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// Its payload can be read.
        case whole
        /// Something was accepted here, or may have been, under this ballot or a lower one, and its bytes are damaged.
        /// To say "nothing" for such a slot would be a lie.
        case faulty
        /// Its payload can be read, and a later record of a higher ballot may have been lost: something else may have been
        /// accepted after it.
        case uncertain
    }

    package var slot: Slot
    /// For a faulty entry: the highest that it can have been.
    package var ballot: Ballot
    /// Bytes of the payload; 0 for a faulty entry whose size is not known.
    package var byteCount: Int
    package var state: State
    /// It was appended as chosen and not only as accepted.
    package var isChosen: Bool
    /// For an uncertain entry: the highest ballot that a lost record can have had.
    package var lostBallot: Ballot = .none
    /// Every lost record of this slot was in a torn group, so it was probably never acknowledged. Only recovery sets this.
    package var isTorn = false

    /// Whether this was read, and is the record that recovery found: which judges more exactly what may be lost behind it.
    package func isRecord(of found: AcceptedEntry) -> Bool {
        state != .faulty && ballot == found.ballot && byteCount == found.byteCount
    }

    var claim: RecordClaim { RecordClaim(ballot: ballot, isChosen: isChosen, isWhole: state == .whole) }

    /// The entry tells of records that were lost, and only what they can have been: whatever stands behind them in the
    /// log was accepted later.
    var tellsOfLostRecords: Bool { state == .uncertain || state == .faulty && byteCount == 0 }
}
