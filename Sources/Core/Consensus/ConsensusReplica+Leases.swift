package import CoreTypes
internal import DequeModule

/// A lease, at the replica that holds it. It is of the ballot that is followed or led, and ends with that.
struct HeldLease: Hashable, Sendable {
    /// The last slot that the leader had proposed in.
    var floor: Slot
    /// A tick before the question left: the lease runs from there.
    var since: Tick
}

struct LeaseQuestion: Hashable, Sendable {
    var token: ReadToken
    var tick: Tick
}

/// A lease, at the leader that gave it.
struct GivenLease: Hashable, Sendable {
    var holder: ReplicaIdentity
    /// The holder's reads wait for every slot through this one.
    var heardThrough: Slot
    /// Of the last renewal.
    var floor: Slot
    /// The first tick after the last renewal; nil until then. The one before it may be arbitrarily old.
    var since: Tick?
    /// A renewal was refused, since the holder did not keep up.
    var isLagging = false
}

/// Linearizable reads without a question to the leader. The article *0013* has the argument.
///
/// Invariant: while `leasedSlot` names a slot, nobody's chosen prefix reaches beyond it. So the leader that gave a lease passes
/// no slot that the holder has not heard of, and the leader of a higher ballot passes none at all, until the lease has run out.
///
/// Assumption: no replica's clock runs faster than another's by more than a quarter.
extension ConsensusReplica {
    /// A holder whose lease ran out because it did not keep up gets none for so many times as long.
    private static let banFactor: UInt64 = 20

    // MARK: The holder

    /// How long a lease lasts; 0 where there are none, and while the membership changes.
    package var leaseMilliseconds: UInt64 { rules.count == 1 ? UInt64(rules[0].leaseMilliseconds) : 0 }

    /// What a read must see; nil without a lease. The slot may never be chosen if the leader changes: ask again then.
    ///
    /// - Parameter tick: read from the clock after the read came.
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
        // Those who vote on the next slot must be those who confirmed the leader.
        return slot < lastGovernedSlot && rules[0].firstSlot <= lease.floor.next ? slot : nil
    }

    /// Whether `renewLease` would ask: three times in the time of a lease.
    package var isLeaseDue: Bool {
        guard leaseMilliseconds > 0, leader != .none, !isFenced else { return false }
        // Who is far behind has no use for one, and could not acknowledge what would wait for it.
        guard announcedThrough < lastGovernedSlot else { return false }
        return leaseQuestion.map { now >= $0.tick.adding(milliseconds: leaseMilliseconds / 3) } ?? true
    }

    /// Asks for a lease, if that is due. Only replicas at which somebody reads hold one, and are waited for.
    package mutating func renewLease(_ token: ReadToken, into effects: inout Effects) {
        guard isLeaseDue else { return }
        leaseQuestion = LeaseQuestion(token: token, tick: now)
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
        guard let question = leaseQuestion, question.token == token, ballot == promised else { return }
        lease = HeldLease(floor: floor, since: question.tick)
    }

    // MARK: The leader

    /// A quorum has just confirmed this leader, after the question left.
    mutating func giveLease(_ token: ReadToken, to holder: ReplicaIdentity, into effects: inout Effects) {
        guard leaseMilliseconds > 0, knowsWhatWasChosen, leadership.nextSlot <= lastGovernedSlot else { return }
        guard holder != configuration.identity else {
            return receiveLease(token, ballot: leadership.ballot, floor: chosenThrough)
        }
        let floor = leadership.nextSlot.previous
        var given = GivenLease(holder: holder, heardThrough: floor, floor: floor)
        if let index = leadership.leases.firstIndex(where: { $0.holder == holder }) {
            let former = leadership.leases[index]
            if hasRunOut(since: former.since, leaseMilliseconds) {
                if former.isLagging, !hasRunOut(since: former.since, Self.banFactor * leaseMilliseconds) { return }
            } else {
                // Who asks and acknowledges nothing would keep all writes waiting for ever.
                guard former.heardThrough >= former.floor else { return leadership.leases[index].isLagging = true }
                // The answer may be lost, and the former lease go on with its floor.
                given.heardThrough = former.heardThrough
            }
            leadership.leases.remove(at: index)
        }
        leadership.leases.append(given)
        effects.send.append(Envelope(to: holder.replica, .lease(token: token, ballot: leadership.ballot, floor: floor)))
    }

    /// An acknowledgement says, beside its vote, that the sender's reads wait for that slot.
    mutating func noteHeard(through slot: Slot, by sender: ReplicaIdentity) {
        for index in leadership.leases.indices where leadership.leases[index].holder == sender {
            leadership.leases[index].heardThrough = max(leadership.leases[index].heardThrough, slot)
        }
    }

    /// Starts the clock for what happened since the last tick, and passes the slots that waited for it.
    mutating func leaseTick(into effects: inout Effects) {
        if leadership.promisesTick == nil { leadership.promisesTick = now }
        guard hasLeases else { return }
        for index in leadership.leases.indices where leadership.leases[index].since == nil {
            leadership.leases[index].since = now
        }
        advanceChosen(into: &effects)
    }

    /// When `leaseTick` has something to do: at once where a clock is to be started, else when a wait of the next slot ends.
    var leaseDeadline: Tick {
        guard let promisesTick = leadership.promisesTick else { return now }
        let (slot, never) = (firstOpenSlot, Tick(rawValue: .max))
        func deadline(since: Tick) -> Tick {
            let end = end(since: since, UInt64(rules[ruleIndex(at: slot)].leaseMilliseconds))
            return slot < leadership.nextSlot && end > now ? end : never
        }
        return leadership.leases.reduce(deadline(since: promisesTick)) { min($0, $1.since.map(deadline) ?? now) }
    }

    /// Takes slots for chosen, in order, that a quorum has voted for and that no lease holds back. One that is held back is not
    /// marked: a leader that steps down would pass it.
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

    /// When a lease that began before a tick is over by every clock. Each of two clocks may be just before its next
    /// millisecond.
    private func end(since: Tick, _ milliseconds: UInt64) -> Tick {
        since.adding(milliseconds: milliseconds + (milliseconds + 3) / 4 + 2)
    }
}
