package import CoreTypes

/// Timers: heartbeats, check-quorum, retransmission, and the flush at the end of an event-loop iteration.
extension ConsensusReplica {
    /// Advances the clock and runs the timers. Time never goes backwards: an earlier tick counts as the latest one.
    package mutating func tick(_ tick: Tick, into effects: inout Effects) {
        advanceClock(to: tick)
        switch role {
        case .leader: leaderTick(into: &effects)
        case .candidate: candidateTick(into: &effects)
        case .follower, .preCandidate: electionTick(into: &effects)
        }
        catchUpTick(into: &effects)
        readTick(into: &effects)
        if now >= recordDeadline {
            recordDeadline = now.adding(milliseconds: configuration.heartbeatMilliseconds)
            if !isFenced { recordChosen(into: &effects) }
        }
    }

    /// Advances the clock without running the timers, for input that arrives before `nextDeadline`.
    package mutating func advanceClock(to tick: Tick) { now = max(now, tick) }

    /// The time by which `tick` must be called, if no other input arrives.
    package var nextDeadline: Tick {
        var deadline = Tick(rawValue: .max)
        if peers.count > 1, chosenThrough > recordedChosen, !isFenced { deadline = recordDeadline }
        if mayLead, role != .leader {
            deadline = min(deadline, lastContact.adding(milliseconds: electionWaitMilliseconds))
        }
        if role == .leader, peers.count > 1 { deadline = min(deadline, leadership.heartbeatDeadline) }
        if role == .leader, hasLeases { deadline = min(deadline, leaseDeadline) }
        if role == .candidate { deadline = min(deadline, leadership.prepareDeadline) }
        if catchUp.asked != nil { deadline = min(deadline, catchUp.deadline) }
        if let read = reads.first { deadline = min(deadline, read.deadline) }
        if let read = forwardedReads.first { deadline = min(deadline, read.deadline) }
        return deadline
    }

    private mutating func leaderTick(into effects: inout Effects) {
        leaseTick(into: &effects)
        guard peers.count > 1 else {
            // A replica without peers is its own quorum.
            leadership.backlogSlotCountMax = .max
            if knowsWhatWasChosen { confirmedTick = now }
            return
        }
        let since = now.rawValue - min(now.rawValue, electionTimeoutMilliseconds)
        if now.rawValue >= leadership.beginning.rawValue + electionTimeoutMilliseconds {
            let known = peers
            if !isQuorumEverywhere({ (known[$0].lastHeard?.rawValue ?? 0) > since }) {
                // Check-quorum (Ongaro, §6.2): a leader that cannot reach a quorum steps down, so that clients do not
                // wait for it.
                leaveRole(following: .none, ballot: promised, into: &effects)
                return restartElectionWait()
            }
        }
        if isCatchUpStalled() { return campaign(into: &effects) }
        if now >= leadership.heartbeatDeadline {
            let isWaitingForDisks = !leadership.unsettledRounds.isEmpty
            sendHeartbeats(into: &effects)
            if isWaitingForDisks { pollVoters(ReadToken(rawValue: leadership.round), into: &effects) }
            // The leader counts as having answered its own heartbeat, which may already be a quorum.
            confirmRounds(into: &effects)
        }
        if leadership.promisedThrough.rawValue < .max || leadership.nextSlot <= leadership.inheritedThrough,
            now >= leadership.prepareDeadline
        {
            sendPrepare(into: &effects)
        }
        recover(into: &effects)
        followBacklog()
        resend(into: &effects)
        transferTick(into: &effects)
        startReadRound(into: &effects)
    }

    /// Retransmits accepts that were presumably lost. This applies to a peer that answers heartbeats, but has
    /// acknowledged nothing for four retransmit intervals, or has not acknowledged the first unchosen slot, which
    /// blocks all later ones.
    private mutating func resend(into effects: inout Effects) {
        let wait = 4 * configuration.retransmitMilliseconds
        if leadership.stalledSlot != firstOpenSlot {
            leadership.stalledSlot = firstOpenSlot
            (leadership.stalledSince, leadership.hasResent) = (now, false)
        }
        let isStalled =
            firstOpenSlot < leadership.nextSlot && now.rawValue >= leadership.stalledSince.rawValue + wait
        let votes = isStalled ? window[firstOpenSlot].votes : .max
        let membership = memberships[ruleIndex(at: firstOpenSlot)].membership
        if isStalled { (leadership.stalledSince, leadership.hasResent) = (now, true) }
        for index in peers.indices where index != ownIndex {
            let isSilent =
                !peers[index].sent.isEmpty && now.rawValue >= peers[index].progressTick.rawValue + wait
            // While data is still being sent to the peer, its unacknowledged slots may be in transit, so they are not
            // all sent again.
            let isSending = peers[index].sendingTick.map { $0.rawValue + wait > now.rawValue } ?? false
            let hasVoted = membership.index(of: peers[index].replica).map { votes & (1 << UInt64($0)) != 0 } ?? true
            guard let heard = peers[index].lastHeard, heard.rawValue + wait > now.rawValue else { continue }
            if isSending { fillHoles(of: index, into: &effects) }
            guard !isSending || peers[index].sent.isEmpty, isSilent || !hasVoted else { continue }
            guard peers[index].admitResend(after: wait, now: now) else { continue }
            peers[index].rewind(to: firstOpenSlot, now: now)
            sendAccepts(to: index, into: &effects)
        }
    }

