package import CoreTypes
internal import DequeModule

/// Learning which values are chosen, and tracking the applied prefix.
extension ConsensusReplica {
    /// Handles a leader's announcement of its chosen prefix.
    mutating func receiveChosen(
        _ ballot: Ballot, through slot: Slot, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        guard ballot.replica == sender.replica else { return }
        guard ballot >= promised else { return reject(to: sender.replica, into: &effects) }
        follow(ballot, into: &effects)
        noteChosen(ballot, through: slot, from: sender.replica, into: &effects)
    }

    /// Records that the leader of `ballot` knows every slot through `slot` to be chosen. `ballot` must be at least
    /// `promised`.
    mutating func noteChosen(
        _ ballot: Ballot, through slot: Slot, from sender: ReplicaID, into effects: inout Effects
    ) {
        if ballot > catchUp.announcedBallot {
            catchUp.announcedBallot = ballot
            catchUp.announcedThrough = slot
        } else if ballot == catchUp.announcedBallot, slot > catchUp.announcedThrough {
            catchUp.announcedThrough = slot
        }
        if slot > catchUp.target { catchUp.target = slot }
        guard chosenThrough < catchUp.target else { return }
        learnAnnounced(into: &effects)
        requestMissing(preferring: sender, into: &effects)
    }

    /// Whether an entry holds the chosen value. It does if it is marked as chosen, or if it was accepted under the same
    /// ballot whose leader announced the slot. A value accepted under another ballot may be a different one that was
    /// never chosen.
    @inline(__always)
    func isLearned(_ entry: SlotEntry, _ slot: Slot) -> Bool {
        entry.isChosen
            || entry.state == .accepted && slot <= catchUp.announcedThrough && entry.ballot == catchUp.announcedBallot
    }

    /// Advances the chosen prefix over the announced slots that were accepted under the announcing leader's ballot.
    mutating func learnAnnounced(into effects: inout Effects) {
        var slot = chosenThrough.next
        while slot <= window.lastUsed, isLearned(window[slot], slot) {
            window[slot].isChosen = true
            slot = slot.next
        }
        advanceChosen(into: &effects)
    }

    /// Handles a chosen value that a peer sent in response to a fetch.
    mutating func receiveLearn(_ learn: ChosenValue, from sender: ReplicaIdentity, into effects: inout Effects) {
        guard !isFenced else { return }
        if learn.slot <= chosenThrough {
            if learn.ballot > promised { leaveRole(following: .none, ballot: learn.ballot, into: &effects) }
            repair(learn.slot, learn.value, source: learn.ballot, into: &effects)
        } else if window.contains(learn.slot) {
            learnValue(learn, into: &effects)
            learnAnnounced(into: &effects)
            if role == .leader { recover(into: &effects) }
        }
        noteResponse(with: learn.slot, from: sender.replica)
        guard let asked = catchUp.asked, catchUp.askedPeer == sender.replica, asked.contains(learn.slot) else {
            return
        }
        extendFetch()
        if learn.isLast || learn.slot == asked.last {
            catchUp.asked = nil
            requestMissing(preferring: sender.replica, into: &effects)
        }
    }

    /// Records a chosen value above the chosen prefix.
    ///
    /// The log record uses the ballot under which the sender holds the value, which is at least as high as a ballot in
    /// which the value was chosen. This replica accepts no lower ballot afterwards. Recovery after a restart picks the
    /// slot's record with the highest ballot, so it finds this value whatever was accepted here before, and a value
    /// that was not chosen can never supersede it.
    private mutating func learnValue(_ learn: ChosenValue, into effects: inout Effects) {
        if learn.ballot > promised { leaveRole(following: .none, ballot: learn.ballot, into: &effects) }
        let entry = window[learn.slot]
        if entry.isChosen || entry.state == .accepted && entry.ballot >= learn.ballot {
            guard entry.value == learn.value else {
                effects.divergences.append(learn.slot)
                return
            }
            window[learn.slot].isChosen = true
            return
        }
        // If the slot has a corrupt record, that record may have any ballot up to `promised`. Write the new record
        // under `promised`, so that recovery prefers it to the corrupt one.
        let ballot = entry.state == .faulty || entry.state == .unknown ? promised : learn.ballot
        recordBallot(ballot, into: &effects)
        let record = AcceptRecord(slot: learn.slot, ballot: ballot, source: learn.ballot, value: learn.value)
        store(record, isChosen: true, into: &effects)
    }

