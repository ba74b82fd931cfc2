package import CoreTypes
internal import DequeModule

/// Fetching chosen values from peers, and serving such fetches.
extension ConsensusReplica {
    /// The highest slot that a leader has announced as chosen, whether or not this replica has its value.
    package var announcedThrough: Slot { max(chosenThrough, catchUp.target) }

    /// Handles a peer's report that it has every slot through `slot`.
    ///
    /// The report is redundant while a leader is in contact. It matters after a reconfiguration: the voters that chose
    /// the last slots of the old membership may have no vote in the new one, and the new voters elect no leader until
    /// they learn of the new membership.
    package mutating func peerReportedChosen(through slot: Slot, from replica: ReplicaID, into effects: inout Effects) {
        guard Message.isPlausible(slot) else { return }
        if role == .leader, slot > leadership.promisedThrough, slot >= leadership.nextSlot {
            // This leader is still waiting for promises for the reported slot, yet the slot was chosen without it. The
            // voters that chose it may have been removed since, and would then never promise. Step down instead of
            // waiting forever.
            leaveRole(following: .none, ballot: promised, into: &effects)
            restartElectionWait()
        }
        let isLed = now.rawValue < leaderTick.rawValue + electionTimeoutMilliseconds
        guard !isLed, !isServing, slot > chosenThrough else { return }
        catchUp.target = max(catchUp.target, slot)
        requestMissing(preferring: replica, into: &effects)
    }

    /// Requests the first missing values, unless a fetch is already in flight.
    mutating func requestMissing(preferring peer: ReplicaID = .none, into effects: inout Effects) {
        guard catchUp.asked == nil, !isFenced, let slots = missingSlots else { return }
        let receiver = peer != .none && peer != configuration.identity.replica ? peer : nextDonor
        guard receiver != .none, !isValueArriving(from: receiver) else { return }
        catchUp.patience = CatchUp.patienceMax
        catchUp.asked = slots
        catchUp.askedPeer = receiver
        extendFetch()
        if let index = peerIndex(of: receiver) { (peers[index].fetchSlot, peers[index].fetchTick) = (slots.first, now) }
        effects.send.append(Envelope(to: receiver, .fetch(first: slots.first, last: slots.last)))
    }

    /// Restarts the timeout of the fetch in flight. It allows for a distant donor, or one with a slow disk.
    mutating func extendFetch() {
        let usual = peerIndex(of: catchUp.askedPeer).map { peers[$0].fetchMilliseconds } ?? 0
        catchUp.deadline = now.adding(milliseconds: configuration.retransmitMilliseconds + usual)
    }

    /// Times a peer's response, even if the fetch has timed out.
    mutating func noteResponse(with slot: Slot, from replica: ReplicaID) {
        guard let index = peerIndex(of: replica), peers[index].fetchSlot == slot else { return }
        peers[index].fetchSlot = .none
        peers[index].fetchMilliseconds = min(
            now.rawValue - peers[index].fetchTick.rawValue, 8 * configuration.retransmitMilliseconds)
    }

    /// Sends the pending fetch request again. Called when the backlog of unsynced log records has dropped from its
    /// limit. While the backlog was at the limit, the engine dropped fetch requests and received values, so the
    /// original fetch may never complete.
    package mutating func repeatFetch(into effects: inout Effects) {
        guard catchUp.asked != nil else { return }
        catchUp.asked = nil
        requestMissing(preferring: catchUp.askedPeer, into: &effects)
    }

    /// Requests the missing values from `peer`, instead of waiting for those that the leader is sending.
    package mutating func redirectFetch(to peer: ReplicaID, into effects: inout Effects) {
        guard role == .follower else { return }
        if catchUp.askedPeer == leader { catchUp.asked = nil }
        requestMissing(preferring: peer, into: &effects)
    }

    /// Whether the response to the fetch in flight may be arriving.
    var isFetchArriving: Bool {
        catchUp.asked != nil && catchUp.patience > 0 && isValueArriving(from: catchUp.askedPeer)
    }

    /// The first range of chosen slots whose values are missing locally. Corrupt slots take precedence.
    private var missingSlots: SlotRange? {
        if let damaged = catchUp.damaged.first {
            let end = Slot(rawValue: damaged.first.rawValue + UInt64(configuration.fetchSlotCountMax) - 1)
            return SlotRange(first: damaged.first, last: min(damaged.last, end))
        }
        let first = chosenThrough.next
        guard first <= catchUp.target else { return nil }
        var last = first
        while last < min(catchUp.target, window.lastUsed) {
            if isLearned(window[last.next], last.next) { return SlotRange(first: first, last: last) }
            last = last.next
        }
        return SlotRange(first: first, last: catchUp.target)
    }

    /// The next peer to fetch from, in round-robin order.
    private var nextDonor: ReplicaID {
        let start = peerIndex(of: catchUp.askedPeer) ?? 0
        for distance in 1...max(1, peers.count) {
            let index = (start + distance) % max(1, peers.count)
            if index < peers.count, index != ownIndex { return peers[index].replica }
        }
        return .none
    }

    /// Fetches from another peer when a response is overdue.
    mutating func catchUpTick(into effects: inout Effects) {
        if catchUp.asked != nil, now < catchUp.deadline { return }
        if catchUp.asked != nil {
            catchUp.asked = nil
            requestMissing(into: &effects)
            requestAccepted(into: &effects)
        } else {
            requestMissing(preferring: leader, into: &effects)
        }
    }

