internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PeerWire
internal import ZnodeTree

/// The reports in which replicas tell each other how far they have synced and whether they are up to date. With them, any
/// replica can validate a reconfiguration and see when it is complete.
final class ProgressReports {
    struct Report {
        var incarnation: Incarnation
        var durableThrough: Slot
        /// When the replica began to report that it is up to date; nil while it lags.
        var currentSince: Tick?
        /// The last brief period for which it was up to date before it became stale again.
        var briefRecovery: ClosedRange<Tick>?
        var received: Tick
        /// The chosen slots that the replica had not synced and applied when the report arrived.
        var lagSlotCount: UInt64
        var standstill = Standstill()
        /// Nil until the first `PeerMessage.diskState`.
        var checkpointMilliseconds: UInt64?
        var isLogStalled = false
    }

    /// Times how long a synced position has not moved although later slots are chosen.
    struct Standstill {
        private var slot = Slot.none
        private var since: Tick?

        mutating func note(_ synced: Slot, chosen: Slot, now: Tick) {
            if exchange(&slot, with: synced) != synced || synced >= chosen { since = nil }
            if synced < chosen, since == nil { since = now }
        }

        func isLong(at now: Tick) -> Bool {
            since.map { now >= $0.adding(milliseconds: ProgressReports.stallMilliseconds) } ?? false
        }
    }

    private let time: DriverClock
    private let log: DurableLog
    private let links: PeerLinks
    private let consensus: ConsensusDriver
    private let slots: Slots
    private let cluster: ClusterView
    private let records: RecordLog
    private let receiver: SnapshotReceiver
    private let scheduler: MaintenanceScheduler

    private var freshness = Freshness()
    /// The last report of each connected peer.
    private var others: [ReplicaID: Report] = [:]
    /// When each peer last reported, even if it has disconnected since.
    private(set) var lastReceived: [ReplicaID: Tick] = [:]
    /// The last slot that is applied and durable here.
    private var durableThrough = Slot.none
    /// A pending update: `durableThrough` advances to `slot` once the log is durable through `sequence`.
    private var mark: (slot: Slot, sequence: LogSequence)?
    private var standstill = Standstill()
    /// The last durable record, and since when later ones have been waiting.
    private var logWait: (durable: LogSequence, since: Tick)?
    private var sent = (durableThrough: Slot.none, isCurrent: false)
    private var dueTick = Tick(rawValue: 0)

    /// Exceeds two of the slowest supported syncs and the period of the reports.
    static let stallMilliseconds: UInt64 = 10_000
    private static let periodMilliseconds: UInt64 = 1_000
    /// Exceeds the longest pause of heartbeats that causes no election.
    private static let relapseMilliseconds: UInt64 = 2_000

    init(state: EngineState, records: RecordLog, receiver: SnapshotReceiver, scheduler: MaintenanceScheduler) {
        time = state.time
        log = state.parts.log
        links = state.links
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        self.records = records
        self.receiver = receiver
        self.scheduler = scheduler
    }

    subscript(replica: ReplicaID) -> Report? { others[replica] }

    func connectionChanged(_ replica: ReplicaID, now: Tick) { (others[replica], dueTick) = (nil, now) }

    /// See `Freshness.tick`.
    var freshTick: Tick? { freshness.tick }

    func renewFreshness() {
        freshness.note(
            applied: slots.applied, announced: consensus.state.announcedThrough,
            confirmed: consensus.state.confirmedTick)
    }

    /// The number of slots after `slot` that are known to be chosen.
    func lag(of slot: Slot) -> UInt64 {
        max(slots.chosen, consensus.state.announcedThrough, slot).rawValue - slot.rawValue
    }

    func health(of replica: ReplicaID) -> ReplicaHealth {
        guard cluster.isClustered else { return .current }
        if replica == cluster.own {
            let isFresh = freshness.tick.map {
                time.now < $0.adding(milliseconds: Self.periodMilliseconds)
            }
            return isFresh == true && !receiver.isInstalling ? .current : .behind
        }
        guard let report = others[replica],
            time.now < report.received.adding(milliseconds: 2 * Self.periodMilliseconds)
        else { return .away }
        return report.currentSince == nil ? .behind : .current
    }

    /// Like `health`, for decisions that rely on the replica's vote. A replica whose disk hangs keeps applying what the others
    /// choose, but can be part of no quorum.
    func syncedHealth(of replica: ReplicaID) -> ReplicaHealth {
        let health = health(of: replica)
        let standstill = replica == cluster.own ? standstill : others[replica]?.standstill
        let isStalled = standstill?.isLong(at: time.now) == true || isLogStalled(of: replica)
        return health == .current && isStalled ? .behind : health
    }

    /// Whether all peers read shared votes, and all other voters can answer the leader's polls. Without those answers, slow
    /// disks would make every replica stale (article *Consensus*, Learning from votes).
    var allowsSharedVotes: Bool {
        cluster.members.allSatisfy { member in
            !member.isVoter || member.identity.replica == cluster.own
                || syncedHealth(of: member.identity.replica) == .current
        } && links.versions.values.allSatisfy { $0.commands >= CommandVersion.sharedVotes }
    }

