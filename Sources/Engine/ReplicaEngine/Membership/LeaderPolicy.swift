internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire

/// Decides whether this replica should lead. There is one rule: a leader that has had a reason to step down for long enough
/// transfers leadership, and tries again with a `TransferBackoff` for as long as the reason lasts.
final class LeaderPolicy {
    /// How the leader steps down.
    enum Action {
        case resign
        case offerLeadership
        /// `none` selects the most advanced voter.
        case transferLeadership(to: ReplicaID)
    }

    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let log: DurableLog
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let receiver: SnapshotReceiver
    private let capacity: WriteCapacity
    private let intake: CommandIntake
    private let handover: DeadlineHandover
    private let reports: ProgressReports
    private let admission: Admission
    private let scheduler: MaintenanceScheduler

    private let comparison: LinkComparison
    /// Since when this leader has had a reason to step down.
    private var unfitSince: Tick?
    /// The applied slot when the leader last had such a reason.
    private var unfitSlot = Slot.none
    private var backoff = TransferBackoff()
    private var cost = ElectionCost()
    private var loggedReason: TransferReason?
    /// The last time at which the cluster either had a leader, or had too few connected voters to elect one. Tracked
    /// only on a replica that is configured never to lead.
    private var lastLed: Tick?
    /// When this replica last offered the leadership to a preferred server, until the leadership returns.
    private var preferredAt: Tick?
    /// How often in a row it has returned soon. Servers with different configurations may each prefer another.
    private var returnCount = 0
    private var lastCheck: Tick?
    /// Until then, stale voters may be the result of a pause of this replica, such as a slot that took long to apply.
    private var pauseEffectsEnd = Tick(rawValue: 0)

    /// A preferred server must have been up to date for this long, so that one that flaps does not get the leadership.
    private static let probationMilliseconds: UInt64 = 2_000
    /// How long a connected quorum may be without a leader before a replica that is configured never to lead runs for
    /// election anyway. It is long enough for two normal elections, and short enough that every healthy quorum serves
    /// within three seconds.
    private static let leaderlessMillisecondsMax: UInt64 = 1_500

    /// After this many returns, each within `relockMillisecondsMax`, a configured preference is suspended.
    private static let returnCountMax = 2
    private static let relockMillisecondsMax: UInt64 = 60_000

    /// A link that is busy for longer may be serving a successor that has declined.
    private static let queuedRequestMillisecondsMax: UInt64 = 5_000
    private static let pauseMillisecondsMin: UInt64 = 200
    /// The voters send a new progress report within this time.
    private static let pauseEffectsMilliseconds: UInt64 = 1_000

    /// The operator may prefer a leader that is far from the other voters.
    private static let preferredProbeMilliseconds: UInt64 = 1_000

    init(
        state: EngineState, records: RecordLog, maintenance: MaintenanceSubsystem, replication: ReplicationSubsystem,
        handover: DeadlineHandover, admission: Admission
    ) {
        time = state.time
        diagnostics = state.diagnostics
        log = state.parts.log
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.records = records
        receiver = maintenance.receiver
        capacity = replication.capacity
        intake = replication.intake
        self.handover = handover
        reports = replication.reports
        self.admission = admission
        scheduler = maintenance.scheduler
        comparison = LinkComparison(links)
    }

    /// Whether this leader proposes nothing more, so that its slow links deliver the proposals in flight to a successor.
    var isDraining: Bool { comparison.successor != nil }

    /// Called when a peer connects, which may have restarted with another configuration.
    func resumePreference() { (preferredAt, returnCount) = (nil, 0) }

    /// Tells consensus which replicas should not start an election.
    ///
    /// A replica that is configured never to lead runs for election anyway if a connected quorum has had no leader for
    /// `leaderlessMillisecondsMax`. The other replicas may be unable to lead, because they lack values that only this
    /// one has, or because they follow a different policy. It transfers leadership as soon as one of them has caught
    /// up.
    func restrictElections() {
        let (policy, own, now) = (cluster.policy, cluster.own, time.now)
        consensus.state.hasRoom = records.hasRoomForValues && !receiver.isRepairing
        let barredLeaders = policy.barredLeaders.filter { cluster.serverID(of: $0.replica) == $0 }.map(\.replica)
        consensus.state.barredLeaders = barredLeaders
        guard barredLeaders.contains(own) else { return lastLed = nil }
        let voters = cluster.voters
        let hasQuorum = voters.count { reports.health(of: $0) != .away } > voters.count / 2
        let led = reports.health(of: own) == .current || !hasQuorum ? now : lastLed ?? now
        lastLed = led
        if now >= led.adding(milliseconds: Self.leaderlessMillisecondsMax) {
            consensus.state.barredLeaders.removeAll { $0 == own }
        }
    }

