package import CoreTypes

/// Reconfiguration: which replicas vote on which slots.
///
/// A membership chosen in slot s becomes active in slot s + `membershipDelaySlotCount`. No leader proposes further
/// ahead of its applied prefix than that delay, so a leader knows the membership of every slot that it proposes
/// (Lamport, *Paxos Made Simple*, §3, where the delay is called alpha).
extension ConsensusReplica {
    /// The number of slots that `window`, the in-memory buffer of slots after the chosen prefix, must hold. It needs
    /// room for the slots that an acceptor accepts ahead of the chosen prefix. It also needs room for the slots
    /// recovered from disk, where the chosen prefix recorded in the log lags the real one by up to one membership
    /// delay.
    static func windowSlotCount(configuration: Configuration, recovered: RecoveredState) -> Int {
        let regular = 4 * configuration.membershipDelaySlotCount
        let last = recovered.accepted.last?.slot ?? recovered.chosenThrough
        let found = Int(clamping: last.rawValue - min(last, recovered.chosenThrough).rawValue)
        return max(regular, found)
    }

    /// The last slot in which this acceptor accepts a value.
    package var lastAcceptableSlot: Slot {
        Slot(rawValue: chosenThrough.rawValue + 3 * UInt64(configuration.membershipDelaySlotCount))
    }

    /// The last slot whose membership is known for certain.
    var lastGovernedSlot: Slot {
        Slot(rawValue: appliedThrough.rawValue + UInt64(configuration.membershipDelaySlotCount))
    }

    /// Fills the window with the entries recovered from disk.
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

    /// Recomputes the state that is derived from `memberships`.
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

    /// Rebuilds `peers` from the members and the connected replicas.
    ///
    /// A connected non-member receives all messages but counts towards no quorum. It may be about to become a member,
    /// or may need to learn that it was removed. Its messages are processed too, because it may have become a member
    /// while this replica was offline.
    mutating func arrangePeers() {
        let own = configuration.identity.replica
        var replicas: [ReplicaID] = []
        let members = memberships.reversed().flatMap { $0.membership.members.map(\.identity.replica) }
        for replica in members + [own] + connected where !replicas.contains(replica) { replicas.append(replica) }
        let known = peers
        guard replicas != known.map(\.replica) else { return }
        peers = replicas.map { replica in known.first { $0.replica == replica } ?? Peer(replica: replica) }
        ownIndex = peerIndex(of: own) ?? 0
        // The pre-votes were recorded by index in `peers`, and the indices have changed.
        preVotes = 0
    }

    /// The index in `rules` and `memberships` of the membership that is active in a slot.
    @inline(__always)
    func ruleIndex(at slot: Slot) -> Int {
        var index = rules.count - 1
        while index > 0, rules[index].firstSlot > slot { index -= 1 }
        return index
    }

    /// Schedules the membership that was chosen in `slot`; see `Input.membershipChanged`.
    package mutating func membershipChanged(
        _ membership: Membership, chosenIn slot: Slot, into effects: inout Effects
    ) {
        let firstSlot = Slot(rawValue: slot.rawValue + UInt64(configuration.membershipDelaySlotCount))
        guard let last = memberships.last, last.firstSlot < firstSlot else { return }
        memberships.append(ScheduledMembership(firstSlot: firstSlot, membership: membership))
        membershipsDidChange()
    }

    /// Drops the memberships that are active only in applied slots.
    mutating func dropOldMemberships() {
        let before = memberships.count
        while memberships.count > 1, memberships[1].firstSlot <= appliedThrough.next { memberships.removeFirst() }
        if memberships.count < before { membershipsDidChange() }
    }

    /// Whether this replica may promise and vote. It must be a voter in a current or scheduled membership. A replica
    /// that joins or rejoins as a voter must also have applied every slot before the first slot on which it votes.
    package var mayVote: Bool {
        guard !isFenced, let first = votesFrom else { return false }
        return first == .none || appliedThrough.next >= first
    }

    /// Whether this replica starts an election when there is no leader.
    ///
    /// It must know the membership of the next slot. A replica that has lost its store knows only an old membership, in
    /// which it may even be the sole voter. If it campaigned, its ballot would depose the real leader, and it could not
    /// propose anything itself.
    var mayLead: Bool { mayVote && knowsNextMembership && !barredLeaders.contains(configuration.identity.replica) }

    var knowsNextMembership: Bool { chosenThrough < lastGovernedSlot }

    /// Whether this replica and the peers selected by `isIn` form a quorum in every membership that may be active. Each
    /// peer counts in its last known incarnation.
    ///
    /// - Parameter isIn: takes an index in `peers`. It is never called for this replica.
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
                // Fast path: usually there is only one membership, and a member has the same index in it as in `peers`.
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

    /// Whether any incarnation of a replica votes in a current or scheduled membership.
    func isVoterSomewhere(_ replica: ReplicaID) -> Bool {
        memberships.contains { scheduled in
            scheduled.membership.members.contains { $0.isVoter && $0.identity.replica == replica }
        }
    }
}