    /// Whether a replica's log has stopped syncing. If that stops the quorum, no slot is chosen, so no `Standstill` shows it.
    func isLogStalled(of replica: ReplicaID) -> Bool {
        guard replica == cluster.own else { return others[replica]?.isLogStalled == true }
        return logWait.map { time.now >= $0.since.adding(milliseconds: Self.stallMilliseconds) } == true
            || log.syncAgeMilliseconds >= Self.stallMilliseconds
    }

    /// Whether a peer is stale, or has caught up after `start` and soon become stale again. A peer with a flapping link
    /// is up to date whenever it can report.
    func isStaleOrFlapping(_ replica: ReplicaID, after start: Tick) -> Bool {
        if health(of: replica) == .behind { return true }
        guard let recovery = others[replica]?.briefRecovery else { return false }
        return recovery.lowerBound >= start && isRecent(recovery.upperBound)
    }

    private func isRecent(_ tick: Tick) -> Bool { time.now < tick.adding(milliseconds: Self.relapseMilliseconds) }

    /// Whether a quorum of the newest membership's voters has synced all slots before the one at which that membership
    /// takes effect.
    func hasQuorumSyncedEarlierSlots() -> Bool {
        let count = cluster.members.filter(\.isVoter).map(\.identity).count { voter in
            let report = others[voter.replica].flatMap { $0.incarnation == voter.incarnation ? $0 : nil }
            let durable = voter == consensus.state.configuration.identity ? durableThrough : report?.durableThrough
            return durable.map { $0.next >= cluster.newestFirstSlot } ?? false
        }
        return count >= cluster.newestMembership.quorumCount
    }

    /// Sends a progress report to the peers once a second. A report also goes out at once if this replica has caught
    /// up, has fallen behind, or has just synced all slots before the newest membership, because a reconfiguration may
    /// be waiting for that.
    func tick() {
        if let mark, mark.sequence <= log.durableSequence {
            durableThrough = max(durableThrough, mark.slot)
            self.mark = nil
        }
        if mark == nil, !records.lacksValue(through: slots.applied) {
            mark = (min(slots.applied, records.recordedChosenSlot), slots.appliedSequence)
        }
        if log.waitingByteCount == 0, !records.awaitsIdentityFile {
            logWait = nil
        } else if logWait?.durable != log.durableSequence {
            logWait = (log.durableSequence, time.now)
        }
        standstill.note(durableThrough, chosen: slots.chosen, now: time.now)
        let isCurrent = health(of: cluster.own) == .current
        let firstSlot = cluster.newestFirstSlot
        let reachesMembership = sent.durableThrough.next < firstSlot && firstSlot <= durableThrough.next
        guard time.now >= dueTick || isCurrent != sent.isCurrent || reachesMembership else { return }
        sent = (durableThrough, isCurrent)
        dueTick = time.now.adding(milliseconds: Self.periodMilliseconds)
        let diskState = PeerMessage.diskState(
            checkpointMilliseconds: UInt32(clamping: scheduler.checkpointMilliseconds(now: time.now)),
            isLogStalled: isLogStalled(of: cluster.own))
        for replica in links.connected {
            sendReport(to: replica)
            links.send(diskState, to: replica)
        }
    }

    /// A stale replica repeats its report for each heartbeat. The outage that made it stale can also have lost the report, and
    /// the leader needs that report to notice that its links are failing.
    func noteHeartbeat(from leader: ReplicaID) {
        if !sent.isCurrent { sendReport(to: leader) }
    }

    private func sendReport(to replica: ReplicaID) {
        links.sendIfConnected(.standing(durableThrough: sent.durableThrough, isCurrent: sent.isCurrent), to: replica)
    }

    func receive(checkpointMilliseconds: UInt32, isLogStalled: Bool, from peer: ReplicaID) {
        others[peer]?.isLogStalled = isLogStalled
        others[peer]?.checkpointMilliseconds = UInt64(checkpointMilliseconds)
    }

    func receive(durableThrough slot: Slot, isCurrent: Bool, from sender: ReplicaIdentity) {
        let previous = others[sender.replica]
        let since = previous?.currentSince ?? time.now
        let relapses = !isCurrent && previous?.currentSince != nil && isRecent(since)
        others[sender.replica] = Report(
            incarnation: sender.incarnation, durableThrough: slot, currentSince: isCurrent ? since : nil,
            briefRecovery: relapses ? since...max(since, time.now) : previous?.briefRecovery, received: time.now,
            lagSlotCount: lag(of: slot), standstill: previous?.standstill ?? Standstill(),
            checkpointMilliseconds: previous?.checkpointMilliseconds, isLogStalled: previous?.isLogStalled == true)
        others[sender.replica]?.standstill.note(slot, chosen: slots.chosen, now: time.now)
        lastReceived[sender.replica] = time.now
        if cluster.isCutOff(sender.replica) {
            links.sendIfConnected(.removed(asOf: slots.applied), to: sender.replica)
        }
    }
}
