package import CoreTypes
internal import DequeModule

/// Progress of messages that take a long time to transmit, because they are large or the network is slow.
extension ConsensusReplica {
    /// Called when part of a large message has been received from a peer or sent to it.
    ///
    /// Incoming bytes count as contact, like a complete message, so that the sender is not presumed dead during a long
    /// transfer. Progress also postpones retries, because the awaited response may be the message in transit, and a
    /// retry would only queue more data on the same connection.
    package mutating func transferProgressed(_ direction: TransferDirection, with replica: ReplicaID) {
        guard let index = peerIndex(of: replica), index != ownIndex else { return }
        switch direction {
        case .outgoing: peers[index].sendingTick = now
        case .incoming:
            peers[index].arrivingTick = now
            // Count partial data as contact with the peer only if a complete message has already arrived from it in
            // this ballot. Partial data alone does not show which leader the peer follows.
            if peers[index].lastHeard != nil { peers[index].lastHeard = now }
            if role == .follower, leader == replica, !isLeaderLost { lastContact = now }
            if catchUp.asked != nil, catchUp.askedPeer == replica, catchUp.patience > 0 {
                catchUp.patience -= 1
                extendFetch()
            }
        }
    }

    /// Shortens the pipeline while every quorum of live voters needs a link that is saturated.
    ///
    /// The slots in flight already keep those links busy. Further slots would only lengthen their queues, and so delay
    /// retransmissions, commit announcements and a leadership transfer.
    mutating func followBacklog() {
        let (known, since) = (peers, now.rawValue - min(now.rawValue, configuration.retransmitMilliseconds))
        func isIdle(_ index: Int) -> Bool { known[index].sendingTick?.rawValue ?? 0 <= since }
        func isAlive(_ index: Int) -> Bool {
            known[index].lastHeard.map { now < $0.adding(milliseconds: electionTimeoutMilliseconds) } ?? false
        }
        let isSaturated = !known.indices.allSatisfy(isIdle) && !isQuorumEverywhere { isIdle($0) && isAlive($0) }
        func isSpare(_ index: Int) -> Bool { isIdle(index) && known[index].lastHeard?.rawValue ?? 0 > since }
        let limit = leadership.backlogSlotCountMax
        if limit == .max {
            if isSaturated { leadership.backlogSlotCountMax = max(unchosenSlotCount, Self.backlogSlotCountMin) }
        } else if leadership.stalledSlot != firstOpenSlot || isQuorumEverywhere(isSpare) {
            // A broken link is idle too, so the limit changes only gradually, and only while slots are chosen or idle
            // links carry heartbeats. In that case the slots wait for slow disks, which can sync many more at once.
            let next = isSaturated ? max(limit - 1, Self.backlogSlotCountMin) : limit + limit / 4
            leadership.backlogSlotCountMax = next > configuration.windowSlotCountMax ? .max : next
        }
    }

    /// Enough slots to overlap transmission, sync and acknowledgement.
    private static let backlogSlotCountMin: UInt64 = 8

    /// Whether saturated links keep this leader from proposing until a slot is chosen.
    package var isBacklogged: Bool { unchosenSlotCount >= leadership.backlogSlotCountMax }

    /// The slots that this leader has proposed after the chosen prefix.
    private var unchosenSlotCount: UInt64 {
        leadership.nextSlot.rawValue - min(firstOpenSlot, leadership.nextSlot).rawValue
    }

    /// Whether this leader's `accept` for a slot may still wait on a busy link. A copy would arrive even later.
    func isInTransit(_ slot: Slot, to replica: ReplicaID) -> Bool {
        guard role == .leader, isLinkBusy(to: replica), let index = peerIndex(of: replica) else { return false }
        return peers[index].sent.contains { $0.slot == slot }
    }

    /// Whether the link to a peer is working off a backlog.
    package func isLinkBusy(to replica: ReplicaID) -> Bool {
        guard let index = peerIndex(of: replica), let tick = peers[index].sendingTick else { return false }
        return now < tick.adding(milliseconds: configuration.retransmitMilliseconds)
    }

    /// Whether a value is arriving from a peer. A slot that seems to be missing may be that value, because the
    /// announcement that a slot is chosen can overtake its value.
    func isValueArriving(from replica: ReplicaID) -> Bool {
        guard let index = peerIndex(of: replica), let tick = peers[index].arrivingTick else { return false }
        return now.rawValue < tick.rawValue + configuration.retransmitMilliseconds
    }
}

extension Message {
    /// The value whose bytes are the message's payload, if it has one.
    package var carriedValue: (slot: Slot, value: ValueDescriptor)? {
        switch self {
        case .accept(let accept): (accept.slot, accept.value)
        case .learn(let learn): (learn.slot, learn.value)
        case .held(let slot, _, let value): (slot, value)
        case .preVote, .preVoteReply, .prepare, .promise, .reject, .lead, .accepted, .chosen, .heartbeat,
            .heartbeatReply, .fetch, .unavailable, .fetchAccepted, .readIndex, .readIndexReply, .askLease, .lease,
            .voted, .poll, .pollReply:
            nil
        }
    }
}

/// The direction of a transfer between this replica and a peer.
package enum TransferDirection: Hashable, Sendable {
    case incoming
    case outgoing
}