    /// Requests accepted values for the corrupt slots. Every replica that knows those slots to be chosen may have lost
    /// their values, while a replica that only accepted them may still have them.
    private mutating func requestAccepted(into effects: inout Effects) {
        guard let first = catchUp.damagedSlots.first(where: { $0.ballotMax != nil })?.slot, catchUp.asked != nil
        else { return }
        let limit = Slot(rawValue: first.rawValue + UInt64(configuration.fetchSlotCountMax) - 1)
        let last = min(limit, catchUp.damagedSlots.last?.slot ?? first)
        effects.send.append(Envelope(to: catchUp.askedPeer, .fetchAccepted(first: first, last: last)))
    }

    /// Repairs a chosen, locally corrupt slot with a value that a peer accepted under `ballot`.
    ///
    /// The slot's value was chosen in a ballot no higher than that of the corrupt local record. From the ballot in
    /// which a value is chosen onwards, every proposal for the slot has that value (*Paxos Made Simple*, P2c). So any
    /// value accepted under the local record's ballot, or a higher one, is the chosen value.
    mutating func repair(
        _ slot: Slot, _ value: ValueDescriptor, acceptedUnder ballot: Ballot, into effects: inout Effects
    ) {
        guard slot <= chosenThrough,
            let ballotMax = catchUp.damagedSlots.first(where: { $0.slot == slot })?.ballotMax, ballot >= ballotMax
        else { return }
        if ballot > promised { leaveRole(following: .none, ballot: ballot, into: &effects) }
        repair(slot, value, source: ballot, into: &effects)
        requestMissing(into: &effects)
    }

    /// Handles a peer's request for chosen values.
    mutating func receiveFetch(
        first: Slot, last: Slot, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        guard first <= chosenThrough else { return }
        var end = min(last, chosenThrough)
        if let damaged = catchUp.damaged.first(where: { $0.last >= first }), damaged.first <= end {
            end = damaged.first.previous
        }
        guard first >= firstRetainedSlot, first <= end, !isInTransit(first, to: sender.replica) else {
            effects.send.append(Envelope(to: sender.replica, .unavailable(firstSlot: firstRetainedSlot)))
            return
        }
        effects.serve.append(ServeRequest(receiver: sender.replica, slots: SlotRange(first: first, last: end)))
    }

    /// Handles a peer's reply that it cannot serve a fetch. If the peer's log starts after the requested slot, this
    /// replica needs a snapshot. Otherwise the slot is corrupt at the peer or already in transit from it, and a retry goes to
    /// another peer.
    mutating func receiveUnavailable(_ firstSlot: Slot, from sender: ReplicaIdentity, into effects: inout Effects) {
        guard let asked = catchUp.asked, catchUp.askedPeer == sender.replica else { return }
        if firstSlot > asked.first {
            leadership.learnedTick = now
            effects.snapshotNeed = SnapshotNeed(peer: sender.replica, firstSlot: firstSlot)
            catchUp.deadline = now.adding(milliseconds: electionTimeoutMilliseconds)
        } else {
            catchUp.patience = 0
            catchUp.deadline = now.adding(milliseconds: configuration.retransmitMilliseconds)
        }
    }

    /// Called when the log no longer holds the values of slots before `slot`.
    package mutating func retained(from slot: Slot) { firstRetainedSlot = max(firstRetainedSlot, slot) }

    /// Whether the local value of a chosen slot is corrupt, or may differ from the value that was chosen.
    package func isDamaged(_ slot: Slot) -> Bool { catchUp.damaged.contains { $0.contains(slot) } }

    /// Marks chosen slots as locally corrupt. The replica fetches them again, and does not serve them until they are
    /// repaired.
    package mutating func damaged(_ slots: SlotRange, into effects: inout Effects) {
        guard slots.first <= chosenThrough,
            !catchUp.damaged.contains(where: { $0.first <= slots.first && slots.last <= $0.last })
        else { return }
        catchUp.damaged.append(SlotRange(first: slots.first, last: min(slots.last, chosenThrough)))
        catchUp.damaged.sort { $0.first < $1.first }
        requestMissing(preferring: leader, into: &effects)
    }
}

/// Tracks the chosen values that this replica is missing, and the fetch in flight.
struct CatchUp: Hashable, Sendable {
    /// The highest ballot whose leader has announced its chosen prefix to this replica. That leader reported every slot
    /// through `announcedThrough` as chosen. In those slots, a value accepted under `announcedBallot` is the chosen
    /// value.
    var announcedBallot = Ballot.none
    var announcedThrough = Slot.none
    /// The highest slot that any replica has reported as chosen.
    var target = Slot.none
    /// The slots of the chosen prefix whose bytes are lost locally, in ascending order.
    var damaged: [SlotRange] = []
    /// Details of the slots in `damaged`; see `RecoveredState.damagedSlots`.
    var damagedSlots: Deque<DamagedSlot> = []

    /// The slots of the fetch in flight.
    var asked: SlotRange?
    var askedPeer = ReplicaID.none
    var deadline = Tick(rawValue: 0)
    /// How many more times the fetch's `deadline` may be extended because data is still arriving from `askedPeer`. The
    /// count is bounded, because that data need not be the response to the fetch. The bound is large enough for
    /// everything that the peer can have queued ahead of the response (`Limits.peerQueueByteCountMax` bytes, sent in
    /// parts).
    var patience = 0

    static let patienceMax = 1_024
}
