internal import CoreTypes

/// The acceptor. It reports a promise or an acceptance only after the record is durable.
extension ConsensusReplica {
    /// Handles phase 1a: promises the ballot for every slot, and reports the accepted values.
    ///
    /// The log records of all reported values were queued before the promise record, and records become durable in
    /// order. The reply waits for the last queued record (`issued`), so both the promise and the reported values are
    /// durable when it is sent.
    mutating func receivePrepare(
        _ ballot: Ballot, firstSlot: Slot, from sender: ReplicaIdentity, into effects: inout Effects
    ) {
        guard ballot.replica == sender.replica, mayVote else { return }
        guard ballot >= promised else { return reject(to: sender.replica, into: &effects) }
        if ballot > promised || role != .follower { leaveRole(following: .none, ballot: ballot, into: &effects) }
        restartElectionWait()
        // Responses to a repeated request would pile up behind a stalled disk.
        guard ballot > recordedBallot || promiseReplyToken == .none else { return }
        recordBallot(ballot, into: &effects)
        if issued > durable { promiseReplyToken = issued }
        effects.send(.promise(makePromise(ballot, firstSlot: firstSlot)), to: sender.replica, after: issued)
    }

    /// Builds a promise that reports every value accepted from `firstSlot` on, above the chosen prefix.
    func makePromise(_ ballot: Ballot, firstSlot: Slot) -> Promise {
        // The reported chosen prefix ends before the first corrupt slot, because this replica could not send that
        // value.
        let damaged = catchUp.damaged.first { $0.last >= firstSlot }
        let readable = damaged.map { max($0.first, firstSlot).previous } ?? chosenThrough
        var promise = Promise(ballot: ballot, chosenThrough: readable, entries: [], unknown: [])
        if readable < chosenThrough {
            promise.unknown.append(SlotRange(first: readable.next, last: chosenThrough))
        }
        var slot = max(firstSlot, chosenThrough.next)
        var uncertain = uncertain[...]
        while slot <= window.lastUsed {
            let entry = window[slot]
            switch entry.state {
            case .empty: break
            case .accepted, .faulty:
                promise.entries.append(
                    PromiseEntry(
                        slot: slot, ballot: entry.ballot, value: entry.value, isWhole: entry.state == .accepted))
            case .unknown:
                uncertain = uncertain.drop { $0.slot < slot }
                if let found = uncertain.first, found.slot == slot, let newest = found.newerBallotMax {
                    // This slot may have had a newer accept record, which is now unreadable. Report that lost record
                    // first, with the highest ballot it can have had, and then the older value that is still intact.
                    let lost = found.isNewerTorn ? .torn : ValueDescriptor(byteCount: 0, checksum: 0, commandCount: 0)
                    promise.entries.append(PromiseEntry(slot: slot, ballot: newest, value: lost, isWhole: false))
                    promise.entries.append(
                        PromiseEntry(slot: slot, ballot: entry.ballot, value: entry.value, isWhole: true))
                    break
                }
                if entry.ballot != .none {
                    promise.entries.append(
                        PromiseEntry(slot: slot, ballot: entry.ballot, value: entry.value, isWhole: true))
                }
                if let last = promise.unknown.last, last.last.next == slot {
                    promise.unknown[promise.unknown.count - 1].last = slot
                } else {
                    promise.unknown.append(SlotRange(first: slot, last: slot))
                }
            }
            slot = slot.next
        }
        return promise
    }

    /// Writes a promise record for `ballot` to the log, unless one at least as high was already written. Call it before
    /// writing any other record that uses the ballot. The promise records alone then give the highest ballot of any
    /// record, even after the other records have been removed from the log.
    mutating func recordBallot(_ ballot: Ballot, into effects: inout Effects) {
        guard ballot > recordedBallot else { return }
        recordedBallot = ballot
        _ = issue(.promise(ballot), into: &effects)
    }

    /// Handles phase 2a.
    mutating func receiveAccept(_ accept: Accept, from sender: ReplicaIdentity, into effects: inout Effects) {
        guard accept.ballot.replica == sender.replica, !isFenced else { return }
        guard accept.ballot >= promised else { return reject(to: sender.replica, into: &effects) }
        follow(accept.ballot, into: &effects)
        if accept.slot <= chosenThrough {
            // The slot is already known to be chosen, so acknowledge it without writing an accept record. A record is
            // written only if the local copy of the value is corrupt. The article *Consensus* proves that this is safe.
            repair(accept.slot, accept.value, source: accept.ballot, into: &effects)
            acknowledge(accept.slot, accept.ballot, into: &effects)
        } else if accept.slot <= lastAcceptableSlot, window.contains(accept.slot) {
            record(accept, into: &effects)
        }
        noteChosen(accept.ballot, through: accept.chosenThrough, from: sender.replica, into: &effects)
    }

