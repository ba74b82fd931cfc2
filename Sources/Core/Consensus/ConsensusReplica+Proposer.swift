package import CoreTypes

/// The leader's side of phase 2: proposing values, counting votes and choosing slots.
extension ConsensusReplica {
    /// Proposes a value in the next slot. The caller keeps the bytes, keyed by that slot and the leader's ballot.
    ///
    /// Returns nil if this replica is not the leader, is not serving yet, or is transferring leadership. Also returns
    /// nil if the window is full of unapplied slots or unchosen bytes, or if saturated links limit the pipeline.
    ///
    /// - Complexity: O(peers).
    package mutating func propose(_ value: ValueDescriptor, into effects: inout Effects) -> Slot? {
        guard role == .leader, leadership.isServing, leadership.transferTarget == .none else { return nil }
        let slot = leadership.nextSlot
        guard slot > leadership.inheritedThrough else { return nil }
        guard slot.rawValue <= appliedThrough.rawValue + UInt64(configuration.windowSlotCountMax),
            slot <= leadership.promisedThrough, window.contains(slot), !isBacklogged
        else { return nil }
        let byteCount = leadership.byteCount + Int(value.byteCount)
        guard byteCount <= configuration.windowByteCountMax || leadership.byteCount == 0 else { return nil }
        // The next free slot already has a chosen value, which phase 1 should have reported. So some replica broke its
        // promise, and there is no way to tell whose state is correct. Report a divergence.
        guard !window[slot].isChosen else {
            effects.divergences.append(slot)
            return nil
        }
        place(value, source: leadership.ballot, into: &effects)
        return slot
    }

    /// Accepts a value locally in the next slot of the leader's ballot, and sends it to the peers.
    ///
    /// The local write and the messages proceed in parallel, because the leader's disk counts as just one acceptor.
    mutating func place(_ value: ValueDescriptor, source: Ballot, into effects: inout Effects) {
        let slot = leadership.nextSlot
        let ballot = leadership.ballot
        let wasChosen = window[slot].isChosen
        recordChosenIfDue(into: &effects)
        store(
            AcceptRecord(slot: slot, ballot: ballot, source: source, value: value), isChosen: wasChosen, into: &effects)
        leadership.nextSlot = slot.next
        leadership.byteCount += Int(value.byteCount)
        if peers.count > 1 { sendAccepts(into: &effects) }
    }

    /// Queues a record for the log, and returns its token.
    mutating func issue(_ record: PersistRecord, into effects: inout Effects) -> PersistToken {
        issued = PersistToken(rawValue: issued.rawValue + 1)
        effects.persist.append(record)
        effects.persistThrough = issued
        return issued
    }

    /// Issues the record, and holds its value in the window.
    @inline(__always)
    mutating func store(_ record: AcceptRecord, isChosen: Bool, into effects: inout Effects) {
        let token = issue(.accept(record), into: &effects)
        window[record.slot] = SlotEntry(
            ballot: record.ballot, value: record.value, token: token, votes: 0, state: .accepted, isChosen: isChosen)
    }

    /// Called when every record through `token` is durable.
    package mutating func persisted(through token: PersistToken, into effects: inout Effects) {
        invariant(token <= issued, "a record that was never issued is reported as durable")
        guard token > durable else { return }
        durable = token
        if promiseReplyToken <= token { promiseReplyToken = .none }
        switch role {
        case .leader:
            countOwnVotes()
            advanceChosen(into: &effects)
            shareVote(into: &effects)
        case .candidate: leadIfPromised(into: &effects)
        case .follower: learnFromVotes(into: &effects)
        case .preCandidate: break
        }
    }

    /// Counts the leader's own vote for every slot whose record has become durable.
    private mutating func countOwnVotes() {
        var slot = max(leadership.ownDurable, chosenThrough).next
        while slot < leadership.nextSlot, window[slot].token <= durable {
            let bit = rules[ruleIndex(at: slot)].ownBit
            if bit != 0 { addVote(bit, to: slot) }
            leadership.ownDurable = slot
            slot = slot.next
        }
    }

    /// Counts one vote for the leader's value in a slot.
    @inline(__always)
    private mutating func addVote(_ bit: UInt64, to slot: Slot) {
        let rule = rules[ruleIndex(at: slot)]
        let votes = window[slot].votes | bit
        window[slot].votes = votes
        // With leases, `chooseLeased` decides when the slot is chosen.
        if (votes & rule.voterMask).nonzeroBitCount >= rule.quorumCount, rule.leaseMilliseconds == 0 {
            window[slot].isChosen = true
        }
    }

