package import CoreTypes

/// Leader election: failure detection, pre-vote and role changes.
extension ConsensusReplica {
    /// Starts the replica. Call it once, before any other input. A sole voter campaigns immediately.
    package mutating func start(at tick: Tick, into effects: inout Effects) {
        now = tick
        leaderTick = tick
        restartElectionWait()
        if isSoleVoter, knowsNextMembership { campaign(into: &effects) }
    }

    /// Whether this replica's vote alone is a quorum for the next slot to be chosen. Other replicas may vote on later
    /// slots, but they need this slot first.
    var isSoleVoter: Bool {
        let membership = memberships[ruleIndex(at: chosenThrough.next)].membership
        return mayVote && membership.quorumCount == 1 && membership.voterIndex(of: configuration.identity) != nil
    }

    // MARK: Waiting

    /// Restarts the election timer with a new random timeout.
    mutating func restartElectionWait() {
        lastContact = now
        electionWaitMilliseconds =
            electionTimeoutMilliseconds + handicapMilliseconds
            + jitter(below: configuration.electionJitterMilliseconds)
    }

    /// Restarts the election timer with a delay just long enough to keep two replicas from starting elections
    /// simultaneously.
    mutating func shortenElectionWait() {
        lastContact = now
        electionWaitMilliseconds = 1 + handicapMilliseconds + jitter(below: configuration.disconnectJitterMilliseconds)
    }

    /// The extra election delay of a replica with a lower priority.
    private var handicapMilliseconds: UInt64 {
        UInt64(7 - min(7, configuration.priority)) * configuration.priorityStepMilliseconds
    }

    private mutating func jitter(below bound: UInt64) -> UInt64 {
        bound == 0 ? 0 : generator.next() % bound
    }

    /// Called when the connection to a peer breaks. If the peer is the leader, an election starts without the full
    /// timeout.
    package mutating func peerDisconnected(_ replica: ReplicaID, into effects: inout Effects) {
        connected.removeAll { $0 == replica }
        arrangePeers()
        guard role == .follower, leader == replica, replica != .none else { return }
        isLeaderLost = true
        shortenElectionWait()
    }

    /// Starts a pre-vote when the election timer of a follower or candidate expires.
    mutating func electionTick(into effects: inout Effects) {
        guard mayLead, now.rawValue >= lastContact.rawValue + electionWaitMilliseconds else { return }
        if !hasRoom, mayOthersLead { return restartElectionWait() }
        askForPreVotes(into: &effects)
    }

    /// Whether this replica should still leave the election to a better-suited replica. False after five election
    /// timeouts without a leader.
    private var mayOthersLead: Bool {
        now.rawValue < leaderTick.rawValue + 5 * electionTimeoutMilliseconds
    }

    /// Steps down without a leadership transfer. Used when this leader is missing values and has no log space to store
    /// them, which makes a transfer impossible.
    package mutating func resign(into effects: inout Effects) {
        guard role == .leader, peers.count > 1 else { return }
        leaveRole(following: .none, ballot: promised, into: &effects)
        leaderTick = now
        restartElectionWait()
    }

    // MARK: Pre-vote

    /// Asks the peers whether an election would succeed, without changing their state (Ongaro, §9.6).
    private mutating func askForPreVotes(into effects: inout Effects) {
        if isSoleVoter { return campaign(into: &effects) }
        let ballot = nextBallot
        if role != .preCandidate {
            leaveRole(following: .none, ballot: promised, into: &effects)
            role = .preCandidate
        }
        preVotes = 0
        preVoteBallot = ballot
        if isLeaderLost { shortenElectionWait() } else { restartElectionWait() }
        sendPreVotes(for: ballot, into: &effects)
    }

    func sendPreVotes(for ballot: Ballot, into effects: inout Effects) {
        for (index, peer) in peers.enumerated() where index != ownIndex {
            effects.send.append(
                Envelope(to: peer.replica, .preVote(ballot: ballot, chosenThrough: chosenThrough)))
        }
    }

    /// Whether a chosen prefix that ends at `slot` lags one that ends at `other` by more than the membership delay.
    /// Up-to-date replicas never differ by that much.
    package func isFar(_ slot: Slot, behind other: Slot) -> Bool {
        slot.rawValue + UInt64(configuration.membershipDelaySlotCount) < other.rawValue
    }

    /// This replica's ballot in the round after the highest one seen.
    var nextBallot: Ballot { Ballot(round: seen.round + 1, replica: configuration.identity.replica) }

    /// The most by which one message can raise the highest ballot round that this replica has seen.
    static let roundStepMax: UInt64 = 1 << 32

