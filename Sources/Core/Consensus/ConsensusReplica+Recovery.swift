package import CoreTypes
internal import DequeModule

/// Recovery by a new leader: it finds the values that may have been chosen, and proposes them again before it serves.
extension ConsensusReplica {
    /// Becomes the leader if this replica's own promise is durable and a quorum has promised.
    mutating func leadIfPromised(into effects: inout Effects) {
        guard role == .candidate, durable >= leadership.promiseToken else { return }
        let first = firstSlotToLead
        guard hasPromiseQuorum(memberships[ruleIndex(at: first)].membership) else { return }
        let own = makePromise(leadership.ballot, firstSlot: chosenThrough.next)
        leadership.replies.append(PromiseReply(identity: configuration.identity, promise: own))
        lead(from: first, into: &effects)
    }

    /// The first slot that neither this candidate nor a promise knows to be chosen.
    var firstSlotToLead: Slot {
        max(chosenThrough, leadership.replies.map(\.promise.chosenThrough).max() ?? .none).next
    }

    /// Whether the promises received, together with this replica's own vote if it has one, form a quorum of
    /// `membership`.
    private func hasPromiseQuorum(_ membership: Membership) -> Bool {
        var set: UInt64 = 0
        for reply in leadership.replies {
            if let voter = membership.voterIndex(of: reply.identity) { set |= 1 << UInt64(voter) }
        }
        if let voter = membership.voterIndex(of: configuration.identity) { set |= 1 << UInt64(voter) }
        return membership.isQuorum(set)
    }

    /// Becomes the leader. For every slot below `first`, some replica that promised knows it to be chosen, so the
    /// leader fetches it like any missing slot. From `first` on, the leader proposes again every slot for which a
    /// promise reported a value. These are called the inherited slots.
    private mutating func lead(from first: Slot, into effects: inout Effects) {
        role = .leader
        leader = configuration.identity.replica
        leadership.firstSlot = first
        leadership.nextSlot = first
        leadership.ownDurable = first.previous
        leadership.inheritedThrough = max(
            first.previous, leadership.replies.map(\.promise.lastSlot).max() ?? .none)
        leadership.beginning = now
        leadership.promisesTick = nil
        leadership.learnedTick = now
        for index in peers.indices { peers[index].begin(at: first, now: now) }
        updatePromisedThrough()
        catchUp.target = max(catchUp.target, first.previous)
        effects.role = roleState
        if peers.count > 1 { sendHeartbeats(into: &effects) }
        recover(into: &effects)
        // A fetch from before the election may wait behind the backlog of a former leader with slow links.
        catchUp.asked = nil
        let donor = leadership.replies.max { $0.promise.chosenThrough < $1.promise.chosenThrough }
        requestMissing(preferring: donor?.identity.replica ?? .none, into: &effects)
    }

    /// Computes the last slot through which every active membership has a quorum of promises.
    mutating func updatePromisedThrough() {
        guard role == .leader else { return }
        var through = Slot(rawValue: .max)
        for (index, scheduled) in memberships.enumerated().reversed() {
            if !hasPromiseQuorum(scheduled.membership) {
                through = index == 0 ? leadership.firstSlot.previous : scheduled.firstSlot.previous
            }
        }
        leadership.promisedThrough = through
    }

    /// Proposes again, in order, the slots inherited from earlier ballots. Stops at the end of the proposal window, or
    /// at the first slot whose value cannot be determined yet.
    ///
    /// - Parameter held: an accepted value that a peer has just sent in response to `fetchAccepted`. The engine holds
    ///   its bytes during this step only.
    mutating func recover(held: HeldValue? = nil, into effects: inout Effects) {
        guard role == .leader else { return }
        while leadership.nextSlot <= leadership.inheritedThrough {
            let slot = leadership.nextSlot
            guard slot <= lastGovernedSlot, slot <= leadership.promisedThrough, window.contains(slot) else { break }
            switch decision(for: slot) {
            case .free: place(.noOp, source: leadership.ballot, into: &effects)
            case .wait:
                let (lost, entry) = (highestReportedBallot(of: slot), window[slot])
                if let lost, entry.hasBytes, entry.ballot >= lost {
                    place(entry.value, source: entry.ballot, into: &effects)
                } else if let lost, let held, held.slot == slot, held.ballot >= lost {
                    place(held.value, source: held.ballot, into: &effects)
                } else {
                    return askForHeld(slot, holder: nil, into: &effects)
                }
            case .propose(let value, let holder):
                let entry = window[slot]
                if value.kind == .noOp {
                    place(value, source: leadership.ballot, into: &effects)
                } else if entry.hasBytes, entry.value == value {
                    place(value, source: entry.ballot, into: &effects)
                } else if let held, held.slot == slot, held.value == value {
                    place(value, source: held.ballot, into: &effects)
                } else {
                    return askForHeld(slot, holder: holder, into: &effects)
                }
            }
        }
        advanceChosen(into: &effects)
        updateServing(into: &effects)
    }

