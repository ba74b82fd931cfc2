package import CoreTypes
internal import DequeModule

/// The holder's record of a lease. The lease is valid only under the ballot that the holder currently follows or leads,
/// and is dropped when that ballot changes.
struct HeldLease: Hashable, Sendable {
    /// The last slot that the leader had proposed when it granted the lease.
    var floor: Slot
    /// A tick from before the request was sent. The lease is timed from this tick.
    var since: Tick
}

struct LeaseRequest: Hashable, Sendable {
    var token: ReadToken
    var tick: Tick
}

/// The leader's record of a lease that it granted.
struct GrantedLease: Hashable, Sendable {
    var holder: ReplicaIdentity
    /// The last slot that the lease holder is known to have heard of. The holder's reads wait for every slot through
    /// this one, so the leader may commit those slots without waiting for the lease to expire.
    var heardThrough: Slot
    /// The last slot that the leader had proposed at the latest renewal.
    var floor: Slot
    /// The time from which the leader measures the lease: the first clock tick after the last renewal, or nil until
    /// that tick. The tick before the renewal may be arbitrarily old, so using it could end the lease too early.
    var since: Tick?
    /// Whether the leader refused a renewal because the holder was lagging.
    var isLagging = false
}

/// Leases allow linearizable reads without a round trip to the leader. The article *0013* has the safety argument.
///
/// Invariant: while `leasedSlot` returns a slot, no replica's chosen prefix extends beyond that slot. To keep it, the
/// leader that granted a lease commits no slot that the holder has not received, and the leader of a higher ballot
/// commits no slot at all, until the lease has expired.
///
/// Assumption: no replica's clock runs more than 25% faster than another's.
extension ConsensusReplica {
    /// A holder whose lease expired because it lagged gets no new lease for this many lease durations.
    private static let banFactor: UInt64 = 20

    // MARK: The holder

    /// The duration of a lease. It is 0 if leases are disabled, and during a membership change.
    package var leaseMilliseconds: UInt64 { rules.count == 1 ? UInt64(rules[0].leaseMilliseconds) : 0 }

    /// The slot that must be applied before a read is answered, or nil without a valid lease. If the leader changes,
    /// the slot may never be chosen, and the caller must ask again.
    ///
    /// - Parameter tick: a clock reading taken after the read arrived.
    package func leasedSlot(at tick: Tick) -> Slot? {
        guard let lease, !isFenced, max(tick, now) < lease.since.adding(milliseconds: leaseMilliseconds) else {
            return nil
        }
        var slot = max(lease.floor, chosenThrough)
        if role != .leader {
            var last = window.lastUsed
            while last > slot, window[last].ballot != promised { last = last.previous }
            slot = max(slot, last)
        }
        // Use the lease only if the slot's membership is known and is the one that was active when the lease was
        // granted. The voters of the next slot must be the voters that confirmed the leader for this lease.
        return slot < lastGovernedSlot && rules[0].firstSlot <= lease.floor.next ? slot : nil
    }

    /// Whether `renewLease` would send a request now. A renewal is due three times per lease duration.
    package var isLeaseDue: Bool {
        guard leaseMilliseconds > 0, leader != .none, !isFenced else { return false }
        // A replica that lags far behind requests no lease. It could not use one, and it could not acknowledge new
        // slots, so the leader would delay them until the lease expired.
        guard announcedThrough < lastGovernedSlot else { return false }
        return leaseRequest.map { now >= $0.tick.adding(milliseconds: leaseMilliseconds / 3) } ?? true
    }

    /// Requests a lease if a renewal is due. Only replicas that serve reads hold leases, so writes wait only for those
    /// replicas.
    package mutating func renewLease(_ token: ReadToken, into effects: inout Effects) {
        guard isLeaseDue else { return }
        leaseRequest = LeaseRequest(token: token, tick: now)
        guard role == .leader else {
            return effects.send.append(Envelope(to: leader, .askLease(token: token, ballot: promised)))
        }
        reads.append(
            PendingRead(
                token: token, requester: .none, round: 0, slot: .none,
                deadline: now.adding(milliseconds: configuration.readTimeoutMilliseconds),
                holder: configuration.identity))
    }

    mutating func receiveLease(_ token: ReadToken, ballot: Ballot, floor: Slot) {
        guard let request = leaseRequest, request.token == token, ballot == promised else { return }
        lease = HeldLease(floor: floor, since: request.tick)
    }

    // MARK: The leader