    /// Accepts a value above the chosen prefix, unless it is already accepted. Acknowledges it once it is durable.
    private mutating func record(_ accept: Accept, into effects: inout Effects) {
        let entry = window[accept.slot]
        if entry.isChosen, entry.value != accept.value {
            effects.divergences.append(accept.slot)
            return
        }
        if entry.ballot != accept.ballot || entry.state != .accepted {
            recordChosenIfDue(into: &effects)
            recordBallot(accept.ballot, into: &effects)
            let record = AcceptRecord(
                slot: accept.slot, ballot: accept.ballot, source: accept.ballot, value: accept.value)
            store(record, isChosen: entry.isChosen, into: &effects)
        }
        acknowledge(accept.slot, accept.ballot, into: &effects)
    }

    /// Acknowledges a slot to the leader once its record is durable. Consecutive slots share one message.
    ///
    /// The message waits until the last queued log record is durable, even if the slot's own record is earlier.
    /// Deferred messages therefore become ready in the order in which they were created, and the engine can keep them
    /// in a FIFO queue.
    private mutating func acknowledge(_ slot: Slot, _ ballot: Ballot, into effects: inout Effects) {
        guard mayVote || isObserver(of: slot) else { return }
        var first = slot
        if let last = effects.sendAfterPersist.last?.envelope, last.receiver == ballot.replica,
            case .accepted(ballot, let start, let previous) = last.message, previous.next == slot
        {
            first = start
            effects.sendAfterPersist.removeLast()
        }
        effects.send(.accepted(ballot: ballot, first: first, last: slot), to: ballot.replica, after: issued)
    }

    /// Whether this replica may acknowledge a slot as an observer. Such an acknowledgement serves flow control and is
    /// not counted as a vote.
    ///
    /// The replica must be certain that it is not a voter for the slot. Otherwise the leader could count the
    /// acknowledgement as a vote. The replica would not know of that vote if a restart took it back to before the slot
    /// that made it a voter.
    ///
    /// A replica that is listed as a voter but may not vote yet does not acknowledge, unless it has requested a lease.
    /// In that case the leader may be delaying writes until this replica acknowledges them.
    private func isObserver(of slot: Slot) -> Bool {
        guard !isFenced, slot <= lastGovernedSlot, votesFrom.map({ slot < $0 }) ?? true else { return false }
        return leaseRequest != nil || !isVoterSomewhere(configuration.identity.replica)
    }

    /// Called when this replica becomes a voter. Sends the current leader a promise, because the leader may be unable
    /// to propose until a quorum of the new membership has promised. Also acknowledges the values already accepted from
    /// that leader.
    mutating func beginVoting(into effects: inout Effects) {
        guard role == .follower, leader != .none, leader == promised.replica else { return }
        recordBallot(promised, into: &effects)
        effects.send(.promise(makePromise(promised, firstSlot: chosenThrough.next)), to: leader, after: issued)
        acknowledgeHeld(after: chosenThrough, through: window.lastUsed, into: &effects)
    }

    /// Acknowledges the values that this replica accepted from the current leader while it was not allowed to
    /// acknowledge them.
    mutating func acknowledgeHeld(after first: Slot, through last: Slot, into effects: inout Effects) {
        guard role == .follower, leader != .none else { return }
        var slot = max(first, chosenThrough).next
        while slot <= min(last, window.lastUsed) {
            let entry = window[slot]
            if entry.state == .accepted, entry.ballot == promised {
                acknowledge(slot, promised, into: &effects)
            }
            slot = slot.next
        }
    }

    /// Rejects a ballot as too low. The reply need not wait for the disk, because it only informs the sender of a
    /// higher ballot.
    ///
    /// A candidate stays silent until its own promise is durable. Otherwise it would depose a leader or a rival that it
    /// cannot replace yet, and that one would outbid it. It wants to be outbid only if the sender is far ahead.
    mutating func reject(to replica: ReplicaID, chosenThrough slot: Slot = .none, into effects: inout Effects) {
        guard !awaitsOwnPromise || isFar(chosenThrough, behind: slot) else { return }
        effects.send.append(Envelope(to: replica, .reject(promised: promised)))
    }
}