    private func highestReportedBallot(of slot: Slot) -> Ballot? {
        RecoveryDecision.highestBallot(
            slot: slot, replies: leadership.replies, membership: memberships[ruleIndex(at: slot)].membership)
    }

    /// The slot that keeps this leader from serving because no voter that has answered holds its value; nil if there is none.
    package var undecidedSlot: UndecidedSlot? {
        let slot = leadership.nextSlot
        guard role == .leader, slot == leadership.heldSlot, slot <= leadership.inheritedThrough, window.contains(slot),
            decision(for: slot) == .wait, highestReportedBallot(of: slot) != nil
        else { return nil }
        let missing = memberships[ruleIndex(at: slot)].membership.members.filter { member in
            member.isVoter && !leadership.replies.contains { $0.identity == member.identity }
        }
        return UndecidedSlot(slot: slot, missingVoters: missing.map(\.identity.replica))
    }

    /// The slots that this leader could decide by discarding torn records, if it did not wait for the absent voters.
    /// Empty unless `undecidedSlot` is one of them. A slot that some replica has reported as chosen never is.
    package var tornSlots: [Slot] {
        guard let first = undecidedSlot?.slot, first > announcedThrough else { return [] }
        var slots: [Slot] = []
        for number in first.rawValue...leadership.inheritedThrough.rawValue {
            let slot = Slot(rawValue: number)
            let (replies, membership) = (leadership.replies, memberships[ruleIndex(at: slot)].membership)
            let waived = RecoveryDecision.make(
                slot: slot, replies: replies, membership: membership, discardsTorn: true, waivesAbsent: true)
            if waived == .wait { break }
            if RecoveryDecision.make(slot: slot, replies: replies, membership: membership, discardsTorn: true) == .wait
            {
                slots.append(slot)
            }
        }
        return slots.first == first ? slots : []
    }

    /// Stops waiting for the absent voters in `tornSlots`, at an operator's request; see rule 6 of `RecoveryDecision`.
    /// The request ends with this ballot.
    package mutating func discardTornSlots(into effects: inout Effects) {
        guard let last = tornSlots.last else { return }
        leadership.waivedThrough = last
        recover(into: &effects)
    }

    /// Whether the non-voting replicas have had time to answer the leader's request for the value of a slot. They send
    /// no promises, and stay silent if they lack the value, so the leader cannot tell that case from one that is down.
    /// It waits for two election timeouts instead.
    private func hasHeardNonVoters(about slot: Slot, _ membership: Membership) -> Bool {
        if peers.count == membership.voterMask.nonzeroBitCount { return true }
        guard slot <= leadership.nonVotersAskedThrough else { return false }
        // A non-voter may already have sent this slot's value while the leader was still recovering an earlier slot.
        // Such a value was dropped, so the wait counts from when this slot was requested again.
        let mayBeHeld = leadership.offeredSlots.contains(slot)
        // A response is in slot order, so a peer that has passed this slot without offering it is sending other values.
        let isArriving = peers.contains { peer in
            isValueArriving(from: peer.replica) && (mayBeHeld || peer.heldThrough < slot)
                && !membership.voters.contains(peer.replica)
        }
        guard !isArriving, !mayBeHeld || leadership.heldSlot == slot else { return false }
        let since = mayBeHeld ? leadership.heldSince : leadership.nonVotersAskedSince
        return now >= since.adding(milliseconds: 2 * electionTimeoutMilliseconds)
    }

