internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// Translates the result of log recovery into the state that consensus starts from.
struct AcceptorState {
    private let recovered: RecoveredLog
    private let memberships: [ScheduledMembership]
    private let appliedSlot: Slot
    private let log: DurableLog

    init(_ recovered: RecoveredLog, _ memberships: [ScheduledMembership], _ appliedSlot: Slot, _ log: DurableLog) {
        self.recovered = recovered
        self.memberships = memberships
        self.appliedSlot = appliedSlot
        self.log = log
    }

    func state() throws(EngineError) -> RecoveredState {
        var state = RecoveredState(memberships: memberships)
        state.promised = recovered.promised
        state.appliedThrough = appliedSlot
        state.chosenThrough = chosenThrough
        state.firstRetainedSlot = log.firstRetainedSlot
        for entry in recovered.accepted where entry.slot > state.chosenThrough {
            state.accepted.append(try describe(entry))
        }
        state.damaged = damaged(through: state.chosenThrough)
        state.damagedSlots = try damagedSlots(through: state.chosenThrough)
        if recovered.mayMissRecords, recovered.highestSlot > state.chosenThrough {
            state.unknown = [SlotRange(first: state.chosenThrough.next, last: recovered.highestSlot)]
        }
        state.unknown += gone(before: state.firstRetainedSlot, after: state.chosenThrough)
        return state
    }

    /// The last slot that this replica treats as chosen after recovery. It stops before the first torn (partly written)
    /// record of an unapplied slot, even if a group header in the log says that more slots are chosen. If the torn slot
    /// counted as chosen, this replica could only report its value as "unknown", and no leader could ever discard a
    /// torn copy of that value.
    private var chosenThrough: Slot {
        let known = max(recovered.chosenThrough, appliedSlot)
        let torn = recovered.accepted.first { $0.isTorn && $0.slot > max(appliedSlot, recovered.baseSlot) }
        return min(known, torn?.slot.previous ?? known)
    }

    private func describe(_ entry: AcceptedEntry) throws(EngineError) -> RecoveredEntry {
        let bytes = ByteBuilder()
        do throws(LogError) {
            if entry.state != .faulty, let read = try log.read(entry.slot, into: bytes), read.isRecord(of: entry) {
                var found = RecoveredEntry(slot: entry.slot, ballot: entry.ballot, value: Self.value(of: bytes))
                if entry.state == .uncertain {
                    (found.newerBallotMax, found.isNewerTorn) = (entry.lostBallot, entry.isTorn)
                }
                return found
            }
        } catch {
            throw EngineError(log: error)
        }
        let isTorn = entry.state == .faulty && entry.isTorn
        let lost = isTorn ? .torn : ValueDescriptor(byteCount: UInt32(entry.byteCount), checksum: 0, commandCount: 0)
        let ballot = max(entry.ballot, entry.lostBallot)
        return RecoveredEntry(slot: entry.slot, ballot: ballot, value: lost, isWhole: false)
    }

    private static func value(of bytes: ByteBuilder) -> ValueDescriptor {
        guard bytes.count > 0 else { return .noOp }
        let batch = ProposalBatch()
        let count = (try? ProposalHeader(bytes.bytes))?.commandCount ?? 0
        batch.replace(with: bytes.bytes, commandCount: Int(count))
        return batch.descriptor
    }

    /// Returns the slots after `chosen` and before `end`, the log's first retained slot, for which the log has no
    /// record. Their segments were either deleted, or recycled after a checkpoint that the store has since lost.
    private func gone(before end: Slot, after chosen: Slot) -> [SlotRange] {
        var ranges: [SlotRange] = []
        var next = chosen.next
        for entry in recovered.accepted where entry.slot >= next && entry.slot < end {
            if next < entry.slot { ranges.append(SlotRange(first: next, last: entry.slot.previous)) }
            next = entry.slot.next
        }
        if next < end { ranges.append(SlotRange(first: next, last: end.previous)) }
        return ranges
    }

    /// Describes the chosen, unapplied slots whose log records are corrupt, each with an upper bound on the ballot of
    /// the lost record if one is known. A slot at or before the log's base has no such bound: its value may have come
    /// from a snapshot, and its log record may hold an older, different value.
    private func damagedSlots(through last: Slot) throws(EngineError) -> [DamagedSlot] {
        var slots: [DamagedSlot] = []
        for entry in recovered.accepted where entry.slot > appliedSlot && entry.slot <= last {
            let isBounded = !recovered.mayMissRecords && entry.slot > recovered.baseSlot
            switch entry.state {
            case .whole: continue
            case .faulty: slots.append(DamagedSlot(entry.slot, ballotMax: isBounded ? entry.ballot : nil))
            case .uncertain:
                let older = try describe(entry)
                slots.append(
                    DamagedSlot(
                        entry.slot, ballotMax: isBounded ? entry.lostBallot : nil,
                        older: older.isWhole ? older : nil))
            }
        }
        return slots
    }

    /// The chosen slots whose records are corrupt or missing.
    private func damaged(through last: Slot) -> [SlotRange] {
        var ranges: [SlotRange] = []
        var next = appliedSlot.next
        // If recovery may have missed records, treat all these slots as damaged. Even an intact record may have been
        // superseded by a missing one.
        if recovered.mayMissRecords { return next <= last ? [SlotRange(first: next, last: last)] : [] }
        func miss(_ first: Slot, _ end: Slot) {
            if first <= end { ranges.append(SlotRange(first: first, last: end)) }
        }
        for entry in recovered.accepted where entry.slot > appliedSlot && entry.slot <= last {
            guard entry.state == .whole else { continue }
            miss(next, entry.slot.previous)
            next = entry.slot.next
        }
        miss(next, last)
        return ranges
    }
}