    /// Returns nil unless the leader must try to step down now.
    func review() -> Action? {
        noteReturn()
        notePause(now: time.now)
        cost.observe(consensus.roleState, slots, now: time.now)
        compareLinks()
        guard consensus.isLeading, cluster.hasOtherVoters, let reason = reason()
        else {
            (unfitSince, loggedReason) = (nil, nil)
            return nil
        }
        let (now, terms) = (time.now, reason.terms)
        if reason == .checkpointBehind, slots.applied > unfitSlot { unfitSince = nil }
        unfitSlot = slots.applied
        let since = unfitSince ?? now
        // Reset the timer for a reason that needs no waiting time (`patience`), so that its duration does not shorten
        // the wait for a later reason.
        unfitSince = terms.patience == 0 ? nil : since
        if let successor = comparison.successor, reason != .slowLinks(successor) { comparison.reset() }
        guard now >= since.adding(milliseconds: terms.patience + cost.patience(with: reason)),
            !isDraining || slots.pending.isEmpty
        else { return nil }
        guard backoff.isDue(reason, now: now) else {
            // An offer pauses nothing, and a flapping link may work only for moments. So it lasts for the whole term.
            let isOffered = reason == .badLinks && backoff.lastAttempt(for: reason) ?? now > consensus.leadingSince
            return isOffered ? .offerLeadership : nil
        }
        backoff.noteAttempt(for: reason, lasting: 2 * cost.commitMilliseconds, now: now)
        if loggedReason != reason { diagnostics.log("transferring leadership", ["reason": terms.text]) }
        loggedReason = reason
        switch reason {
        // Resign instead of transferring leadership. A transfer requires bringing the successor up to date, and this
        // leader lacks values itself.
        case .cannotCatchUp: return .resign
        // A transfer would wait for the proposals in flight, which these links delay.
        case .badLinks: return .offerLeadership
        case .slowLinks(let successor):
            comparison.drainEnd = comparison.drainEnd ?? now.adding(milliseconds: Self.queuedRequestMillisecondsMax)
            return .transferLeadership(to: successor)
        case .checkpointBehind: return successorForStore().map(Action.transferLeadership)
        case .diskFull(let successor): return .transferLeadership(to: successor)
        case .preferred(let id):
            preferredAt = now
            return .transferLeadership(to: id.replica)
        default: return .transferLeadership(to: .none)
        }
    }

    func receive(_ message: ProbeMessage, from peer: ReplicaID) {
        switch message {
        case .probe(let number, _): links.sendIfConnected(.probes(.reply(number: number)), to: peer)
        case .reply(let number): comparison.receiveReply(number, from: peer, now: time.now)
        case .request(let number, let byteCount):
            let (own, state) = (cluster.own, consensus.state)
            guard peer == consensus.leader, state.mayVote, state.hasRoom, !state.barredLeaders.contains(own),
                !state.isFar(state.chosenThrough, behind: state.announcedThrough)
            else { return }
            comparison.test(
                cluster.voters.filter { $0 != own && $0 != peer },
                neededCount: cluster.newestMembership.quorumCount - 1,
                byteCount: byteCount, for: (peer, number), now: time.now)
        }
    }

    private func compareLinks() {
        // A probe can wait behind a copy of a large value, which the estimate of this leader's speed misses.
        let canMeasure = time.now >= pauseEffectsEnd && !consensus.bulk.isActive(at: time.now)
        guard consensus.isProposing, isDraining || canMeasure else { return comparison.reset() }
        let pipeline = LinkComparison.Pipeline(
            applied: slots.applied, lastProposed: slots.pending.lastSlot,
            appliedByteCount: slots.pending.appliedByteCount,
            firstByteCount: Int(slots.pending[slots.applied.next]?.value.byteCount ?? 0))
        let isPreferred = cluster.policy.rank(of: cluster.identity.serverID) < cluster.policy.leaders.count
        comparison.watch(
            pipeline, voters: cluster.voters.filter { $0 != cluster.own },
            neededCount: cluster.newestMembership.quorumCount - 1,
            milliseconds: isPreferred ? Self.preferredProbeMilliseconds : LinkComparison.probeMilliseconds,
            now: time.now)
        guard let successor = comparison.successor else { return }
        // The request to take over can wait on the slow link. The successor would have to fetch all later proposals.
        let keepsDraining =
            comparison.drainEnd.map { time.now < $0 && consensus.state.isLinkBusy(to: successor) }
            ?? backoff.isDue(.slowLinks(successor), now: time.now)
        if !keepsDraining { comparison.reset() }
    }