    /// Limits how far one message can raise the highest ballot round seen. Otherwise a faulty peer could use up all
    /// round numbers with one message, after which no replica could be elected.
    ///
    /// - Returns: false if the ballot is too far ahead, and its message must be dropped. A legitimate ballot gets
    ///   through after a few retransmissions, because each dropped message still raises `seen` by `roundStepMax`.
    mutating func approach(_ ballot: Ballot) -> Bool {
        let limit = seen.round + Self.roundStepMax
        guard ballot.round > limit else { return true }
        seen = Ballot(round: limit, replica: ballot.replica)
        return false
    }

    /// Handles a pre-vote request. A replica grants it if it would promise the ballot, has also lost contact with the
    /// leader, and can send the slots that the requester is missing.
    ///
    /// All writes wait while a new leader fetches its missing slots. So a replica that could lead instead refuses a
    /// requester that lags far behind, as long as `mayOthersLead` holds.
    mutating func receivePreVote(
        _ ballot: Ballot, chosenThrough slot: Slot, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        guard ballot.replica == sender.replica else { return }
        // This replica may not vote yet. To become a voter it may have to apply slots that the requester knows to be
        // chosen, so it must fetch those slots even when there is no leader.
        if !mayVote, slot > announcedThrough {
            catchUp.target = slot
            requestMissing(preferring: sender.replica, into: &effects)
        }
        // Only a replica whose log has failed stays silent. A replica that is about to become a voter does reply,
        // because it may vote once a leader has filled the slots before the new membership becomes active.
        guard !isFenced else { return }
        // This is the poll of the candidate that this replica has promised.
        if ballot == promised, role == .follower, leader == .none { lastContact = now }
        let isLeaderAlive =
            role == .leader || isCampaigning
            || leader != .none && !isLeaderLost && leader != sender.replica
                && now.rawValue < lastContact.rawValue + electionTimeoutMilliseconds
        let isGranted =
            ballot > promised && !isLeaderAlive && slot.next >= firstRetainedSlot
            && !(mayLead && hasRoom && mayOthersLead && isFar(slot, behind: chosenThrough))
        effects.send.append(
            Envelope(
                to: sender.replica, .preVoteReply(ballot: ballot, isGranted: isGranted, promised: promised)))
    }

    mutating func receivePreVoteReply(
        _ ballot: Ballot, isGranted: Bool, promised: Ballot, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        seen = max(seen, promised)
        if role == .candidate, promised == leadership.ballot { noteSupport(of: sender) }
        guard role == .preCandidate, ballot == preVoteBallot, let index = peerIndex(of: sender.replica) else { return }
        guard isGranted else {
            // The peer has promised a higher ballot, so retry above it. This terminates because ballots increase.
            if promised >= ballot { askForPreVotes(into: &effects) }
            return
        }
        preVotes |= 1 << UInt64(index)
        let votes = preVotes
        if isQuorumEverywhere({ votes & (1 << UInt64($0)) != 0 }) { campaign(into: &effects) }
    }

    // MARK: Roles

    /// Follows the leader of `ballot`, which must be at least `promised`.
    mutating func follow(_ ballot: Ballot, into effects: inout Effects) {
        if role != .follower || leader != ballot.replica || ballot > promised {
            leaveRole(following: ballot.replica, ballot: ballot, into: &effects)
        }
        isLeaderLost = false
        lastContact = now
        leaderTick = now
        // Draw a new election timeout if the current one is outside the normal range. That happens if it was shortened
        // after the leader was lost, or if the base timeout has changed since it was drawn.
        let longest = electionTimeoutMilliseconds + handicapMilliseconds + configuration.electionJitterMilliseconds
        if !(electionTimeoutMilliseconds...longest).contains(electionWaitMilliseconds) { restartElectionWait() }
    }

    /// Becomes a follower. Values that were proposed but not chosen stay accepted, and another leader may still choose
    /// them.
    mutating func leaveRole(following leader: ReplicaID, ballot: Ballot, into effects: inout Effects) {
        promised = max(promised, ballot)
        seen = max(seen, promised)
        failReads(into: &effects)
        (lease, leaseRequest) = (nil, nil)
        role = .follower
        self.leader = leader
        leadership.transferTarget = .none
        effects.role = roleState
    }

    /// The index of a replica in `peers`.
    func peerIndex(of replica: ReplicaID) -> Int? { peers.firstIndex { $0.replica == replica } }

    /// Records the incarnation of a message's sender, and returns its index in `peers`. Returns nil for an unknown
    /// sender.
    mutating func heard(from sender: ReplicaIdentity) -> Int? {
        guard let index = peerIndex(of: sender.replica), index != ownIndex else { return nil }
        if peers[index].incarnation != sender.incarnation {
            peers[index].begin(at: leadership.nextSlot, now: now)
            peers[index].incarnation = sender.incarnation
        }
        return index
    }
}