    private func decision(for slot: Slot) -> RecoveryDecision {
        let entry = window[slot]
        if entry.isChosen {
            return .propose(entry.value, holder: configuration.identity)
        }
        let (replies, membership) = (leadership.replies, memberships[ruleIndex(at: slot)].membership)
        let decision = RecoveryDecision.make(
            slot: slot, replies: replies, membership: membership,
            discardsTorn: hasHeardNonVoters(about: slot, membership),
            waivesAbsent: slot <= leadership.waivedThrough && slot > announcedThrough)
        guard case .propose(_, let holder) = decision, leadership.silentHolders.contains(holder) else {
            return decision
        }
        // The replica that reported the value's bytes does not send them. Rather than block all writes on that replica,
        // treat the bytes as lost and check whether a quorum of promises shows that the value was never chosen.
        let other = RecoveryDecision.make(
            slot: slot, replies: replies, membership: membership, silent: leadership.silentHolders)
        return other == .wait ? decision : other
    }

    /// Requests the accepted value of a slot that this new leader must propose again but has no bytes for. Also
    /// requests the following slots, which are probably missing too.
    ///
    /// The request goes to `holder`, a replica whose promise reported the value intact, and to every voter whose
    /// promise reported the slot as "unknown". If there is no holder, it also goes to the non-voters. If a replica
    /// knows the slot to be chosen, the leader fetches the chosen value from it. A repeated request goes to every voter
    /// that reported the bytes, because the holder may have lost its data directory since.
    private mutating func askForHeld(_ slot: Slot, holder: ReplicaIdentity?, into effects: inout Effects) {
        let asked = holder?.replica ?? .none
        noteSilence(of: holder, about: slot)
        guard now >= leadership.heldDeadline || leadership.heldAskedThrough < slot || leadership.heldHolder != asked
        else { return }
        let isRepeated = leadership.heldHolder == asked && leadership.heldAskedThrough >= slot
        leadership.heldHolder = asked
        leadership.heldDeadline = now.adding(milliseconds: configuration.retransmitMilliseconds)
        let limit = Slot(rawValue: slot.rawValue + UInt64(configuration.fetchSlotCountMax) - 1)
        let last = max(slot, min(leadership.inheritedThrough, lastGovernedSlot, limit))
        leadership.heldAskedThrough = last
        let ask = Message.fetchAccepted(first: slot, last: last)
        if holder == nil {
            if slot > leadership.nonVotersAskedThrough {
                (leadership.nonVotersAskedThrough, leadership.nonVotersAskedSince) = (last, now)
            }
            let voters = memberships[ruleIndex(at: slot)].membership.voters
            for index in peers.indices where index != ownIndex && !voters.contains(peers[index].replica) {
                effects.send.append(Envelope(to: peers[index].replica, ask))
            }
        }
        for reply in leadership.replies where reply.identity != configuration.identity {
            if reply.identity == holder || reply.promise.unknown.contains(where: { $0.contains(slot) })
                || isRepeated && reply.promise.entries(at: slot).contains(where: \.isWhole)
            {
                effects.send.append(Envelope(to: reply.identity.replica, ask))
            }
            if reply.promise.chosenThrough >= slot {
                catchUp.target = max(catchUp.target, reply.promise.chosenThrough)
                requestMissing(preferring: reply.identity.replica, into: &effects)
            }
        }
    }

    /// Marks `holder`, the replica that was asked for a slot's value, as unresponsive if the leader has waited an
    /// election timeout and no value is arriving from it. The leader stops waiting for such a replica when the other
    /// promises are enough to decide the slot.
    private mutating func noteSilence(of holder: ReplicaIdentity?, about slot: Slot) {
        if leadership.heldSlot != slot {
            // The peers that offered later slots are gone if they have ignored the requests of a whole wait. Waiting for
            // each of those slots in turn could take minutes.
            let end = leadership.heldSince.adding(milliseconds: 2 * electionTimeoutMilliseconds)
            let wasAsking =
                leadership.heldHolder == .none
                && now < leadership.heldDeadline.adding(milliseconds: configuration.retransmitMilliseconds)
            if wasAsking, leadership.offeredTick <= leadership.heldSince, now >= end {
                leadership.offeredSlots = []
            }
            leadership.heldSlot = slot
            leadership.heldSince = now
        }
        guard let holder, !isValueArriving(from: holder.replica), !leadership.silentHolders.contains(holder),
            now.rawValue >= leadership.heldSince.rawValue + electionTimeoutMilliseconds
        else { return }
        leadership.silentHolders.append(holder)
        leadership.heldSince = now
    }