    /// Grants a lease. Call it only after a quorum has confirmed this leader since the request was sent.
    mutating func grantLease(_ token: ReadToken, to holder: ReplicaIdentity, into effects: inout Effects) {
        guard leaseMilliseconds > 0, knowsWhatWasChosen, leadership.nextSlot <= lastGovernedSlot else { return }
        guard holder != configuration.identity else {
            return receiveLease(token, ballot: leadership.ballot, floor: chosenThrough)
        }
        let floor = leadership.nextSlot.previous
        var given = GrantedLease(holder: holder, heardThrough: floor, floor: floor)
        if let index = leadership.leases.firstIndex(where: { $0.holder == holder }) {
            let former = leadership.leases[index]
            if hasRunOut(since: former.since, leaseMilliseconds) {
                if former.isLagging, !hasRunOut(since: former.since, Self.banFactor * leaseMilliseconds) { return }
            } else {
                // Refuse the renewal if the holder has not acknowledged the slots proposed before its previous renewal.
                // A holder that kept renewing without acknowledging slots would block all writes forever.
                guard former.heardThrough >= former.floor else { return leadership.leases[index].isLagging = true }
                // The message that grants this renewal may be lost. The holder would then keep using its previous
                // lease, under which reads wait for fewer slots. So keep the previous `heardThrough`.
                given.heardThrough = former.heardThrough
            }
            leadership.leases.remove(at: index)
        }
        leadership.leases.append(given)
        effects.send.append(Envelope(to: holder.replica, .lease(token: token, ballot: leadership.ballot, floor: floor)))
    }

    /// Records that a lease holder has received `slot`. Besides being a vote, an acknowledgement says that the sender's
    /// reads now wait for that slot.
    mutating func noteHeard(through slot: Slot, by sender: ReplicaIdentity) {
        for index in leadership.leases.indices where leadership.leases[index].holder == sender {
            leadership.leases[index].heardThrough = max(leadership.leases[index].heardThrough, slot)
        }
    }

    /// Starts the lease-expiry timers for the promises and lease renewals received since the last tick. Then commits
    /// the slots that were waiting only for a lease to expire.
    mutating func leaseTick(into effects: inout Effects) {
        if leadership.promisesTick == nil { leadership.promisesTick = now }
        guard hasLeases else { return }
        for index in leadership.leases.indices where leadership.leases[index].since == nil {
            leadership.leases[index].since = now
        }
        advanceChosen(into: &effects)
    }

    /// When `leaseTick` must run next: immediately if a lease-expiry timer has not been started, otherwise at the next
    /// expiry of a lease that may be delaying the first unchosen slot.
    var leaseDeadline: Tick {
        guard let promisesTick = leadership.promisesTick else { return now }
        let (slot, never) = (firstOpenSlot, Tick(rawValue: .max))
        func deadline(since: Tick) -> Tick {
            let end = end(since: since, UInt64(rules[ruleIndex(at: slot)].leaseMilliseconds))
            return slot < leadership.nextSlot && end > now ? end : never
        }
        return leadership.leases.reduce(deadline(since: promisesTick)) { min($0, $1.since.map(deadline) ?? now) }
    }

    /// Marks slots as chosen, in order, if they have a quorum of votes and no lease blocks them. A blocked slot must
    /// stay unmarked, because a leader that steps down would advance its chosen prefix over it.
    mutating func chooseLeased() {
        guard hasLeases else { return }
        var slot = firstOpenSlot
        while slot < leadership.nextSlot {
            if !window[slot].isChosen {
                let rule = rules[ruleIndex(at: slot)]
                guard (window[slot].votes & rule.voterMask).nonzeroBitCount >= rule.quorumCount,
                    isReleased(slot, UInt64(rule.leaseMilliseconds))
                else { return }
                window[slot].isChosen = true
            }
            slot = slot.next
        }
    }

    var hasLeases: Bool { rules.contains { $0.leaseMilliseconds > 0 } }

    private func isReleased(_ slot: Slot, _ milliseconds: UInt64) -> Bool {
        guard hasRunOut(since: leadership.promisesTick, milliseconds) else { return false }
        return leadership.leases.allSatisfy { $0.heardThrough >= slot || hasRunOut(since: $0.since, milliseconds) }
    }

    private func hasRunOut(since: Tick?, _ milliseconds: UInt64) -> Bool {
        since.map { now >= end(since: $0, milliseconds) } ?? false
    }

    /// The tick at which a lease that began before `since` has expired on every replica's clock. It allows 25% for
    /// clock drift, and one millisecond of rounding for each of the two clocks.
    private func end(since: Tick, _ milliseconds: UInt64) -> Tick {
        since.adding(milliseconds: milliseconds + (milliseconds + 3) / 4 + 2)
    }
}
