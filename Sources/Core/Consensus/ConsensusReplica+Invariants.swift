internal import CoreTypes
internal import DequeModule

/// Invariant checks for tests and simulation. They run after every step and cost O(window).
extension ConsensusReplica {
    /// Describes the first violated invariant of the current state, or returns nil if all hold.
    package func brokenInvariant() -> String? {
        if durable > issued { return "more records are durable than were issued" }
        if recordedBallot > promised { return "a ballot is recorded above the promise" }
        if promised > seen { return "the promised ballot is above the highest ballot seen" }
        if appliedThrough > chosenThrough { return "more is applied than is chosen" }
        if recordedChosen > chosenThrough { return "more is recorded as chosen than is chosen" }
        if vote.through > voteLimit { return "a shared vote exceeds its limit" }
        return brokenWindow() ?? brokenMembership() ?? brokenLeadership() ?? brokenPeers()
    }

    private func brokenWindow() -> String? {
        var slot = chosenThrough.next
        while slot <= window.lastUsed {
            let entry = window[slot]
            let name = "slot \(slot.rawValue)"
            if entry.ballot > promised { return "\(name) is accepted above the promise" }
            if entry.ballot > recordedBallot { return "\(name) is accepted above any recorded ballot" }
            if entry.token > issued { return "\(name) waits for a record that was not issued" }
            if entry.isChosen, entry.state != .accepted { return "\(name) is chosen and has no value" }
            if entry.state == .empty, entry.ballot != .none { return "\(name) is empty and has a ballot" }
            slot = slot.next
        }
        return nil
    }

    private func brokenMembership() -> String? {
        if memberships.isEmpty || rules.count != memberships.count { return "memberships and rules differ" }
        for index in memberships.indices.dropFirst()
        where memberships[index].firstSlot <= memberships[index - 1].firstSlot {
            return "memberships are out of order"
        }
        if peers[ownIndex].replica != configuration.identity.replica {
            return "ownIndex does not point to this replica"
        }
        return nil
    }

    private func brokenLeadership() -> String? {
        guard role == .leader || role == .candidate else { return nil }
        if leadership.ballot.replica != configuration.identity.replica {
            return "the replica leads another replica's ballot"
        }
        if leadership.ballot != promised { return "the replica leads a ballot other than the promised one" }
        if isFenced { return "the replica leads after its log failed" }
        if role == .candidate { return nil }
        if durable < leadership.promiseToken { return "the replica leads before its promise is durable" }
        if leadership.nextSlot > lastGovernedSlot.next, leadership.nextSlot > leadership.firstSlot {
            return "the leader proposed beyond the window"
        }
        var byteCount = 0
        var slot = max(leadership.firstSlot, chosenThrough.next)
        while slot < leadership.nextSlot {
            let entry = window[slot]
            if entry.ballot != leadership.ballot || entry.state != .accepted {
                return "slot \(slot.rawValue) is proposed but not accepted under the leader's ballot"
            }
            let membership = memberships[ruleIndex(at: slot)].membership
            if entry.votes & ~membership.voterMask != 0 { return "a non-voter's vote was counted" }
            if membership.isQuorum(entry.votes), !entry.isChosen, membership.leaseMilliseconds == 0 {
                return "a slot has a quorum of votes but is not chosen"
            }
            byteCount += Int(entry.value.byteCount)
            slot = slot.next
        }
        if byteCount != leadership.byteCount { return "bytes of the window are miscounted" }
        if leadership.isServing, appliedThrough < leadership.firstSlot.previous {
            return "the leader serves before the inherited slots are applied"
        }
        if leadership.confirmedRound > leadership.round { return "a heartbeat round is confirmed before it started" }
        return nil
    }

    private func brokenPeers() -> String? {
        for peer in peers {
            if peer.sent.reduce(0, { $0 + Int($1.byteCount) }) != peer.sentByteCount {
                return "bytes sent are miscounted"
            }
            if peer.sent.count > 1, peer.sentByteCount > configuration.peerByteCountMax {
                return "too many bytes are in flight to a peer"
            }
            for index in peer.sent.indices.dropFirst() where peer.sent[index].slot <= peer.sent[index - 1].slot {
                return "the slots in flight to a peer are out of order"
            }
        }
        return nil
    }

    /// Describes the first invariant that the step from `previous` to this state violated, or returns nil if all hold.
    package func brokenInvariant(since previous: ConsensusReplica) -> String? {
        if promised < previous.promised { return "the promised ballot decreased" }
        if seen < previous.seen { return "the highest ballot seen decreased" }
        if chosenThrough < previous.chosenThrough { return "the chosen prefix shrank" }
        if appliedThrough < previous.appliedThrough { return "the applied prefix shrank" }
        if issued < previous.issued || durable < previous.durable { return "a persist token decreased" }
        if now < previous.now { return "the clock went backwards" }
        if previous.isFenced, !isFenced { return "a fenced replica was unfenced" }
        if previous.role == .leader, role == .leader, previous.leadership.ballot == leadership.ballot {
            if leadership.nextSlot < previous.leadership.nextSlot { return "the leader withdrew a proposal" }
            if previous.leadership.isServing, !leadership.isServing { return "the leader ceased to serve" }
        }
        var slot = chosenThrough.next
        while slot <= previous.window.lastUsed, slot <= window.lastUsed {
            let (before, after) = (previous.window[slot], window[slot])
            if after.ballot < before.ballot { return "the ballot of slot \(slot.rawValue) decreased" }
            if before.isChosen, !after.isChosen { return "slot \(slot.rawValue) is no longer chosen" }
            if before.isChosen, after.value != before.value { return "slot \(slot.rawValue) changed its chosen value" }
            if before.ballot == after.ballot, before.state == .accepted, before.value != after.value {
                return "slot \(slot.rawValue) has two values under one ballot"
            }
            slot = slot.next
        }
        return nil
    }
}
