internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// Who votes, as replicated state.
/// The article *Replication* has the argument.
extension ReplicaEngine {
    /// What was not fetched by then is lost, the oldest first.
    private static let noticeCountMax = 64

    /// Whether this replica's acceptances count in the next slot. One that was readmitted says so once everything that it
    /// had to catch up with is durable here; it sends no vote before that.
    package var isVoting: Bool { consensus.mayVote && peers?.isVoting != false }

    /// What an operator should be told of the membership and of snapshots under way since the last call, oldest first.
    package func takeNotices() -> [String] {
        guard !notices.isEmpty else { return [] }
        defer { notices.removeAll() }
        return notices
    }

    /// The memberships that may still matter after what a tree holds, for consensus; nil if this version cannot read
    /// them.
    func scheduledMemberships(of tree: borrowing ZnodeTree) -> [ScheduledMembership]? {
        MembershipSchedule.memberships(of: tree, founding: identity.firstMembership)
    }

    // MARK: At apply

    /// Takes over what the tree says without a command having been applied here: at the start, and after another state
    /// took the place of the own one. Consensus is told by the caller.
    ///
    /// - Parameter recovered: the log, at the start.
    func adoptMembership(of tree: borrowing ZnodeTree, recovered: RecoveredLog? = nil) {
        membershipFirstSlot = tree.membershipFirstSlot
        seenServerChangeCount = tree.serverChangeCount
        notedChosenSlot = max(notedChosenSlot, tree.appliedSlot)
        guard let row = tree.membership else { return }
        noteVotingAlone(MembershipCodec.decode(row.previous), MembershipCodec.decode(row.newest))
        if let previous = MembershipCodec.decode(row.previous), let newest = MembershipCodec.decode(row.newest) {
            // The tree keeps no older memberships.
            for former in [identity.firstMembership, previous] {
                followRemovals(newest, after: former, firstWithheldSlot: row.firstSlot)
            }
        }
        if let recovered {
            if row.newest == recovered.membership, !recovered.isMembershipUncertain { return }
            // Behind the damage others may have got a vote: the log must not take this replica for the only voter.
            let isHeldBack = tree.appliedSlot < recovered.chosenThrough && !recovered.report.damages.isEmpty
            if willVoteAlone, isHeldBack { return }
        }
        record(membership: row.newest)
    }

    /// A slot was applied, after which the newest membership is in force from `firstSlot` on.
    func followMembership(of slot: Slot, _ firstSlot: Slot) {
        guard firstSlot != membershipFirstSlot else { return }
        membershipFirstSlot = firstSlot
        let delay = UInt64(consensus.configuration.membershipDelaySlotCount)
        guard let row = shared.withLock({ $0.membership }), let newest = MembershipCodec.decode(row.newest),
            let previous = MembershipCodec.decode(row.previous)
        else { return stop(MembershipSchedule.unreadable(in: "\(directory.path)")) }
        guard row.firstSlot.rawValue == slot.rawValue + delay else {
            return stop("slot \(slot.rawValue) changes the membership after another delay than this version has")
        }
        effects.removeAll()
        consensus.membershipChanged(newest, chosenIn: slot, into: &effects)
        interpretEffects()
        noteVotingAlone(previous, newest)
        followRemovals(newest, after: previous)
        record(membership: row.newest)
        tell(of: newest, insteadOf: previous, from: firstSlot)
        peers?.settleTick = now
    }

    private func noteVotingAlone(_ previous: Membership?, _ newest: Membership?) {
        hasVotedAlone = previous?.voters == [options.replica]
        willVoteAlone = newest?.voters == [options.replica]
    }

    private func tell(of newest: Membership, insteadOf previous: Membership, from firstSlot: Slot) {
        func name(_ replica: ReplicaID) -> String {
            replica == options.replica ? "this replica" : "replica \(replica.rawValue)"
        }
        for member in newest.members where member.isVoter && !previous.members.contains(member) {
            let replica = member.identity.replica
            guard previous.voters.contains(replica) else {
                note("\(name(replica)) has a vote from slot \(firstSlot.rawValue) on")
                continue
            }
            counters.readmissions += 1
            note(
                "\(name(replica)) is readmitted as incarnation \(member.identity.incarnation.value): it votes from slot "
                    + "\(firstSlot.rawValue) on")
        }
        for replica in previous.voters where !newest.voters.contains(replica) {
            note("\(name(replica)) has no vote from slot \(firstSlot.rawValue) on")
        }
    }

    /// Notes the newest membership in the log, for those who look at it without the tree. No checkpoint is begun before
    /// that is durable.
    ///
    /// Who has voted alone, or will, notes it when the last slot before it is chosen, or with the first one that it governs:
    /// a torn end of the log is cut where nobody else could fill it, and only there (`LogOptions.isOnlyVoter`).
    func recordMembership() {
        guard !(hasVotedAlone || willVoteAlone) || chosenSlot.next >= membershipFirstSlot else { return }
        do throws(LogRefusal) {
            try appendMembership()
        } catch {
            // There is no room now: it is tried again when the log gets on.
            return
        }
    }

    /// The same, at the latest before the first value of a slot that it governs.
    func appendMembership() throws(LogRefusal) {
        guard let bytes = unrecordedMembership else { return }
        // Nobody else can say of the slots before that they are chosen.
        if hasVotedAlone { _ = try append(chosenThrough: chosenSlot) }
        // A torn group is judged by the membership in the groups before it.
        let sequence = try unsafe log.append(membership: bytes.span.bytes, endsGroup: willVoteAlone)
        appliedSequence = max(appliedSequence, sequence)
        unrecordedMembership = nil
    }

    /// Notes how far slots are known to be chosen: with the next group, or at once if this is the first note that reaches
    /// the newest membership, behind which a replica that was readmitted votes.
    func append(chosenThrough slot: Slot) throws(LogRefusal) -> LogSequence {
        let isFirst = slot.next >= membershipFirstSlot && notedChosenSlot.next < membershipFirstSlot
        let sequence = try log.append(chosenThrough: slot, isUrgent: isFirst)
        notedChosenSlot = max(notedChosenSlot, slot)
        if isFirst { appliedSequence = max(appliedSequence, sequence) }
        return sequence
    }

    private func record(membership bytes: [UInt8]) {
        unrecordedMembership = bytes
        recordMembership()
    }

    func note(_ notice: String) {
        if notices.count == Self.noticeCountMax { notices.removeFirst() }
        notices.append(notice)
    }
}
