internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// Translates the result of log recovery into the state that consensus starts from.
struct AcceptorState {
    let recovered: RecoveredLog
    let memberships: [ScheduledMembership]
    let appliedSlot: Slot
    let log: DurableLog

    func state() throws(EngineError) -> RecoveredState {
        var state = RecoveredState(memberships: memberships)
        state.promised = recovered.promised
        state.appliedThrough = appliedSlot
        state.chosenThrough = chosenThrough
        state.firstRetainedSlot = log.firstRetainedSlot
        for entry in recovered.accepted where entry.slot > state.chosenThrough {
            state.accepted.append(try describe(entry))
        }
        // If recovery may have missed records, even an intact one may have been superseded by a missing one.
        state.damaged = gaps(after: appliedSlot, through: state.chosenThrough) {
            $0.state == .whole && !recovered.mayMissRecords
        }
        state.damagedSlots = try damagedSlots(through: state.chosenThrough)
        if recovered.mayMissRecords, recovered.highestSlot > state.chosenThrough {
            state.unknown = [SlotRange(first: state.chosenThrough.next, last: recovered.highestSlot)]
        }
        // The segments of these slots were deleted, or recycled after a checkpoint that the store has since lost.
        state.unknown += gaps(after: state.chosenThrough, through: state.firstRetainedSlot.previous) { _ in true }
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

    /// The ranges of slots after `start` and through `last` for which the log has no record that `counts`.
    private func gaps(after start: Slot, through last: Slot, counts: (AcceptedEntry) -> Bool) -> [SlotRange] {
        var ranges: [SlotRange] = []
        var next = start.next
        for entry in recovered.accepted where entry.slot >= next && entry.slot <= last && counts(entry) {
            if next < entry.slot { ranges.append(SlotRange(first: next, last: entry.slot.previous)) }
            next = entry.slot.next
        }
        if next <= last { ranges.append(SlotRange(first: next, last: last)) }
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
}
