internal import CoreTypes

/// Phase 1. It takes two syncs in a row, so it has no fixed timeout: a campaign lasts for as long as it waits for disks.
extension ConsensusReplica {
    /// Starts phase 1 with a ballot higher than any seen. The replica promises the ballot itself, and sends `prepare`
    /// only after that promise is durable. After a restart it therefore knows that it has used the ballot, and never
    /// leads the same ballot again.
    package mutating func campaign(into effects: inout Effects) {
        guard mayVote else { return }
        let ballot = nextBallot
        leaveRole(following: .none, ballot: ballot, into: &effects)
        role = .candidate
        isLeaderLost = false
        recordedBallot = ballot
        restartElectionWait()
        leadership = Leadership()
        leadership.ballot = ballot
        leadership.promiseToken = issue(.promise(ballot), into: &effects)
        effects.role = roleState
        for index in peers.indices { peers[index].begin(at: .none, now: now) }
        sendPrepare(into: &effects)
    }

    /// Sends `prepare` to every voter that has not promised. The messages wait until this replica's own promise is
    /// durable.
    mutating func sendPrepare(into effects: inout Effects) {
        leadership.prepareDeadline = now.adding(milliseconds: configuration.retransmitMilliseconds)
        let prepare = Message.prepare(ballot: leadership.ballot, firstSlot: chosenThrough.next)
        for (index, peer) in peers.enumerated() where index != ownIndex && isVoterSomewhere(peer.replica) {
            if leadership.replies.contains(where: {
                $0.identity.replica == peer.replica && $0.identity.incarnation == peer.incarnation
            }) {
                continue
            }
            effects.send(prepare, to: peer.replica, after: issued)
        }
    }

    /// Handles phase 1b.
    mutating func receivePromise(
        _ promise: Promise, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        guard promise.ballot == leadership.ballot, role == .candidate || role == .leader else { return }
        let known = leadership.replies.firstIndex { $0.identity == sender }
        // A leader may still need promises after it has a quorum of them: if some report corrupt records, the quorum
        // may not determine the value of a slot inherited from earlier ballots. `isDecided` is true once every
        // inherited slot has been proposed again.
        let isDecided = isServing && leadership.nextSlot > leadership.inheritedThrough
        if isDecided, known != nil || leadership.promisedThrough.rawValue == .max { return }
        if let known {
            // Replace this sender's earlier promise. The sender cannot have accepted a value under a lower ballot since
            // then, but it may have lost values to corruption or learned chosen ones.
            leadership.replies[known].promise = promise
        } else {
            leadership.replies.append(PromiseReply(identity: sender, promise: promise))
            leadership.promisesTick = nil
        }
        if let index = peerIndex(of: sender.replica) { peers[index].lastHeard = now }
        if role == .candidate {
            leadIfPromised(into: &effects)
        } else {
            takeLatePromise(promise, into: &effects)
        }
    }

    /// Handles a rejection: a peer has promised a higher ballot.
    mutating func receiveReject(_ promised: Ballot, into effects: inout Effects) {
        seen = max(seen, promised)
        guard role == .candidate || role == .leader, promised > leadership.ballot else { return }
        let wasLeader = role == .leader
        leaveRole(following: .none, ballot: self.promised, into: &effects)
        if wasLeader {
            // Either another replica leads now, or the rejection comes from a replica that promised a higher ballot in
            // its own failed campaign and has now reconnected. In the second case the cluster has no leader, although
            // the other peers still follow this replica, so start an election without waiting for the full timeout.
            isLeaderLost = true
            shortenElectionWait()
        } else {
            restartElectionWait()
        }
    }

    // MARK: Waiting for disks

    /// Whether this candidate's own promise is not durable yet. No other replica has promised its ballot.
    var awaitsOwnPromise: Bool { role == .candidate && durable < leadership.promiseToken }

    /// Whether this candidate can still expect to win.
    var isCampaigning: Bool { role == .candidate && now < lastContact.adding(milliseconds: electionWaitMilliseconds) }

    /// Repeats `prepare`, and polls the peers with a `preVote` for the same ballot. They answer that without a sync, so it
    /// serves as the heartbeat of a campaign in both directions.
    mutating func candidateTick(into effects: inout Effects) {
        guard !awaitsOwnPromise else {
            lastContact = now
            leadership.prepareDeadline = now.adding(milliseconds: configuration.retransmitMilliseconds)
            return
        }
        electionTick(into: &effects)
        guard role == .candidate, now >= leadership.prepareDeadline else { return }
        sendPrepare(into: &effects)
        if isCampaigning { sendPreVotes(for: leadership.ballot, into: &effects) }
        // The membership may have changed since the last promise.
        leadIfPromised(into: &effects)
    }

    /// Restarts the election timer once a quorum has reported that it is syncing its promises, or has sent them. The
    /// voters of a later membership do not count, because they may be unable to promise yet.
    mutating func noteSupport(of voter: ReplicaIdentity) {
        if !leadership.supporters.contains(voter) { leadership.supporters.append(voter) }
        let membership = memberships[ruleIndex(at: firstSlotToLead)].membership
        let count = (leadership.supporters + [configuration.identity]).count { membership.voterIndex(of: $0) != nil }
        guard count >= membership.quorumCount else { return }
        leadership.supporters = []
        lastContact = now
    }
}