    /// Repeats the retransmission for a stalled slot without its timeout, because a link works again. Otherwise a
    /// flapping link could lose every retransmission, and yet carry enough heartbeats to prevent an election.
    mutating func resendAfterOutage(into effects: inout Effects) {
        guard leadership.hasResent else { return }
        leadership.stalledSince = Tick(rawValue: 0)
        resend(into: &effects)
    }

    /// Resends the unchosen slots that a voter has not acknowledged although it has acknowledged later ones. A
    /// connection preserves order, so the skipped slots are no longer in transit. They are resent without a timeout,
    /// because on a busy connection the copy queues behind every slot proposed meanwhile. Each slot is resent only
    /// once, because the second copy may then be in transit.
    private mutating func fillHoles(of index: Int, into effects: inout Effects) {
        guard let incarnation = peers[index].incarnation else { return }
        let identity = ReplicaIdentity(replica: peers[index].replica, incarnation: incarnation)
        var slot = max(firstOpenSlot, peers[index].filledThrough.next)
        while slot < peers[index].acceptedThrough {
            let place = memberships[ruleIndex(at: slot)].membership.voterIndex(of: identity)
            if let place, !window[slot].isChosen, window[slot].votes & (1 << UInt64(place)) == 0 {
                let accept = Accept(
                    ballot: leadership.ballot, slot: slot, value: window[slot].value, chosenThrough: chosenThrough)
                effects.send.append(Envelope(to: peers[index].replica, .accept(accept)))
            }
            peers[index].filledThrough = slot
            slot = slot.next
        }
    }

    /// The first unchosen slot of this leader's ballot.
    var firstOpenSlot: Slot { max(chosenThrough.next, leadership.firstSlot) }

    /// Called when a peer connects or reconnects. Messages in flight on the previous connection are lost, and the
    /// peer's clock may have restarted.
    package mutating func peerConnected(_ replica: ReplicaID, into effects: inout Effects) {
        if !connected.contains(replica) { connected = (connected + [replica]).sorted() }
        arrangePeers()
        guard let index = peerIndex(of: replica), index != ownIndex else { return }
        let heard = peers[index].lastHeard
        peers[index].begin(at: firstOpenSlot, now: now)
        peers[index].lastHeard = heard
        switch role {
        case .leader:
            sendHeartbeat(to: index, into: &effects)
            sendAccepts(to: index, into: &effects)
        case .candidate: sendPrepare(into: &effects)
        case .follower, .preCandidate: break
        }
    }

    /// Extends the failure-detection timers by `milliseconds`, a period since the last tick during which this replica
    /// did not read messages. Hearing nothing from the peers in that period does not show that they have failed.
    package mutating func discountSilence(milliseconds: UInt64) {
        lastContact = lastContact.adding(milliseconds: milliseconds)
        leaderTick = leaderTick.adding(milliseconds: milliseconds)
        for index in peers.indices {
            peers[index].lastHeard = peers[index].lastHeard?.adding(milliseconds: milliseconds)
        }
    }

    // MARK: Heartbeats

    /// Starts a new round by sending a heartbeat to every peer.
    mutating func sendHeartbeats(into effects: inout Effects) {
        leadership.round += 1
        noteVoteOfRound()
        leadership.heartbeatDeadline = now.adding(milliseconds: configuration.heartbeatMilliseconds)
        if leadership.echoRound <= leadership.confirmedRound {
            leadership.echoRound = leadership.round
            leadership.echoTick = now
        }
        for index in peers.indices where index != ownIndex {
            if peers[index].echoRound <= leadership.confirmedRound {
                peers[index].echoRound = leadership.round
                peers[index].echoTick = peers[index].latestTick
            }
            sendHeartbeat(to: index, into: &effects)
        }
    }

