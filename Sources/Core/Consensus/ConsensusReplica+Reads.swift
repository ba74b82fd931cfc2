internal import CoreTypes
internal import DequeModule

/// A read-index request at the leader.
struct PendingRead: Hashable, Sendable {
    var token: ReadToken
    /// The replica that made the request, or `none` for a local request.
    var requester: ReplicaID
    /// The heartbeat round that a quorum must answer before this request is answered; 0 until such a round starts.
    var round: UInt64
    /// The last slot that a replica could have learned when the round started.
    var slot: Slot
    var deadline: Tick
    /// The requester's identity if it wants a lease; nil if it wants a read index.
    var holder: ReplicaIdentity?
}

/// A read-index request that was forwarded to the leader of `ballot`.
struct ForwardedRead: Hashable, Sendable {
    var token: ReadToken
    var ballot: Ballot
    var deadline: Tick
    /// The replicas that have answered the poll, and the read index in the leader's response.
    var respondents: [ReplicaIdentity] = []
    var slot: Slot?
}

/// Linearizable reads by read index (Ongaro, §6.4).
///
/// The leader starts a heartbeat round after a request arrives. Once a quorum has answered that round, the read index
/// is the last slot that any replica could have learned at the start of the round. One round serves all waiting requests.
/// An index is never reused for a later request. A change of leader fails the waiting requests.
///
/// A follower's request shows that the follower had promised no higher ballot when it sent the request. If the follower
/// and the leader form a quorum, no round is needed: any value chosen under a higher ballot before the request was sent
/// would have required a promise from one of the two. Any other replica also polls the voters itself, which is faster
/// than the leader's round.
///
/// In both cases the index may not be chosen yet. The caller must ask again if the leader changes, or no slot is chosen for long.
extension ConsensusReplica {
    /// Requests the slot that must be applied before a local read is answered. Exactly one `ReadAnswer` follows, within
    /// the read timeout.
    package mutating func readIndex(_ token: ReadToken, into effects: inout Effects) {
        let deadline = now.adding(milliseconds: configuration.readTimeoutMilliseconds)
        guard !isFenced, reads.count + forwardedReads.count < configuration.pendingReadCountMax else {
            return effects.readAnswers.append(ReadAnswer(token: token, slot: nil))
        }
        if role == .leader {
            reads.append(PendingRead(token: token, requester: .none, round: 0, slot: .none, deadline: deadline))
        } else if leader != .none, leader != configuration.identity.replica {
            forwardedReads.append(ForwardedRead(token: token, ballot: promised, deadline: deadline))
            effects.send.append(Envelope(to: leader, .readIndex(token: token, ballot: promised)))
            if sharesVotes, !isQuorumWithLeader(configuration.identity.replica) { pollVoters(token, into: &effects) }
        } else {
            effects.readAnswers.append(ReadAnswer(token: token, slot: nil))
        }
    }

    /// Handles a follower's request for a read index or a lease. Both are confirmed in the same way.
    mutating func receiveReadIndex(
        _ token: ReadToken, ballot: Ballot, isForLease: Bool = false, from sender: ReplicaIdentity,
        into effects: inout Effects
    ) {
        guard role == .leader, leadership.ballot == ballot, reads.count < configuration.pendingReadCountMax else {
            effects.send.append(
                Envelope(to: sender.replica, .readIndexReply(token: token, ballot: ballot, slot: nil)))
            return
        }
        let read = PendingRead(
            token: token, requester: sender.replica, round: 0, slot: .none,
            deadline: now.adding(milliseconds: configuration.readTimeoutMilliseconds), holder: isForLease ? sender : nil
        )
        if mayConfirmReads, isVoteTimely, let asker = peerIndex(of: sender.replica), isQuorumEverywhere({ $0 == asker })
        {
            return answer(read, slot: learnableThrough, into: &effects)
        }
        reads.append(read)
    }

    mutating func receiveReadIndexReply(
        _ token: ReadToken, ballot: Ballot, slot: Slot?, into effects: inout Effects
    ) {
        guard let index = forwardedReads.firstIndex(where: { $0.token == token && $0.ballot == ballot }) else { return }
        forwardedReads.remove(at: index)
        effects.readAnswers.append(ReadAnswer(token: token, slot: slot))
    }

    // MARK: Polls

    func pollVoters(_ token: ReadToken, into effects: inout Effects) {
        for index in peers.indices where index != ownIndex && isVoterSomewhere(peers[index].replica) {
            effects.send.append(Envelope(to: peers[index].replica, .poll(token: token, ballot: promised)))
        }
    }

    func receivePoll(_ token: ReadToken, ballot: Ballot, from sender: ReplicaIdentity, into effects: inout Effects) {
        let isOwn = ballot.replica == configuration.identity.replica
        guard !isFenced, ballot == promised, !isOwn || role == .leader && mayConfirmReads && isVoteTimely else {
            return
        }
        let slot = isOwn ? learnableThrough : max(voteLimit, chosenThrough)
        effects.send.append(Envelope(to: sender.replica, .pollReply(token: token, ballot: ballot, slot: slot)))
    }

