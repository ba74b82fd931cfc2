package import CoreTypes

/// Who votes on what.
///
/// A membership chosen in slot s is in force from slot s + `membershipDelaySlotCount`, and nobody proposes in a slot
/// that lies further ahead of its own applied prefix than that, so whoever proposes in a slot knows its membership
/// (Lamport, *Paxos Made Simple*, §3, where the delay is called alpha).
extension ConsensusReplica {
    /// Slots the window must have places for: what an acceptor accepts ahead of the prefix, and what it may find on
    /// its disk, where the recorded prefix lies behind by up to a delay.
    static func windowSlotCount(configuration: Configuration, recovered: RecoveredState) -> Int {
        let regular = 4 * configuration.membershipDelaySlotCount
        let last = recovered.accepted.last?.slot ?? recovered.chosenThrough
        let found = Int(clamping: last.rawValue - min(last, recovered.chosenThrough).rawValue)
        return max(regular, found)
    }

    /// The last slot that this acceptor accepts anything in.
    var lastAcceptableSlot: Slot {
        Slot(rawValue: chosenThrough.rawValue + 3 * UInt64(configuration.membershipDelaySlotCount))
    }

    /// The last slot whose membership is known for certain.
    var lastGovernedSlot: Slot {
        Slot(rawValue: appliedThrough.rawValue + UInt64(configuration.membershipDelaySlotCount))
    }

    /// Puts what the disk said into the window.
    mutating func restoreWindow(_ recovered: RecoveredState) {
        for found in recovered.accepted where window.contains(found.slot) {
            window[found.slot] = SlotEntry(
                ballot: found.ballot, value: found.value, token: .none, votes: 0,
                state: found.isWhole ? .accepted : .faulty, isChosen: false)
            guard found.newerBallotMax != nil else { continue }
            window[found.slot].state = .unknown
            uncertain.append(found)
        }
        for range in recovered.unknown {
            var slot = max(range.first, chosenThrough.next)
            while slot <= range.last, window.contains(slot) {
                if window[slot].state == .faulty { window[slot] = .empty }
                window[slot].state = .unknown
                slot = slot.next
            }
        }
    }

    /// Recomputes what follows from `memberships`.
    mutating func membershipsDidChange() {
        let own = configuration.identity
        rules = memberships.map { scheduled in
            let index = scheduled.membership.voterIndex(of: own)
            return QuorumRule(
                firstSlot: scheduled.firstSlot, voterMask: scheduled.membership.voterMask,
                quorumCount: scheduled.membership.quorumCount, ownBit: index.map { 1 << UInt64($0) } ?? 0,
                leaseMilliseconds: scheduled.membership.leaseMilliseconds)
        }
        let firstVote = memberships.firstIndex { $0.membership.voterIndex(of: own) != nil }
        votesFrom = firstVote.map { $0 == 0 ? .none : memberships[$0].firstSlot }
        arrangePeers()
        updatePromisedThrough()
    }

    /// A replica that no membership known here names is told everything as long as it is connected, and counted nowhere: it
    /// may be about to become a member, or to learn that it is none any more. And it is listened to: others may have become
    /// members while this replica was away.
    mutating func arrangePeers() {
        let own = configuration.identity.replica
        var replicas: [ReplicaID] = []
        let members = memberships.reversed().flatMap { $0.membership.members.map(\.identity.replica) }
        for replica in members + [own] + connected where !replicas.contains(replica) { replicas.append(replica) }
        let known = peers
        guard replicas != known.map(\.replica) else { return }
        peers = replicas.map { replica in known.first { $0.replica == replica } ?? Peer(replica: replica) }
        ownIndex = peerIndex(of: own) ?? 0
        // They were counted by place.
        preVotes = 0
    }

    /// The membership in force for a slot.
    @inline(__always)
    func ruleIndex(at slot: Slot) -> Int {
        var index = rules.count - 1
        while index > 0, rules[index].firstSlot > slot { index -= 1 }
        return index
    }

    /// The replica at `chosenIn` changes the membership; see `Input.membershipChanged`.
    package mutating func membershipChanged(
        _ membership: Membership, chosenIn slot: Slot, into effects: inout Effects
    ) {
        let firstSlot = Slot(rawValue: slot.rawValue + UInt64(configuration.membershipDelaySlotCount))
        guard let last = memberships.last, last.firstSlot < firstSlot else { return }
        memberships.append(ScheduledMembership(firstSlot: firstSlot, membership: membership))
        membershipsDidChange()
    }

    /// Forgets memberships that no open slot is governed by.
    mutating func dropOldMemberships() {
        let before = memberships.count
        while memberships.count > 1, memberships[1].firstSlot <= appliedThrough.next { memberships.removeFirst() }
        if memberships.count < before { membershipsDidChange() }
    }

    /// True when this replica's promises and acceptances count somewhere, and it knows enough to make them: a
    /// readmitted one must have applied everything before its first vote.
    package var mayVote: Bool {
        guard !isFenced, let first = votesFrom else { return false }
        return first == .none || appliedThrough.next >= first
    }

    /// Whether this replica starts an election when there is no leader.
    ///
    /// It must know the membership of the next slot. A replica that has lost its store knows only an old one, in which it may
    /// even be the sole voter; its ballot would depose the real leader, and it could not propose.
    var mayLead: Bool { mayVote && knowsNextMembership && !shunned.contains(configuration.identity.replica) }

    var knowsNextMembership: Bool { chosenThrough < lastGovernedSlot }

    /// True when this replica and the peers for which `isIn` holds, each in the incarnation last heard, are a quorum in every
    /// membership that may be in force.
    ///
    /// - Parameter isIn: asked by place among `peers`, never of this replica.
    func isQuorumEverywhere(_ isIn: (Int) -> Bool) -> Bool {
        let own = configuration.identity
        for scheduled in memberships {
            var set: UInt64 = 0
            for (place, member) in scheduled.membership.members.enumerated() where member.isVoter {
                let identity = member.identity
                if identity.replica == own.replica {
                    if identity == own { set |= 1 << UInt64(place) }
                    continue
                }
                // Most of the time there is one membership, and the places are the same.
                let isSamePlace = place < peers.count && peers[place].replica == identity.replica
                guard let index = isSamePlace ? place : peerIndex(of: identity.replica), isIn(index),
                    peers[index].incarnation == identity.incarnation
                else { continue }
                set |= 1 << UInt64(place)
            }
            if !scheduled.membership.isQuorum(set) { return false }
        }
        return true
    }

    /// Whether somebody votes on a slot that is open yet, in whatever incarnation.
    func isVoterSomewhere(_ replica: ReplicaID) -> Bool {
        memberships.contains { scheduled in
            scheduled.membership.members.contains { $0.isVoter && $0.identity.replica == replica }
        }
    }
}