    /// Handles a request for accepted values. Sends accepted values with their ballots, and chosen values as for a
    /// fetch.
    mutating func receiveFetchAccepted(
        first: Slot, last: Slot, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        if first <= chosenThrough {
            receiveFetch(first: first, last: min(last, chosenThrough), from: sender, into: &effects)
            for damaged in catchUp.damagedSlots where damaged.slot >= first && damaged.slot <= last {
                guard let older = damaged.older else { continue }
                effects.send.append(
                    Envelope(to: sender.replica, .held(slot: older.slot, ballot: older.ballot, value: older.value)))
            }
        }
        var slot = max(first, chosenThrough.next)
        var isDamaged = false
        while slot <= min(last, window.lastUsed) {
            let entry = window[slot]
            if entry.hasBytes {
                effects.send.append(
                    Envelope(to: sender.replica, .held(slot: slot, ballot: entry.ballot, value: entry.value)))
            } else if entry.state != .empty {
                isDamaged = true
            }
            slot = slot.next
        }
        if isDamaged, promised.replica == sender.replica, mayVote {
            // A requested value is corrupt here, although this replica's promise may have reported it as intact. Send
            // an updated promise, so that the leader reconsiders which value to propose in that slot.
            effects.send(.promise(makePromise(promised, firstSlot: first)), to: sender.replica, after: issued)
        }
    }

    /// Handles a response to `fetchAccepted`. The value may repair a corrupt slot. A new leader uses it only if it
    /// belongs to the next slot to propose.
    mutating func receiveHeld(
        _ slot: Slot, ballot: Ballot, value: ValueDescriptor, index: Int, into effects: inout Effects
    ) {
        repair(slot, value, acceptedUnder: ballot, into: &effects)
        let next = leadership.nextSlot
        guard role == .leader, slot >= next, slot <= leadership.inheritedThrough else { return }
        peers[index].heldThrough = max(peers[index].heldThrough, slot)
        if ballot >= highestReportedBallot(of: slot) ?? .none {
            leadership.offeredSlots.removeAll { $0 < next || $0 == slot }
            leadership.offeredSlots.append(slot)
            leadership.offeredTick = now
        }
        guard slot == next else { return }
        recover(held: HeldValue(slot: slot, ballot: ballot, value: value), into: &effects)
    }

    /// Handles a promise that arrived after this replica became the leader. The promise may determine the value of an
    /// inherited slot that could not be decided so far, or complete the quorum of a new membership.
    mutating func takeLatePromise(_ promise: Promise, into effects: inout Effects) {
        updatePromisedThrough()
        leadership.inheritedThrough = max(leadership.inheritedThrough, promise.lastSlot)
        recover(into: &effects)
    }

    /// Whether this leader is making no progress in fetching slots that a promise reported as chosen.
    ///
    /// The knowledge that a slot is chosen does not become durable immediately. The replica that reported it may be
    /// gone, or may have restarted and now know the value only as accepted. No replica will then ever answer the fetch.
    /// But a quorum accepted the value, so a new phase 1 finds it. If a replica does know the slots and is merely slow,
    /// the new ballot does no harm.
    mutating func isCatchUpStalled() -> Bool {
        // Count time as stalled only while the leader is recovering slots inherited from earlier ballots. A serving
        // leader can inherit more slots when new voters promise. A slot is not missing if it is already proposed, and so
        // waits for a disk or a lease, or if its value may be in transit.
        let isInheriting = !leadership.isServing || leadership.nextSlot <= leadership.inheritedThrough
        let isProposed = firstOpenSlot == chosenThrough.next && firstOpenSlot < leadership.nextSlot
        if leadership.learnedThrough != chosenThrough || !isInheriting || isProposed || isFetchArriving {
            leadership.learnedThrough = chosenThrough
            leadership.learnedTick = now
        }
        return now.rawValue >= leadership.learnedTick.rawValue + 2 * electionTimeoutMilliseconds
            && leadership.replies.contains { $0.promise.chosenThrough > chosenThrough }
    }

    /// Starts serving once every inherited slot is chosen under this leader's ballot and applied.
    mutating func updateServing(into effects: inout Effects) {
        guard role == .leader, !leadership.isServing, leadership.nextSlot > leadership.inheritedThrough,
            appliedThrough >= leadership.inheritedThrough
        else { return }
        leadership.isServing = true
        // Free the values reported in the promises. They concern only the inherited slots, which are now all chosen, so
        // later decisions are the same without them.
        for index in leadership.replies.indices {
            leadership.replies[index].promise.entries = []
            leadership.replies[index].promise.unknown = []
        }
        effects.role = roleState
    }
}
