internal import CoreTypes
internal import ZnodeTree

extension StoppedTree {
    /// What the tree may lack after it has advanced to a point in time.
    package func omissions(at moment: PointInTime, isLossy: Bool) -> Omissions {
        var omissions = Omissions()
        for run in Self.runs(of: loss.slots) {
            let first = run.lowerBound.rawValue
            let last = run.upperBound.rawValue
            omissions.add("the writes in " + (first == last ? "slot \(first)" : "slots \(first) to \(last)"))
        }
        for write in dependentWrites { omissions.add(write) }
        if unlistedWriteCount > 0 { omissions.add("\(unlistedWriteCount) more writes that fail without a lost one") }
        let reason = lostLog.map { "\($0)" } ?? (isLossy && loss.isEndDoubtful ? "the end of the log is corrupt" : nil)
        let later = "any writes after slot \(tree.appliedSlot.rawValue)"
        if let reason { omissions.add("\(later): \(reason)") }
        let remedy = "merge the servers' directories with aviaryctl recover-quorum"
        if moment == .end, isStuck {
            omissions.add("\(later), because slot \(slotToRead.rawValue) is corrupt on this server", remedy: remedy)
        } else if moment == .end, laterSlotCount > 0 {
            let slots = "up to \(laterSlotCount) slots that this server accepted but does not know to be committed"
            // A running server or an archive never has the newest writes, so the operator has not asked for those.
            if isOfStoppedServer { omissions.add(slots, remedy: remedy) } else { omissions.notes.append(slots) }
        }
        return omissions
    }

    private static func runs(of slots: [Slot]) -> [ClosedRange<Slot>] {
        var runs: [ClosedRange<Slot>] = []
        for slot in slots {
            let first = runs.last?.upperBound.next == slot ? runs.removeLast().lowerBound : slot
            runs.append(first...slot)
        }
        return runs
    }
}
