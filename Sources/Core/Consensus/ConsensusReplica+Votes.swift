package import CoreTypes
internal import DequeModule

/// An acceptor's statement that each slot through `through` is durable in its log under `ballot`, or is known to be chosen.
struct Vote: Hashable, Sendable {
    var ballot = Ballot.none
    var through = Slot.none

    /// The last slot that the vote covers under a ballot.
    func through(in wanted: Ballot) -> Slot { ballot == wanted ? through : .none }
}

/// Other replicas may have learned the slots through `slot` before heartbeat round `round` began.
struct RoundVote: Hashable, Sendable {
    var round: UInt64 = 0
    var slot = Slot.none
}

/// Learning from shared votes, without waiting for the leader's announcement. The article *Consensus* has the proofs.
///
/// Invariant: no replica learns a slot under a ballot before that ballot's leader has chosen it or shared its own vote for it.
extension ConsensusReplica {
    /// Records that a replica's clients wait for a slot, so that the acceptors send it their votes.
    package mutating func noteOrigin(_ replica: ReplicaID, of slot: Slot) {
        guard let index = peerIndex(of: replica), index != ownIndex else { return }
        peers[index].awaitedSlot = max(peers[index].awaitedSlot, slot)
    }

    // MARK: The acceptor

    /// Extends this replica's vote over the slots that have become durable, and sends it to the replicas that can use it.
    mutating func shareVote(into effects: inout Effects) {
        guard mayShareVote else { return }
        let former = max(chosenThrough, vote.through(in: promised))
        var slot = former
        // The membership of the slot after a read index must be known.
        while slot < window.lastUsed, slot.next < lastGovernedSlot, holds(slot.next),
            window[slot.next].token <= durable
        {
            slot = slot.next
        }
        guard slot > former else { return }
        var isUsed = leaderVote > .none
        for index in peers.indices where wantsVote(index, after: former) {
            effects.send.append(Envelope(to: peers[index].replica, .voted(ballot: promised, through: slot)))
            isUsed = true
        }
        guard isUsed else { return }
        if role == .leader, former == chosenThrough { leadership.voteTick = now }
        vote = Vote(ballot: promised, through: slot)
        voteLimit = max(voteLimit, slot)
    }

    private var mayShareVote: Bool {
        guard peers.count > 1, mayVote, durable >= voterToken else { return false }
        guard role == .leader else { return role == .follower && leader != .none && !holdsVotes }
        return sharesVotes && rules.count == 1 && !hasLeases && knowsWhatWasChosen
    }

    /// A replica that is a quorum together with the leader needs only the leader's vote. Any other needs those of a quorum,
    /// and gets them only while its clients wait.
    private func wantsVote(_ index: Int, after slot: Slot) -> Bool {
        guard index != ownIndex, peers[index].replica != leader else { return false }
        return isQuorumWithLeader(peers[index].replica) ? role == .leader : peers[index].awaitedSlot > slot
    }

    func isQuorumWithLeader(_ replica: ReplicaID) -> Bool {
        rules[0].quorumCount <= 2 && isVoterSomewhere(replica)
    }

    private func holds(_ slot: Slot) -> Bool { window[slot].state == .accepted && window[slot].ballot == promised }

    // MARK: The learner

    mutating func receiveVoted(_ ballot: Ballot, through slot: Slot, index: Int, into effects: inout Effects) {
        guard ballot >= peers[index].vote.ballot, slot > peers[index].vote.through(in: ballot) else { return }
        peers[index].vote = Vote(ballot: ballot, through: slot)
        learnFromVotes(into: &effects)
    }

    /// The last slot for which the leader that this replica follows has shared its vote.
    private var leaderVote: Slot { peerIndex(of: leader).map { peers[$0].vote.through(in: promised) } ?? .none }

    /// Shares a follower's vote, and advances its chosen prefix over the slots that have a quorum of votes with the leader's.
    /// The engine must call it when it clears `holdsVotes`.
    package mutating func learnFromVotes(into effects: inout Effects) {
        guard role == .follower else { return }
        shareVote(into: &effects)
        let last = min(leaderVote, window.lastUsed, lastGovernedSlot)
        var slot = chosenThrough.next
        while slot <= last, holds(slot), hasQuorumOfVotes(for: slot) {
            window[slot].isChosen = true
            slot = slot.next
        }
        if slot > chosenThrough.next { learnAnnounced(into: &effects) }
    }

    private func hasQuorumOfVotes(for slot: Slot) -> Bool {
        let count = voterCount(at: slot) { index in
            (index == ownIndex ? vote : peers[index].vote).through(in: promised) >= slot
        }
        return count >= rules[ruleIndex(at: slot)].quorumCount
    }

    /// Counts the voters of a slot that `isIn` selects by their index in `peers`. Other incarnations do not count.
    private func voterCount(at slot: Slot, where isIn: (Int) -> Bool) -> Int {
        memberships[ruleIndex(at: slot)].membership.members.count { member in
            guard member.isVoter, let index = peerIndex(of: member.identity.replica) else { return false }
            let incarnation = index == ownIndex ? configuration.identity.incarnation : peers[index].incarnation
            return incarnation == member.identity.incarnation && isIn(index)
        }
    }

    // MARK: The leader

    /// The last slot that any replica can have learned under this leader's ballot.
    var learnableThrough: Slot { max(chosenThrough, vote.through(in: promised)) }

    /// Whether `learnableThrough` is chosen, or will probably be soon. A read would otherwise wait for the followers' disks.
    var isVoteTimely: Bool {
        learnableThrough == chosenThrough
            || sharesVotes && now < leadership.voteTick.adding(milliseconds: 2 * configuration.retransmitMilliseconds)
    }

    /// Whether a peer learns the whole chosen prefix from its own vote and this leader's, and so needs no announcement.
    func learnsByItself(_ peer: Peer) -> Bool {
        min(vote.through(in: promised), peer.acceptedThrough) >= chosenThrough && isQuorumWithLeader(peer.replica)
    }

    /// Called when a heartbeat round begins.
    mutating func noteVoteOfRound() {
        guard learnableThrough > max(chosenThrough, leadership.unsettledRounds.last?.slot ?? .none) else { return }
        leadership.unsettledRounds.append(RoundVote(round: leadership.round, slot: learnableThrough))
    }

    /// Called when the leader's chosen prefix has advanced.
    mutating func settleRounds(into effects: inout Effects) {
        leadership.voteTick = now
        guard !leadership.unsettledRounds.isEmpty else { return }
        while let first = leadership.unsettledRounds.first, first.slot <= chosenThrough {
            leadership.unsettledRounds.removeFirst()
        }
        confirmRounds(into: &effects)
    }

    /// Whether this leader has chosen every slot that any replica had learned under its ballot when a round began.
    ///
    /// It has if it has chosen all that it had voted for, or if every quorum includes a voter that has since reported that it
    /// shared no later vote.
    func isSettled(round: UInt64) -> Bool {
        guard let first = leadership.unsettledRounds.first, first.round <= round else { return true }
        let rule = rules[ruleIndex(at: chosenThrough.next)]
        let denialCount = voterCount(at: chosenThrough.next) { index in
            index != ownIndex && peers[index].voteLimit.round >= round && peers[index].voteLimit.slot <= chosenThrough
        }
        return denialCount > rule.voterMask.nonzeroBitCount - rule.quorumCount
    }
}