    mutating func receivePollReply(
        _ token: ReadToken, ballot: Ballot, slot: Slot, from sender: ReplicaIdentity, index: Int,
        into effects: inout Effects
    ) {
        if role == .leader {
            let round = token.rawValue
            guard ballot == leadership.ballot, round <= leadership.round, round > peers[index].voteLimit.round else {
                return
            }
            peers[index].voteLimit = RoundVote(round: round, slot: slot)
            return confirmRounds(into: &effects)
        }
        guard let place = forwardedReads.firstIndex(where: { $0.token == token && $0.ballot == ballot }),
            !forwardedReads[place].respondents.contains(sender)
        else { return }
        forwardedReads[place].respondents.append(sender)
        if sender.replica == ballot.replica { forwardedReads[place].slot = slot }
        guard let last = forwardedReads[place].slot,
            isQuorum(forwardedReads[place].respondents + [configuration.identity], at: last.next)
        else { return }
        receiveReadIndexReply(token, ballot: ballot, slot: last, into: &effects)
    }

    /// False if this replica does not know the voters of the slot.
    private func isQuorum(_ identities: [ReplicaIdentity], at slot: Slot) -> Bool {
        guard rules[0].firstSlot <= slot, slot <= lastGovernedSlot else { return false }
        let membership = memberships[ruleIndex(at: slot)].membership
        return identities.count { membership.voterIndex(of: $0) != nil } >= membership.quorumCount
    }

    // MARK: Rounds

    /// Whether this leader knows every value that has been chosen under a lower ballot.
    ///
    /// A quorum of heartbeat replies shows only that no higher ballot has a leader. A membership that became active
    /// while this replica was offline may have chosen more slots under a lower ballot, unknown to the quorum that
    /// elected this leader. So no read may rely on this leader until a quorum of the new membership has promised, and
    /// the slots reported in those promises are chosen here too.
    var knowsWhatWasChosen: Bool {
        leadership.isServing && leadership.promisedThrough.rawValue == .max
            && leadership.nextSlot > leadership.inheritedThrough && chosenThrough >= leadership.inheritedThrough
    }

    /// Whether this leader may confirm reads. It must also know the voters of the next slot, because unknown voters
    /// could have chosen that slot without it.
    private var mayConfirmReads: Bool { knowsWhatWasChosen && knowsNextMembership }

    /// Starts a heartbeat round for the read requests that are not assigned to one yet. Does nothing while an earlier
    /// round for reads is unconfirmed and has not timed out.
    mutating func startReadRound(into effects: inout Effects) {
        guard role == .leader, mayConfirmReads, let last = reads.last, last.round == 0 else { return }
        guard leadership.readRound <= leadership.confirmedRound || now >= leadership.readRoundDeadline else { return }
        sendHeartbeats(into: &effects)
        leadership.readRound = leadership.round
        leadership.readRoundDeadline = now.adding(milliseconds: configuration.heartbeatMilliseconds)
        for index in reads.indices where reads[index].round == 0 {
            reads[index].round = leadership.round
            reads[index].slot = learnableThrough
        }
        confirmRounds(into: &effects)
    }

    /// Answers every request whose round is confirmed. The queue is ordered by round.
    mutating func answerReads(into effects: inout Effects) {
        while let read = reads.first, read.round > 0, read.round <= leadership.confirmedRound {
            reads.removeFirst()
            // No replica had learned a slot after `slot` when the heartbeat round started. If the membership of the next
            // slot has been replaced since, the old voters were not counted when the round was confirmed, and they may
            // have followed another leader when it started. In that case answer with the current chosen prefix, or fail
            // the read.
            let slot = min(read.slot, chosenThrough)
            let isOfSameVoters = rules[0].firstSlot <= slot.next
            answer(read, slot: isOfSameVoters ? slot : mayConfirmReads ? chosenThrough : nil, into: &effects)
        }
    }

    private mutating func answer(_ read: PendingRead, slot: Slot?, into effects: inout Effects) {
        if let holder = read.holder {
            if slot != nil { grantLease(read.token, to: holder, into: &effects) }
        } else if read.requester == .none {
            effects.readAnswers.append(ReadAnswer(token: read.token, slot: slot))
        } else {
            effects.send.append(
                Envelope(
                    to: read.requester, .readIndexReply(token: read.token, ballot: leadership.ballot, slot: slot)))
        }
    }

    /// Fails all pending requests, because the leader that could have confirmed them no longer leads.
    mutating func failReads(into effects: inout Effects) {
        while let read = reads.popFirst() { answer(read, slot: nil, into: &effects) }
        while let read = forwardedReads.popFirst() {
            effects.readAnswers.append(ReadAnswer(token: read.token, slot: nil))
        }
    }

    /// Fails the requests that have timed out. The queues are ordered by deadline.
    mutating func readTick(into effects: inout Effects) {
        while let read = reads.first, read.deadline <= now {
            reads.removeFirst()
            answer(read, slot: nil, into: &effects)
        }
        while let read = forwardedReads.first, read.deadline <= now {
            forwardedReads.removeFirst()
            effects.readAnswers.append(ReadAnswer(token: read.token, slot: nil))
        }
    }
}
