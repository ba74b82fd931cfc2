package import CoreTypes

/// Giving up leadership, on request or after a local disk failure.
extension ConsensusReplica {
    /// How long a transfer waits for the proposals in flight. That costs little, because later writes wait for them anyway.
    private static let drainMillisecondsMax: UInt64 = 10_000

    /// Transfers leadership to `target`, or to the most up-to-date voter if `target` is `none` (Ongaro, §3.10). The
    /// leader stops proposing, waits until all its proposals are chosen, and then tells the target to campaign. If the
    /// target does not take over within an election timeout after that, this leader resumes. A target with a slow disk can
    /// still take over later. A repeated request does not extend the pause.
    package mutating func transferLeadership(to target: ReplicaID, into effects: inout Effects) {
        guard role == .leader, let replica = target == .none ? mostAdvancedPeer : target,
            replica != configuration.identity.replica, isVoter(replica)
        else { return }
        if replica != leadership.transferTarget {
            leadership.transferDeadline = now.adding(milliseconds: Self.drainMillisecondsMax)
        }
        leadership.transferTarget = replica
        leadership.isTransferSent = false
        transferTick(into: &effects)
    }

    /// Asks the most up-to-date voter to campaign at once. The leader neither pauses nor waits for its proposals, so a lost
    /// or declined offer costs nothing. The successor recovers those proposals as after a failure.
    package func offerLeadership(into effects: inout Effects) {
        guard role == .leader, let replica = mostAdvancedPeer else { return }
        effects.send.append(Envelope(to: replica, .lead(ballot: leadership.ballot)))
    }

    /// Tells the transfer target to campaign once all proposals are chosen, or abandons the transfer at its deadline. A
    /// leader that is not serving yet does not wait: no client awaits its proposals, and it may never finish recovering
    /// the inherited slots.
    mutating func transferTick(into effects: inout Effects) {
        guard role == .leader, leadership.transferTarget != .none else { return }
        if now >= leadership.transferDeadline {
            leadership.transferRefuser = leadership.transferTarget
            leadership.transferTarget = .none
        } else if !leadership.isTransferSent, !leadership.isServing || chosenThrough.next == leadership.nextSlot {
            leadership.isTransferSent = true
            leadership.transferDeadline = min(
                leadership.transferDeadline, now.adding(milliseconds: electionTimeoutMilliseconds))
            announceChosen(into: &effects)
            effects.send.append(Envelope(to: leadership.transferTarget, .lead(ballot: leadership.ballot)))
        }
    }

    /// Handles the leader's request to take over. A replica that lags far behind or has no log space declines, because
    /// all writes would wait for it. A replica in `barredLeaders` accepts only if the leader has no vote.
    mutating func receiveLead(_ ballot: Ballot, from sender: ReplicaIdentity, into effects: inout Effects) {
        guard ballot == promised, ballot.replica == sender.replica, role == .follower, hasRoom,
            mayLead || mayVote && !hasVote(sender), !isFar(chosenThrough, behind: catchUp.target)
        else { return }
        campaign(into: &effects)
    }

    /// Called when the local log fails permanently. The replica does not lead, promise or accept again in this process
    /// run. A leader tells a peer to take over, so that the cluster need not wait for an election timeout.
    package mutating func storageFailed(into effects: inout Effects) {
        guard !isFenced else { return }
        isFenced = true
        offerLeadership(into: &effects)
        if role != .follower { leaveRole(following: .none, ballot: promised, into: &effects) }
    }

    private func isVoter(_ replica: ReplicaID) -> Bool {
        memberships.last?.membership.members.contains { $0.identity.replica == replica && $0.isVoter } ?? false
    }

    /// Whether a peer votes in its last known incarnation. A peer with a new data directory may acknowledge slots, but
    /// cannot lead.
    private func hasVote(_ peer: Peer) -> Bool {
        guard let incarnation = peer.incarnation else { return isVoter(peer.replica) }
        return hasVote(ReplicaIdentity(replica: peer.replica, incarnation: incarnation))
    }

    private func hasVote(_ identity: ReplicaIdentity) -> Bool {
        memberships.last?.membership.voterIndex(of: identity) != nil
    }

    /// The best target for a leadership transfer: the voter in recent contact that has acknowledged the most slots. The
    /// target of the last failed transfer ranks last.
    ///
    /// The voters in `barredLeaders` are normally excluded. A leader that is no longer a voter falls back to them if
    /// there is no other voter, or if a transfer to another voter has failed. Some voter must take over, because only a
    /// voter can change the membership, and only a membership change can make other replicas voters.
    private var mostAdvancedPeer: ReplicaID? {
        let since = now.rawValue - min(now.rawValue, electionTimeoutMilliseconds)
        let heard = peers.indices.filter {
            $0 != ownIndex && hasVote(peers[$0]) && (peers[$0].lastHeard?.rawValue ?? 0) >= since
        }
        let refuser = leadership.transferRefuser
        var able = heard.filter { !barredLeaders.contains(peers[$0].replica) }
        if !hasVote(configuration.identity), able.count < heard.count,
            able.isEmpty || able.contains(where: { peers[$0].replica == refuser })
        {
            able = heard.filter { barredLeaders.contains(peers[$0].replica) }
        }
        func isBetter(_ left: Peer, _ right: Peer) -> Bool {
            if left.replica == refuser || right.replica == refuser { return right.replica == refuser }
            if left.acceptedThrough != right.acceptedThrough { return left.acceptedThrough > right.acceptedThrough }
            return left.replica < right.replica
        }
        return able.min { isBetter(peers[$0], peers[$1]) }.map { peers[$0].replica }
    }
}