    /// Handles phase 2b.
    mutating func receiveAccepted(
        _ ballot: Ballot, first: Slot, last: Slot, from sender: ReplicaIdentity, index: Int,
        into effects: inout Effects
    ) {
        guard role == .leader, ballot == leadership.ballot, last < leadership.nextSlot else { return }
        peers[index].lastHeard = now
        peers[index].acknowledge(through: last, now: now)
        noteHeard(through: last, by: sender)
        var slot = max(first, chosenThrough.next, leadership.firstSlot)
        while slot <= last {
            if let voter = memberships[ruleIndex(at: slot)].membership.voterIndex(of: sender) {
                addVote(1 << UInt64(voter), to: slot)
            }
            slot = slot.next
        }
        advanceChosen(into: &effects)
        sendAccepts(to: index, into: &effects)
    }

    /// Advances the chosen prefix over the slots known to be chosen, and reports it to the engine.
    mutating func advanceChosen(into effects: inout Effects) {
        let before = chosenThrough
        if role == .leader { chooseLeased() }
        while window.lastUsed > chosenThrough, window[chosenThrough.next].isChosen {
            if role == .leader, chosenThrough.next >= leadership.firstSlot {
                // A leader does not advance its chosen prefix past a slot that it has not proposed yet, even if it
                // knows the chosen value. That would leave a gap in the sequence of slots proposed under its ballot.
                guard chosenThrough.next < leadership.nextSlot else { break }
                leadership.byteCount -= Int(window[chosenThrough.next].value.byteCount)
            }
            window.dropFirst()
        }
        guard chosenThrough > before else { return }
        effects.chosenThrough = chosenThrough
        if role == .leader { settleRounds(into: &effects) }
    }

    // MARK: Flow control

    /// Sends every peer as many accepts as flow control allows.
    mutating func sendAccepts(into effects: inout Effects) {
        for index in peers.indices where index != ownIndex { sendAccepts(to: index, into: &effects) }
    }

    /// Sends one peer this ballot's slots in order, as far as flow control allows. The peer must fetch any slot that
    /// was chosen before it could be sent.
    mutating func sendAccepts(to index: Int, into effects: inout Effects) {
        guard role == .leader else { return }
        if peers[index].nextSlot < firstOpenSlot { peers[index].nextSlot = firstOpenSlot }
        while peers[index].nextSlot < leadership.nextSlot {
            let slot = peers[index].nextSlot
            let value = window[slot].value
            let byteCount = peers[index].sentByteCount + Int(value.byteCount)
            guard peers[index].sent.isEmpty || byteCount <= configuration.peerByteCountMax else { return }
            // A few slots suffice to find out when the peer accepts again, and leave its link to the fetches.
            if peers[index].isFarBehind, peers[index].sent.count >= configuration.peerSlotCountMax { return }
            if peers[index].sent.isEmpty { peers[index].progressTick = now }
            peers[index].sent.append(SentSlot(slot: slot, byteCount: value.byteCount))
            peers[index].sentByteCount = byteCount
            peers[index].nextSlot = slot.next
            peers[index].announcedThrough = chosenThrough
            let accept = Accept(
                ballot: leadership.ballot, slot: slot, value: value, chosenThrough: chosenThrough)
            effects.send.append(Envelope(to: peers[index].replica, .accept(accept)))
        }
    }

    /// Announces the chosen prefix to every peer that has not received it with an accept, and cannot learn it from the votes.
    mutating func announceChosen(into effects: inout Effects) {
        for index in peers.indices where index != ownIndex && peers[index].announcedThrough < chosenThrough {
            peers[index].announcedThrough = chosenThrough
            if learnsByItself(peers[index]) { continue }
            effects.send.append(
                Envelope(to: peers[index].replica, .chosen(ballot: leadership.ballot, through: chosenThrough)))
        }
    }

    /// Writes the end of the chosen prefix to the log if the last such record lags by more than half of
    /// `membershipDelaySlotCount`. A standalone replica needs no record, because every slot that it accepts is chosen.
    mutating func recordChosenIfDue(into effects: inout Effects) {
        guard peers.count > 1 || configuration.mayGainPeers,
            chosenThrough.rawValue - recordedChosen.rawValue > UInt64(configuration.membershipDelaySlotCount / 2)
        else { return }
        recordChosen(into: &effects)
    }

    /// Records the chosen prefix in the log.
    mutating func recordChosen(into effects: inout Effects) {
        guard peers.count > 1 || configuration.mayGainPeers, chosenThrough > recordedChosen else { return }
        recordedChosen = chosenThrough
        _ = issue(.chosen(through: chosenThrough), into: &effects)
    }
}
