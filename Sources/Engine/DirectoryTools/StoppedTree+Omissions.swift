internal import CoreTypes
internal import ReplicaDirectory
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
        let later = "any writes after slot \(tree.appliedSlot.rawValue)"
        // The end of an archive or of a running server's log is being written.
        let mayBeCut = loss.isEndDoubtful && (isLossy || moment == .end && isOfStoppedServer)
        if let lostLog {
            omissions.add("\(later): \(lostLog)")
        } else if mayBeCut {
            omissions.add("\(later): the end of the log is corrupt, or was written without syncs")
        }
        // `QuorumRecovery` weighs the markers of all its directories.
        let own = source is OwnLog ? directory : nil
        if let divergence = own?.divergence { omissions.add(divergence, remedy: "use another server") }
        guard moment == .end else { return omissions }
        let remedy =
            "use a running server of the cluster, or merge the servers' directories with aviaryctl recover-quorum"
        func undecided(_ count: UInt64) -> String {
            let slots =
                count == 1
                ? "slot \(lastSlot.next.rawValue)" : "slots \(lastSlot.next.rawValue) to \(lastSlot.rawValue + count)"
            return "the writes in \(slots), which this server accepted but does not know to be committed"
        }
        if let own, DirectoryMarker.outdated.isRecorded(in: own.directory) {
            omissions.add("\(later), because this directory is an old copy", remedy: remedy)
        } else if isStuck {
            omissions.add("\(later), because slot \(slotToRead.rawValue) is corrupt on this server", remedy: remedy)
        } else if let awaited = directory?.awaitedSlot, awaited > lastSlot {
            omissions.add(undecided(awaited.rawValue - lastSlot.rawValue), remedy: "use a server that has a quorum")
        } else if laterSlotCount > 0, isOfStoppedServer {
            omissions.add(undecided(laterSlotCount), remedy: remedy)
        } else if isOfStoppedServer, directory?.isSoleVoter == false, (source as? OwnLog)?.wasCleanStop == false {
            omissions.add("\(later) that only other servers have, because this member has crashed", remedy: remedy)
        } else if directory?.isArchiveOnly == true {
            // An archive never has the newest writes, so the operator has not asked for those.
            if laterSlotCount > 0 { omissions.notes.append(undecided(laterSlotCount)) }
            omissions.end = "the archive ends at \(position); later writes are only in the server's directory"
        } else if isOfStoppedServer, directory?.isSoleVoter == false {
            omissions.end =
                "this is the state when this member stopped, at \(position); if its cluster ran on, use a later member"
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
