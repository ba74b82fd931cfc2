package import CoreTypes

/// Giving up the lead: on request, and when the own disk fails.
extension ConsensusReplica {
    /// Hands the lead to a replica, or to the most advanced one if `none`: nothing more is proposed, everything
    /// proposed is chosen, then the other one is told to ask (Ongaro, §3.10). If it does not lead within an election
    /// time-out, this replica goes on.
    package mutating func transferLeadership(to target: ReplicaID, into effects: inout Effects) {
        guard role == .leader, let replica = target == .none ? mostAdvancedPeer : target,
            replica != configuration.identity.replica, isVoter(replica)
        else { return }
        leadership.transferTarget = replica
        leadership.isTransferSent = false
        leadership.transferDeadline = now.adding(milliseconds: electionTimeoutMilliseconds)
        transferTick(into: &effects)
    }

    /// Tells the target to ask for the lead once everything proposed is chosen; gives up after a while. Who does not serve yet
    /// has proposed nothing that anyone waits for, and may never come to an end with what it inherited.
    mutating func transferTick(into effects: inout Effects) {
        guard role == .leader, leadership.transferTarget != .none else { return }
        if now >= leadership.transferDeadline {
            leadership.transferRefuser = leadership.transferTarget
            leadership.transferTarget = .none
        } else if !leadership.isTransferSent, !leadership.isServing || chosenThrough.next == leadership.nextSlot {
            leadership.isTransferSent = true
            announceChosen(into: &effects)
            effects.send.append(Envelope(to: leadership.transferTarget, .lead(ballot: leadership.ballot)))
        }
    }

    /// The leader hands over. Who lags far behind or has no room does not take the lead: all writes would wait for it. Who
    /// is shunned takes it only from a leader without a vote.
    mutating func receiveLead(_ ballot: Ballot, from sender: ReplicaIdentity, into effects: inout Effects) {
        guard ballot == promised, ballot.replica == sender.replica, role == .follower, hasRoom,
            mayLead || mayVote && !hasVote(sender), !isFar(chosenThrough, behind: catchUp.target)
        else { return }
        campaign(into: &effects)
    }

    /// The own log failed for good: this replica leads, promises and accepts nothing any more in this life. Its leader
    /// role goes to a peer without waiting for a time-out.
    package mutating func storageFailed(into effects: inout Effects) {
        guard !isFenced else { return }
        isFenced = true
        if role == .leader, let replica = mostAdvancedPeer {
            effects.send.append(Envelope(to: replica, .lead(ballot: leadership.ballot)))
        }
        if role != .follower { leaveRole(following: .none, ballot: promised, into: &effects) }
    }

    private func isVoter(_ replica: ReplicaID) -> Bool {
        memberships.last?.membership.members.contains { $0.identity.replica == replica && $0.isVoter } ?? false
    }

    /// In the incarnation last heard: one whose directory is new may acknowledge, and cannot lead.
    private func hasVote(_ peer: Peer) -> Bool {
        guard let incarnation = peer.incarnation else { return isVoter(peer.replica) }
        return hasVote(ReplicaIdentity(replica: peer.replica, incarnation: incarnation))
    }

    private func hasVote(_ identity: ReplicaIdentity) -> Bool {
        memberships.last?.membership.voterIndex(of: identity) != nil
    }

    /// The voter heard lately that has acknowledged most, and has not just let a hand-over pass.
    ///
    /// A leader without a vote turns to the shunned if there is nobody else, or one of the others has let it pass: only a voter
    /// changes the membership, and it is a change that gives others a vote.
    private var mostAdvancedPeer: ReplicaID? {
        let since = now.rawValue - min(now.rawValue, electionTimeoutMilliseconds)
        let heard = peers.indices.filter {
            $0 != ownIndex && hasVote(peers[$0]) && (peers[$0].lastHeard?.rawValue ?? 0) >= since
        }
        let refuser = leadership.transferRefuser
        var able = heard.filter { !shunned.contains(peers[$0].replica) }
        if !hasVote(configuration.identity), able.count < heard.count,
            able.isEmpty || able.contains(where: { peers[$0].replica == refuser })
        {
            able = heard.filter { shunned.contains(peers[$0].replica) }
        }
        func isBetter(_ left: Peer, _ right: Peer) -> Bool {
            if left.replica == refuser || right.replica == refuser { return right.replica == refuser }
            if left.acceptedThrough != right.acceptedThrough { return left.acceptedThrough > right.acceptedThrough }
            return left.replica < right.replica
        }
        return able.min { isBetter(peers[$0], peers[$1]) }.map { peers[$0].replica }
    }
}