    /// Rewrites a corrupt slot of the chosen prefix, under a ballot that supersedes the corrupt record.
    mutating func repair(
        _ slot: Slot, _ value: ValueDescriptor, source: Ballot, into effects: inout Effects
    ) {
        guard let index = catchUp.damaged.firstIndex(where: { $0.contains(slot) }) else { return }
        recordBallot(promised, into: &effects)
        _ = issue(
            .accept(AcceptRecord(slot: slot, ballot: promised, source: source, value: value)), into: &effects)
        // A log can lose many thousands of slots. They are repaired in order, so the search ends at the front.
        if let place = catchUp.damagedSlots.firstIndex(where: { $0.slot >= slot }),
            catchUp.damagedSlots[place].slot == slot
        {
            catchUp.damagedSlots.remove(at: place)
        }
        let range = catchUp.damaged.remove(at: index)
        if slot < range.last { catchUp.damaged.insert(SlotRange(first: slot.next, last: range.last), at: index) }
        if range.first < slot { catchUp.damaged.insert(SlotRange(first: range.first, last: slot.previous), at: index) }
    }

    /// Called when the state machine has applied every slot through `slot`.
    package mutating func applied(through slot: Slot, into effects: inout Effects) {
        invariant(slot <= chosenThrough, "a slot was applied before it was chosen")
        guard slot > appliedThrough else { return }
        let (couldVote, governed) = (mayVote, lastGovernedSlot)
        appliedThrough = slot
        dropOldMemberships()
        // If this replica has just become a voter, log the chosen prefix first; its votes are sent only after that
        // record is durable. Otherwise a restart could take it back to a state in which it does not know that it is a
        // voter. It would then need a leader to tell it so, but could not help to elect one.
        if !couldVote, mayVote {
            recordChosen(into: &effects)
            voterToken = issued
            beginVoting(into: &effects)
        } else if !couldVote {
            acknowledgeHeld(after: governed, through: lastGovernedSlot, into: &effects)
        }
        if role == .leader, !leadership.isServing || leadership.nextSlot <= leadership.inheritedThrough {
            recover(into: &effects)
        }
    }

    /// Called after a snapshot has replaced every slot through `slot`. The snapshot is durable, the state machine
    /// includes those slots, and `installed` holds the snapshot's memberships.
    package mutating func installed(
        through slot: Slot, _ installed: [ScheduledMembership], into effects: inout Effects
    ) {
        guard slot > appliedThrough, !installed.isEmpty else { return }
        if role == .leader, slot >= leadership.firstSlot {
            leaveRole(following: .none, ballot: promised, into: &effects)
        }
        window.drop(through: slot)
        appliedThrough = slot
        firstRetainedSlot = max(firstRetainedSlot, slot.next)
        recordedChosen = max(recordedChosen, slot)
        catchUp.asked = nil
        catchUp.target = max(catchUp.target, slot)
        catchUp.damaged.removeAll { $0.last <= slot }
        catchUp.damagedSlots.removeAll { $0.slot <= slot }
        if let first = catchUp.damaged.first, first.first <= slot {
            catchUp.damaged[0] = SlotRange(first: slot.next, last: first.last)
        }
        memberships = installed
        membershipsDidChange()
        effects.chosenThrough = chosenThrough
        learnAnnounced(into: &effects)
        requestMissing(preferring: leader, into: &effects)
    }
}
