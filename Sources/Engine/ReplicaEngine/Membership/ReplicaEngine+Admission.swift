internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// How a replica gets a vote: one whose directory took the place of a lost one, and one that is to be a voter.
/// The article *Replication* has the argument.
extension ReplicaEngine {
    /// A replica without a vote asks for one this often.
    private static let admissionPeriodMilliseconds: UInt64 = 1_000
    /// A change that was proposed and is not applied is proposed again after this long.
    private static let settlePeriodMilliseconds: UInt64 = 200
    /// A replica that is no further behind can have a vote.
    private static let lagSlotCountMax: UInt64 = 256

    // MARK: Asking

    /// Asks the leader for a vote, if this directory took the place of one that was lost, or is to have its first one. A leader
    /// sees to it that those vote who are to.
    func askForAdmission() {
        guard let peers else { return }
        noteVote(peers)
        if isProposing { settleMembership(peers) }
        guard now >= peers.admissionTick, !isLeading, peers.target != .none, let outbox = peers.outbox,
            needsAdmission
        else { return }
        peers.admissionTick = now.adding(milliseconds: Self.admissionPeriodMilliseconds)
        let (scratch, empty) = (peers.scratch, peers.empty)
        scratch.removeAll()
        PeerWire.append(.admission, payload: empty.bytes, to: scratch)
        outbox.send(scratch.bytes, to: peers.target)
    }

    /// Says when this replica got or lost its vote.
    private func noteVote(_ peers: PeerTraffic) {
        let wasVoting = peers.isVoting
        let isVoting = consensus.mayVote && (wasVoting == true || isAppliedDurable)
        peers.isVoting = isVoting
        guard wasVoting != nil, wasVoting != isVoting else { return }
        note(isVoting ? "this replica votes from now on" : "this replica does not vote any more")
    }

    /// A voter stands in the newest membership under this replica's number and another incarnation. A directory whose own
    /// place was taken by another one does not ask for it back.
    ///
    /// Or it has no vote, and is to have one: then it asks as soon as it has what the voters have, or they would wait for it.
    private var needsAdmission: Bool {
        let own = ReplicaIdentity(replica: identity.replica, incarnation: identity.incarnation)
        guard let newest = consensus.memberships.last?.membership else { return false }
        if newest.voters.contains(own.replica) { return isAdmissible(own) && !wasMember(own) }
        return wantedMembers(besides: newest).voters.contains(own.replica)
            && appliedSlot.rawValue + Self.lagSlotCountMax >= consensus.announcedThrough.rawValue
    }

    private func isAdmissible(_ candidate: ReplicaIdentity) -> Bool {
        guard let newest = consensus.memberships.last?.membership, let index = newest.index(of: candidate.replica)
        else { return false }
        return newest.members[index].isVoter && newest.members[index].identity != candidate
    }

    /// Whether an incarnation is known to have been a member before the newest membership.
    private func wasMember(_ candidate: ReplicaIdentity) -> Bool {
        if identity.firstMembership.members.contains(where: { $0.identity == candidate }) { return true }
        guard let row = shared.withLock({ $0.membership }) else { return false }
        return MembershipCodec.decode(row.previous)?.voterIndex(of: candidate) != nil
    }

    // MARK: Admitting

    /// Notes that a member was heard of, in the incarnation that votes.
    func noteHeard(_ sender: ReplicaIdentity, _ peers: PeerTraffic) {
        guard isLeading, !isAdmissible(sender) else { return }
        peers.heardTicks[sender.replica] = now
    }

    /// A peer asks for a vote, under the identity that the transport has proven.
    ///
    /// Nothing comes of it, and the peer asks again, while this replica does not serve as the leader or a change is
    /// under way.
    func takeAdmission(from sender: ReplicaIdentity) {
        guard let peers, sender.replica != options.replica else { return }
        guard isAdmissible(sender) else {
            peers.caughtUp[sender.replica] = (sender.incarnation, now)
            return settleMembership(peers)
        }
        guard let present = settledMembership(peers), let readmitting = present.readmitting(sender) else { return }
        if let obstacle = obstacle(to: sender, peers) { return refuse(sender, obstacle, peers) }
        propose(readmitting, insteadOf: present)
    }

    /// The first refusal is not worth a word: a process that died a moment ago counts as alive.
    private func refuse(_ candidate: ReplicaIdentity, _ obstacle: String, _ peers: PeerTraffic) {
        counters.refusedAdmissions += 1
        peers.refusalCount = peers.refusedCandidate == candidate ? peers.refusalCount + 1 : 1
        peers.refusedCandidate = candidate
        guard peers.refusalCount == 2 else { return }
        note("replica \(candidate.replica.rawValue) is not readmitted: \(obstacle)")
    }

    /// Why a directory is not readmitted now; nil if nothing speaks against it.
    private func obstacle(to candidate: ReplicaIdentity, _ peers: PeerTraffic) -> String? {
        if wasMember(candidate) {
            return "incarnation \(candidate.incarnation.value) was a member before, and another took its place; "
                + "give it an empty directory"
        }
        let heard = max(peers.heardTicks[candidate.replica] ?? peers.serveTick, peers.serveTick)
        let silence = consensus.configuration.electionTimeoutMilliseconds
        return now < heard.adding(milliseconds: silence) ? "the directory that it would replace was heard of" : nil
    }

    // MARK: Changing who votes