    private mutating func sendHeartbeat(to index: Int, into effects: inout Effects) {
        peers[index].announcedThrough = chosenThrough
        // `confirmedTick` tells the peer how recently its state is known to have been current. Send 0 until this leader
        // knows every value chosen under earlier ballots, because until then a client may have seen newer state
        // elsewhere.
        let heartbeat = Heartbeat(
            ballot: leadership.ballot, round: leadership.round, chosenThrough: chosenThrough,
            confirmedTick: knowsWhatWasChosen ? peers[index].confirmedTick : Tick(rawValue: 0))
        effects.send.append(Envelope(to: peers[index].replica, .heartbeat(heartbeat)))
    }

    mutating func receiveHeartbeat(_ heartbeat: Heartbeat, from sender: ReplicaIdentity, into effects: inout Effects) {
        guard heartbeat.ballot.replica == sender.replica else { return }
        guard heartbeat.ballot >= promised else {
            return reject(to: sender.replica, chosenThrough: heartbeat.chosenThrough, into: &effects)
        }
        follow(heartbeat.ballot, into: &effects)
        if heartbeat.confirmedTick.rawValue > 0, heartbeat.confirmedTick <= now {
            confirmedTick = max(confirmedTick ?? heartbeat.confirmedTick, heartbeat.confirmedTick)
        }
        if !isFenced {
            effects.send.append(
                Envelope(
                    to: sender.replica, .heartbeatReply(ballot: heartbeat.ballot, round: heartbeat.round, tick: now)))
        }
        noteChosen(heartbeat.ballot, through: heartbeat.chosenThrough, from: sender.replica, into: &effects)
    }

    mutating func receiveHeartbeatReply(
        _ ballot: Ballot, round: UInt64, tick: Tick, index: Int, into effects: inout Effects
    ) {
        guard role == .leader, ballot == leadership.ballot, round <= leadership.round else { return }
        let silenceEnd = peers[index].lastHeard?.adding(milliseconds: configuration.retransmitMilliseconds)
        let hadOutage = round > peers[index].answeredRound + 1 && silenceEnd.map { now >= $0 } == true
        peers[index].lastHeard = now
        peers[index].answeredRound = max(peers[index].answeredRound, round)
        peers[index].latestTick = max(peers[index].latestTick, tick)
        confirmRounds(into: &effects)
        if hadOutage { resendAfterOutage(into: &effects) }
    }

    /// Finds the highest round that a quorum has answered, and answers the reads that waited for it.
    ///
    /// A replica that answered a round had promised no higher ballot at that time. So when the round began, no quorum
    /// had promised a higher ballot. Once the round is settled, no replica had learned a value that this leader does not know.
    mutating func confirmRounds(into effects: inout Effects) {
        let known = peers
        var confirmed = leadership.confirmedRound
        var rounds = known.map(\.answeredRound) + [leadership.round]
        if let first = leadership.unsettledRounds.first { rounds += known.map(\.voteLimit.round) + [first.round - 1] }
        for round in rounds where round > confirmed {
            if isQuorumEverywhere({ known[$0].answeredRound >= round }), isSettled(round: round) { confirmed = round }
        }
        guard confirmed > leadership.confirmedRound else { return }
        leadership.confirmedRound = confirmed
        let echoTick = leadership.echoTick
        if leadership.echoRound <= confirmed, knowsWhatWasChosen {
            confirmedTick = max(confirmedTick ?? echoTick, echoTick)
        }
        for index in peers.indices where peers[index].echoRound > 0 && peers[index].echoRound <= confirmed {
            peers[index].confirmedTick = max(peers[index].confirmedTick, peers[index].echoTick)
        }
        answerReads(into: &effects)
    }

    // MARK: Flushing

    /// Called after the last input of an event-loop iteration, before the engine executes the effects. A leader then
    /// does its deferred work: it starts a heartbeat round for waiting reads, and announces the chosen prefix to the
    /// peers that did not receive it with another message.
    package mutating func flush(into effects: inout Effects) {
        guard role == .leader else { return }
        fillToMembership(into: &effects)
        transferTick(into: &effects)
        guard peers.count > 1 || !reads.isEmpty else { return }
        startReadRound(into: &effects)
        announceChosen(into: &effects)
    }

    /// Proposes no-ops up to the first slot of a scheduled membership, so that it becomes active without waiting for
    /// client writes.
    private mutating func fillToMembership(into effects: inout Effects) {
        guard memberships.count > 1, let scheduled = memberships.last else { return }
        while leadership.nextSlot < scheduled.firstSlot, propose(.noOp, into: &effects) != nil {}
    }
}
