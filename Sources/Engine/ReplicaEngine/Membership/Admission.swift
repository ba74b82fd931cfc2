internal import Consensus
internal import CoreTypes
internal import PeerWire
internal import ZnodeTree

/// Grants votes to two kinds of replica: one whose data directory replaces a voter's missing directory, and a learner
/// that has caught up. On the leader, it also proposes the membership changes that bring the membership in line with
/// the server list. The article *Replication* has the safety argument.
final class Admission {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let intake: CommandIntake
    private let reports: ProgressReports
    private let directories: KnownDirectories

    /// Whether this replica was able to vote at the last tick; nil before the first tick.
    private(set) var isVoting: Bool?
    /// Leader only: whether this replica must transfer leadership, because the next membership change removes its vote
    /// and only another leader may propose that.
    private(set) var needsSuccessor = false
    /// Leader only: when each member was last heard from. Messages from a different incarnation than the voter's in the
    /// membership do not count.
    @safe @exclusivity(unchecked) private(set) var lastContacts = [Tick?](repeating: nil, count: 256)
    /// Leader only: the learners that have reported that they have caught up.
    private var caughtUp: [ReplicaID: (incarnation: Incarnation, at: Tick)] = [:]
    private var requestTick = Tick(rawValue: 0)
    private var stepTick = Tick(rawValue: 0)
    /// The replica whose request to take over a vote was refused last, and how many times in a row it was refused.
    private var refused: (candidate: ReplicaIdentity, count: Int)?

    private static let requestPeriodMilliseconds: UInt64 = 1_000
    /// A membership change that has not been applied is proposed again after this time.
    private static let stepPeriodMilliseconds: UInt64 = 200
    /// A learner that lags by no more than this many slots counts as caught up, and can get a vote.
    private static let lagSlotCountMax: UInt64 = 256

    init(
        state: EngineState, records: RecordLog, intake: CommandIntake,
        reports: ProgressReports, directories: KnownDirectories
    ) {
        time = state.time
        diagnostics = state.diagnostics
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.records = records
        self.intake = intake
        self.reports = reports
        self.directories = directories
    }

    /// Lets the next tick request a vote or propose a membership change without the usual delay. Called when the
    /// leader, the membership or the server list has changed.
    func reconsider(now: Tick) { (requestTick, stepTick) = (now, now) }

    func peerDisconnected(_ replica: ReplicaID) { caughtUp[replica] = nil }

    func tick() {
        noteVote()
        needsSuccessor = false
        if consensus.isProposing { proposeNextStep() }
        let leader = consensus.followedLeader
        guard time.now >= requestTick, !consensus.isLeading, leader != .none, needsVote() else { return }
        requestTick = time.now.adding(milliseconds: Self.requestPeriodMilliseconds)
        links.send(.admission, to: leader)
    }

    /// Whether this replica has a vote, or is about to get one.
    func isMeantToVote() -> Bool {
        wantedMembers().voters.contains(cluster.own)
    }

    // MARK: Requesting a vote

    private func noteVote() {
        let wasVoting = isVoting
        isVoting = consensus.state.mayVote && (wasVoting == true || records.isAppliedDurable)
        guard wasVoting != nil, wasVoting != isVoting else { return }
        diagnostics.log(isVoting == true ? "this server is now a voter" : "this server is no longer a voter")
    }

    /// Whether this replica should ask the leader for a vote. It should if another data directory holds the vote of
    /// its server ID. A learner should ask only once it has caught up. If it got its vote earlier, quorums that need it
    /// would stall until it had caught up.
    private func needsVote() -> Bool {
        let own = consensus.state.configuration.identity
        if cluster.voters.contains(own.replica) { return replacesVoter(own) }
        return isMeantToVote()
            && slots.applied.rawValue + Self.lagSlotCountMax >= consensus.state.announcedThrough.rawValue
    }

    /// Whether the newest membership has a voter with the candidate's ID and another incarnation.
    private func replacesVoter(_ candidate: ReplicaIdentity) -> Bool {
        cluster.members.contains {
            $0.isVoter && $0.identity.replica == candidate.replica && $0.identity != candidate
        }
    }

    // MARK: Granting a vote

    func noteContact(with sender: ReplicaIdentity) {
        guard consensus.isLeading, !replacesVoter(sender) else { return }
        lastContacts[Int(sender.replica.rawValue)] = time.now
    }

    /// Handles a peer's request to become a voter. The request takes effect only if this replica is the leader and no
    /// membership change is in flight. The peer repeats it periodically.
    func receiveRequest(from sender: ReplicaIdentity) {
        guard sender.replica != cluster.own, !directories.isDuplicate(sender) else { return }
        if let id = links.versions[sender.replica]?.serverID, cluster.isTaken(for: id) { return }
        guard replacesVoter(sender) else {
            caughtUp[sender.replica] = (sender.incarnation, time.now)
            return proposeNextStep()
        }
        guard mayChange(), let changed = cluster.newestMembership.readmitting(sender) else { return }
        let contact = max(lastContacts[Int(sender.replica.rawValue)] ?? consensus.leadingSince, consensus.leadingSince)
        guard time.now < contact.adding(milliseconds: consensus.state.electionTimeoutMilliseconds) else {
            return propose(changed)
        }
        diagnostics.counters.refusedAdmissions += 1
        let count = refused.map { $0.candidate == sender ? $0.count + 1 : 1 } ?? 1
        refused = (sender, count)
        // Log only the second refusal in a row. The first is normal, because the replaced server counts as alive for
        // one election timeout after its last message.
        if count == 2 {
            diagnostics.log(
                "a server cannot rejoin as a voter: the data directory that it would replace is still in use",
                ["server": cluster.serverID(of: sender.replica)])
        }
    }