    /// The newest membership, if this replica leads and may propose another one now.
    private func settledMembership(_ peers: PeerTraffic) -> Membership? {
        guard isProposing, appliedSlot.next >= membershipFirstSlot, peers.decisions.isEmpty else { return nil }
        return consensus.memberships.last?.membership
    }

    /// A command that is proposed twice takes effect once, and none after the list of servers that it was made for.
    private func propose(_ changed: Membership, insteadOf present: Membership) {
        let body = ChangeMembershipBody(
            expectedFirstSlot: membershipFirstSlot,
            delaySlotCount: UInt32(consensus.configuration.membershipDelaySlotCount),
            present: MembershipCodec.encode(present), changed: MembershipCodec.encode(changed))
        _ = submitInternal(.changeMembership, session: .none, attachment: .none, sequence: listedVersion) {
            body.append(to: $0)
        }
    }

    /// Proposes the next step from the present membership to the one that is wanted. A leader that is to have no vote keeps it
    /// until it has handed over.
    private func settleMembership(_ peers: PeerTraffic) {
        guard now >= peers.settleTick, let present = settledMembership(peers) else { return }
        // Also where nobody writes: a member that is lost before the new version is in force cannot be removed.
        if options.cluster?.servers != nil, commandVersionToPropose > commandVersion {
            peers.settleTick = now.adding(milliseconds: Self.settlePeriodMilliseconds)
            _ = submitInternal(.noOp, session: .none, attachment: .none) { _ in }
            return
        }
        let wanted = wantedMembers(besides: present)
        let isToGoOn = wanted.voters.contains(options.replica)
        let lease = commandVersion >= CommandVersion.third ? policy.leaseMilliseconds : 0
        guard !isToGoOn || wanted != ConfiguredMembers(present) || lease != present.leaseMilliseconds,
            var next = consensus.mayVote ? step(from: present, to: wanted, peers) : present
        else { return }
        next.leaseMilliseconds = lease
        if next != present {
            peers.settleTick = now.adding(milliseconds: Self.settlePeriodMilliseconds)
            propose(next, insteadOf: present)
        } else if !isToGoOn || !consensus.mayVote {
            peers.settleTick = now.adding(milliseconds: Self.admissionPeriodMilliseconds)
            transferLeadership()
        }
    }

    /// Who has a vote next: those who are to have one and have it, or have everything that the voters have; and this leader.
    ///
    /// All change at once, when every one of them who is connected has everything, and more than half of those who are to vote are
    /// there: one after the other, each of two could stop both.
    ///
    /// - Returns: nil if that must wait.
    private func step(from present: Membership, to wanted: ConfiguredMembers, _ peers: PeerTraffic) -> Membership? {
        let own = options.replica
        let recently = now.rawValue - min(now.rawValue, 3 * Self.admissionPeriodMilliseconds)
        var members: [Member] = []
        for replica in wanted.voters + wanted.observers + (wanted.contains(own) ? [] : [own]) {
            let unknown = ReplicaIdentity(replica: replica, incarnation: Formation.unknownIncarnation)
            var member =
                present.index(of: replica).map { present.members[$0] } ?? Member(identity: unknown, isVoter: false)
            if !wanted.voters.contains(replica) {
                member.isVoter = replica == own
            } else if !member.isVoter, health(of: replica) != .away {
                guard let ready = peers.caughtUp[replica], ready.at.rawValue >= recently else { return nil }
                member = Member(
                    identity: ReplicaIdentity(replica: replica, incarnation: ready.incarnation), isVoter: true)
            }
            members.append(member)
        }
        // A directory that took the place of a lost one does not vote for that.
        let able = members.filter(\.isVoter).map(\.identity).filter { voter in
            health(of: voter.replica) == .current
                && peers.standings.others[voter.replica]?.incarnation ?? voter.incarnation == voter.incarnation
        }
        guard able.count(where: { wanted.voters.contains($0.replica) }) > wanted.voters.count / 2 else { return nil }
        // A full list and this leader are one too many: the next leader adds who is left out.
        if members.count > Membership.memberCountMax,
            let leftOut = members.lastIndex(where: { !$0.isVoter })
                ?? members.lastIndex(where: { present.index(of: $0.identity.replica) == nil })
        {
            members.remove(at: leftOut)
        }
        return Membership(members)
    }

    /// Whether this replica has a vote, or is about to get one.
    var isMeantToVote: Bool {
        consensus.memberships.last.map { wantedMembers(besides: $0.membership).voters.contains(options.replica) }
            ?? false
    }

    /// Who is to be a member. Without a list of servers, the configuration may give a vote to members, and takes nobody's.
    private func wantedMembers(besides present: Membership) -> ConfiguredMembers {
        if let listed = listedServers?.members { return listed }
        let configured = options.cluster?.voters ?? []
        let members = present.members.map { member in
            Member(identity: member.identity, isVoter: member.isVoter || configured.contains(member.identity.replica))
        }
        return ConfiguredMembers(Membership(members) ?? present)
    }
}

extension ConfiguredMembers {
    fileprivate init(_ membership: Membership) {
        let voters = membership.voters
        let observers = membership.members.map(\.identity.replica).filter { !voters.contains($0) }
        guard let members = ConfiguredMembers(voters: voters, observers: observers) else {
            invariantBroken("a membership of nobody", #fileID, #line)
        }
        self = members
    }
}