    private func notePause(now: Tick) {
        let last = exchange(&lastCheck, with: now) ?? now
        guard now >= last.adding(milliseconds: Self.pauseMillisecondsMin) else { return }
        pauseEffectsEnd = now.adding(milliseconds: Self.pauseEffectsMilliseconds)
    }

    private func noteReturn() {
        // All servers have the same preference once the cluster stores a server list.
        guard cluster.listedServers == nil else { return resumePreference() }
        guard let offered = preferredAt, consensus.leadingSince > offered else { return }
        preferredAt = nil
        let isSoon = consensus.leadingSince < offered.adding(milliseconds: Self.relockMillisecondsMax)
        returnCount = isSoon ? returnCount + 1 : 0
        guard returnCount == Self.returnCountMax else { return }
        diagnostics.log(
            """
            leader preference suspended: the leadership keeps returning to this server; give all servers the same \
            aviary.leaders and aviary.neverLead, or use aviaryctl cluster set
            """)
    }

    private func reason() -> TransferReason? {
        if receiver.isRepairing { return .storeFailed }
        if !consensus.isProposing {
            if !records.hasRoomForValues { return .cannotCatchUp }
            if consensus.state.chosenThrough < consensus.state.announcedThrough { return .catchingUp }
        } else if records.isDiskBehind {
            return .slowDisk
        } else if let batch = intake.proposals.waiting.first, !capacity.hasRoom(for: batch) {
            let byteCount = batch.bytes.count
            guard !records.awaitsSpace, log.hasRoom(forByteCount: byteCount, longest: byteCount) else {
                return .logFull
            }
            if successorForStore() != nil { return .checkpointBehind }
        }
        if consensus.state.isDamaged(slots.applied.next) { return .corruptValue }
        if admission.needsSuccessor { return .losesVote }
        if !consensus.state.mayVote { return .hasNoVote }
        if capacity.isSidelined, let successor = capacity.peers.ableVoters(for: .growth).first(where: isFitToLead) {
            return .diskFull(successor)
        }
        if let successor = comparison.successor { return .slowLinks(successor) }
        if hasBadLinks() { return .badLinks }
        return preferredLeader().map(TransferReason.preferred)
    }

    /// The voter that should take over while writes wait for this leader's store; `none` for any. Nil if the store is only
    /// slow, and no voter's is much faster. A voter that does not report its pace may be.
    private func successorForStore() -> ReplicaID? {
        guard scheduler.isCheckpointRunning, capacity.mustWait, !capacity.isStuck else { return ReplicaID.none }
        func pace(of replica: ReplicaID) -> UInt64 { reports[replica]?.checkpointMilliseconds ?? 0 }
        let own = scheduler.checkpointMilliseconds(now: time.now)
        return cluster.voters.filter { $0 != cluster.own && isFitToLead($0) && 4 * pace(of: $0) <= own }
            .min { pace(of: $0) < pace(of: $1) }
    }

    private func isFitToLead(_ replica: ReplicaID) -> Bool {
        reports.syncedHealth(of: replica) == .current && !consensus.state.barredLeaders.contains(replica)
    }

    /// Needs evidence of an outage, because links that are only slow may be as slow for every other leader.
    private func hasBadLinks() -> Bool {
        guard consensus.isProposing, time.now >= pauseEffectsEnd,
            consensus.electionTimeout.hasLongGaps
        else {
            return false
        }
        let start = max(pauseEffectsEnd, consensus.leadingSince)
        let staleCount = cluster.voters.count { $0 != cluster.own && reports.isStaleOrFlapping($0, after: start) }
        return staleCount >= cluster.newestMembership.quorumCount
    }

    private func preferredLeader() -> ServerID? {
        let policy = cluster.policy
        guard !policy.leaders.isEmpty || !policy.neverLeading.isEmpty, consensus.isProposing,
            consensus.state.memberships.count == 1, returnCount < Self.returnCountMax,
            !handover.isExpected()
        else { return nil }
        let eligible = cluster.voters.filter { replica in
            guard reports.syncedHealth(of: replica) == .current, let since = reports[replica]?.currentSince else {
                return false
            }
            return time.now >= since.adding(milliseconds: Self.probationMilliseconds)
                && cluster.listedServers?.voters.contains(replica) != false && !capacity.peers.isShort(replica)
        }
        let best = eligible.map(cluster.serverID(of:)).min { policy.rank(of: $0) < policy.rank(of: $1) }
        return best.flatMap { policy.rank(of: $0) < policy.rank(of: cluster.identity.serverID) ? $0 : nil }
    }
}