    // MARK: Changing the membership

    private func mayChange() -> Bool {
        consensus.isProposing && slots.applied.next >= cluster.newestFirstSlot && !intake.hasDecisions
    }

    /// Proposes `changed` as the next membership. The command carries the first slot of the current membership and the
    /// version of the server list. So it takes effect at most once, and only if the server list has not changed
    /// meanwhile.
    private func propose(_ changed: Membership) {
        invariant(mayChange(), "a membership change while another one is in flight")
        let body = ChangeMembershipBody(
            expectedFirstSlot: cluster.newestFirstSlot,
            delaySlotCount: UInt32(consensus.state.configuration.membershipDelaySlotCount),
            present: MembershipCodec.encode(cluster.newestMembership), changed: MembershipCodec.encode(changed))
        _ = intake.submitInternal(
            .changeMembership, session: .none, attachment: .none, sequence: cluster.listedVersion
        ) {
            body.append(to: $0)
        }
    }

    /// Proposes the next step towards the wanted membership. A leader keeps its own vote until it has transferred leadership.
    private func proposeNextStep() {
        guard time.now >= stepTick, mayChange() else { return }
        let nextStepTick = time.now.adding(milliseconds: Self.stepPeriodMilliseconds)
        let (present, wanted) = (cluster.newestMembership, wantedMembers())
        let keepsVote = wanted.voters.contains(cluster.own)
        let lease = cluster.policy.leaseMilliseconds
        guard !keepsVote || wanted != ConfiguredMembers(present) || lease != present.leaseMilliseconds,
            var next = consensus.state.mayVote ? step(from: present, to: wanted) : present
        else { return }
        next.leaseMilliseconds = lease
        guard next != present else { return needsSuccessor = !keepsVote || !consensus.state.mayVote }
        stepTick = nextStepTick
        propose(next)
    }

    /// Returns the next membership on the way to `wanted`. Its voters are this leader, and the wanted voters that
    /// already vote or have caught up.
    ///
    /// All votes change in one step, once every connected learner has caught up and a majority of the wanted voters is
    /// healthy. Adding or removing voters one at a time would pass through a membership of two voters, which loses its
    /// quorum if either fails.
    ///
    /// - Returns: nil if the step must wait.
    private func step(from present: Membership, to wanted: ConfiguredMembers) -> Membership? {
        let own = cluster.own
        var members: [Member] = []
        for replica in wanted.voters + wanted.observers + (wanted.contains(own) ? [] : [own]) {
            let unknown = ReplicaIdentity(replica: replica, incarnation: ClusterBootstrap.unknownIncarnation)
            var member =
                present.index(of: replica).map { present.members[$0] } ?? Member(identity: unknown, isVoter: false)
            if !wanted.voters.contains(replica) {
                member.isVoter = replica == own
            } else if !member.isVoter, reports.health(of: replica) != .away {
                guard let ready = caughtUp[replica],
                    time.now <= ready.at.adding(milliseconds: 3 * Self.requestPeriodMilliseconds)
                else { return nil }
                member = Member(
                    identity: ReplicaIdentity(replica: replica, incarnation: ready.incarnation), isVoter: true)
            }
            members.append(member)
        }
        // A voter counts as healthy only if the server that reports is the incarnation in the membership. A new data
        // directory with the same ID cannot vote in place of the lost one.
        let healthy = members.filter(\.isVoter).map(\.identity).filter { voter in
            reports.syncedHealth(of: voter.replica) == .current
                && reports[voter.replica]?.incarnation ?? voter.incarnation == voter.incarnation
        }
        guard healthy.count(where: { wanted.voters.contains($0.replica) }) > wanted.voters.count / 2 else { return nil }
        // If the server list has the maximum size and omits this leader, keeping the leader exceeds the member limit by
        // one. Leave out a non-voter or a new member for now. The next leader adds it.
        if members.count > Membership.memberCountMax,
            let leftOut = members.lastIndex(where: { !$0.isVoter })
                ?? members.lastIndex(where: { present.index(of: $0.identity.replica) == nil })
        {
            members.remove(at: leftOut)
        }
        return Membership(members)
    }

    /// Returns the voters and observers that the cluster should have: those of the server list, if there is one.
    /// Otherwise they are the current members, where the configuration can promote a member to a voter but cannot
    /// demote one.
    private func wantedMembers() -> ConfiguredMembers {
        if let listed = cluster.listedServers?.members { return listed }
        let configured = cluster.options?.voters ?? []
        let members = cluster.members.map { member in
            Member(identity: member.identity, isVoter: member.isVoter || configured.contains(member.identity.replica))
        }
        return ConfiguredMembers(Membership(members) ?? cluster.newestMembership)
    }
}

extension ConfiguredMembers {
    fileprivate init(_ membership: Membership) {
        let voters = membership.voters
        let observers = membership.members.map(\.identity.replica).filter { !voters.contains($0) }
        guard let members = ConfiguredMembers(voters: voters, observers: observers) else {
            invariantBroken("a membership without voters", #fileID, #line)
        }
        self = members
    }
}
