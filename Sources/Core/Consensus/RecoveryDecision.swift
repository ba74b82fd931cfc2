internal import CoreTypes

/// The decision about which value a new leader must propose in one slot.
enum RecoveryDecision: Hashable, Sendable {
    /// The leader must propose this value, because it may have been chosen. `holder` has its bytes.
    case propose(ValueDescriptor, holder: ReplicaIdentity)
    /// No value can have been chosen, so the leader may propose any value.
    case free
    /// The slot cannot be decided until more acceptors answer or the bytes are found.
    case wait

    /// Decides from the promises of one ballot, by the rule of *Paxos Made Simple* (§2.2, P2c), extended for acceptors
    /// that lost bytes or records:
    ///
    /// 1. An answer is informative for a slot unless it says "unknown", or knows the slot to be chosen and therefore
    ///    reports nothing about it. Every quorum must contain an informative answer. With an even number of voters,
    ///    half of them suffice (*Flexible Paxos*, 2016), so one of two voters may lose a record.
    /// 2. If any acceptor has the bytes of the value with the highest reported ballot, that value is proposed. This is
    ///    the textbook rule. (An entry that accompanies an "unknown" was accepted too. It counts as a report, but not
    ///    as an informative answer.)
    /// 3. If all acceptors that report that ballot have lost the bytes, the question is whether the value can have been
    ///    chosen. An acceptor whose informative answer has a lower ballot or none has never voted for the value and,
    ///    having promised, never will. An acceptor may have voted for it if it did not answer, answered "unknown", or
    ///    reports that ballot or a higher one. If those acceptors form a quorum, the leader waits. Otherwise no value
    ///    of that ballot, or of any ballot between it and the next lower one reported, was or will be chosen, and the
    ///    next lower ballot is examined in the same way.
    /// 4. If no ballot remains, the leader may propose any value.
    /// 5. If rule 3 says to wait although every voter has answered informatively, reports of torn records are left out. A value
    ///    that was chosen is durable at a quorum, and a crash tears no durable record. So unless that whole quorum's copies are
    ///    corrupt, one voter reports the value intact, and every report of that ballot or a higher one is of the same value.
    /// 6. If an operator asserts that the torn records were never durable, rule 5 does not wait for the voters that have not
    ///    answered. A record that was never durable was never counted as a vote, so its acceptor has not accepted the value,
    ///    and rules 1 to 4 are exact without that report. The assertion is false only if a record was corrupted after it was
    ///    synced, in the groups in flight at a crash.
    ///
    /// Without corruption only rules 1, 2 and 4 apply. Rule 3 is the `dontHave` majority of *Protocol-Aware Recovery*
    /// (FAST 2018, §3.4.3) in terms of Paxos.
    ///
    /// - Parameters:
    ///   - silent: voters that reported the bytes but do not send them. The bytes count as lost, which rule 3 always allows.
    ///   - discardsTorn: whether rule 5 applies.
    ///   - waivesAbsent: whether rule 6 applies too.
    /// - Complexity: O(replies² log entries).
    static func make(
        slot: Slot, replies: [PromiseReply], membership: Membership, silent: [ReplicaIdentity] = [],
        discardsTorn: Bool = false, waivesAbsent: Bool = false
    ) -> RecoveryDecision {
        var (answered, informative): (UInt64, UInt64) = (0, 0)
        var reports: [Report] = []
        for reply in replies {
            guard let voter = membership.voterIndex(of: reply.identity) else { continue }
            answered |= 1 << UInt64(voter)
            guard slot > reply.promise.chosenThrough else { continue }
            if reply.promise.isInformative(about: slot) { informative |= 1 << UInt64(voter) }
            for var entry in reply.promise.entries(at: slot) {
                if silent.contains(reply.identity) { entry.isWhole = false }
                reports.append(Report(voter: 1 << UInt64(voter), identity: reply.identity, entry: entry))
            }
        }
        if membership.isQuorum(~informative) { return .wait }
        reports.sort { $0.entry.ballot > $1.entry.ballot }
        let decision = make(reports, informative, membership)
        let awaited = waivesAbsent ? answered : membership.voterMask
        guard decision == .wait, discardsTorn, informative == awaited else { return decision }
        return make(reports.filter { $0.entry.value != .torn }, informative, membership)
    }

    /// The highest ballot under which a value can have been chosen in a slot. Nil if no value was reported, or if too
    /// few promises are informative about the slot (rule 1 of `make`).
    ///
    /// Any value proposed under that ballot or a higher one is safe to propose (*Paxos Made Simple*, P2c), even if only
    /// an observer has it.
    static func highestBallot(slot: Slot, replies: [PromiseReply], membership: Membership) -> Ballot? {
        var (informative, highest): (UInt64, Ballot?) = (0, nil)
        for reply in replies where reply.promise.isInformative(about: slot) {
            guard let voter = membership.voterIndex(of: reply.identity) else { continue }
            informative |= 1 << UInt64(voter)
            for entry in reply.promise.entries(at: slot) { highest = max(highest ?? .none, entry.ballot) }
        }
        return membership.isQuorum(~informative) ? nil : highest
    }

    /// Applies rules 2 to 4, as documented on the other overload of `make`: finds the highest-ballot value that may
    /// have been chosen. `reports` must be sorted by descending ballot.
    private static func make(_ reports: [Report], _ informative: UInt64, _ membership: Membership) -> RecoveryDecision {
        for report in reports {
            if let whole = reports.first(where: { $0.hasBytes && $0.mustEqual(report) }) {
                return .propose(whole.entry.value, holder: whole.identity)
            }
            var deniers = informative
            for other in reports where other.entry.ballot >= report.entry.ballot { deniers &= ~other.voter }
            if membership.isQuorum(membership.voterMask & ~deniers) { return .wait }
        }
        return .free
    }

    /// One acceptor's report of the slot.
    private struct Report {
        var voter: UInt64
        var identity: ReplicaIdentity
        var entry: PromiseEntry
        /// Whether two reports are of the same value. Reports with the same ballot always are, even if one of them has
        /// lost its checksum. So are reports with equal descriptors and different ballots, because a value may have
        /// been proposed again under a higher ballot.
        func mustEqual(_ other: Report) -> Bool {
            entry.ballot == other.entry.ballot || entry.value == other.entry.value
        }

        var hasBytes: Bool { entry.isWhole || entry.value.kind == .noOp }
    }
}

extension Promise {
    /// Whether the entries say everything that the acceptor has accepted in a slot.
    func isInformative(about slot: Slot) -> Bool { slot > chosenThrough && !unknown.contains { $0.contains(slot) } }

    /// The entries that report a slot: none, one or two.
    ///
    /// - Complexity: O(log entries).
    func entries(at slot: Slot) -> ArraySlice<PromiseEntry> {
        entries.sortedSuffix { $0.slot >= slot }.prefix { $0.slot == slot }
    }

    /// The last slot that is reported in any way, or `chosenThrough`.
    var lastSlot: Slot {
        max(chosenThrough, entries.last?.slot ?? .none, unknown.map(\.last).max() ?? .none)
    }
}
