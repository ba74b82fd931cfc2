internal import Consensus
package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ZnodeTree

/// One replica: consensus, log, tree and store, driven by one thread.
///
/// The path of a write (article *Architecture*):
/// 1. A gateway submits a command.
/// 2. At the end of the event-loop iteration, all submitted commands become one proposal, which is appended to the log.
/// 3. The log syncs the proposal and wakes the driver, and consensus reports the chosen slots.
/// 4. The engine applies each chosen slot in order, fires its watches, and delivers its results to the gateways.
///
/// Invariants, each asserted where it could break:
/// - Only chosen slots are applied and acknowledged. A slot is chosen only when it is durable on a quorum.
/// - Slots are applied in order, exactly once.
/// - A frozen delta is dropped only after the checkpoint that holds it is durable.
/// - The checkpoint is never ahead of the durable log (article *Design*, Checkpoints).
///
/// Threading: only the driver may call a method, unless its comment says "any thread". The engine has no thread of its
/// own. The log's writer and the maintenance threads wake the driver, which calls `processCompletions`.
package final class ReplicaEngine {
    // Properties on the hot path, here and in the components, skip runtime exclusivity checks, which would be a quarter
    // of the instructions of an unbatched write. No method of their values calls out, so accesses cannot overlap.

    package let options: EngineOptions
    /// False for a standalone server. That is a cluster of one that can have no peers, so it skips the work that only peers
    /// need. It also reports itself differently, and activates formats later; see the article *ReplicaEngine*.
    package let isClustered: Bool
    /// The report of recovery and replay at startup.
    package let replay: ReplayReport
    /// The tree, for readers on other threads.
    package let shared: SharedTree
    let directory: DataDirectory
    package let store: any EngineStore
    let log: DurableLog
    package let journal: Journal?
    /// The background threads for checkpoints, snapshots, scrubs and transfers.
    let maintenance: Maintenance
    /// Signalled whenever the log or a maintenance thread makes progress. The driver waits on it during startup and
    /// shutdown.
    let progress: WakeSignal

    let output = ApplyOutput()
    /// The bytes of a no-op.
    let noBytes = ByteBuilder()

    /// Is notified of every applied slot. Used by the audit log and the simulator.
    private(set) weak var observer: (any ApplyObserver)?
    /// Whether the observer needs tree events even when no watches are set.
    @safe @exclusivity(unchecked) private(set) var keepsAllEvents = false

    // The state that several components share.
    let time: DriverClock
    let diagnostics = Diagnostics()
    let faults = Faults()
    let links = PeerLinks()
    let readPoints = ReadPoints()
    let consensus: ConsensusDriver
    let slots: Slots
    let cluster: ClusterView
    let gateways: Gateways

    // Each component owns the state of one job. It holds only components that are listed before it, and never the
    // engine.
    let versions: CommandVersions
    let profiles: ServerProfiles
    let acls: ACLChecks
    let records: RecordLog
    let scheduler: MaintenanceScheduler
    let scrubber: Scrubber
    let receiver: SnapshotReceiver
    let snapshotSender: SnapshotSender
    let deferred: DeferredWork
    let jobs: BackgroundJobs
    let suspects: SuspectSessions
    let digests: DigestExchange
    let reports: ProgressReports
    let capacity: WriteCapacity
    let intake: CommandIntake
    package let reads: BackgroundReads
    let hosts: SessionHosts
    let sender: ConsensusSender
    let forwarder: Forwarder
    let activity: ActivityReports
    let expiry: SessionExpiry
    let revocations: Revocations
    let sessions: Sessions
    let handover: DeadlineHandover
    let clock: ClusterClock
    let reaper: Reaper
    let delivery: Delivery
    let barriers: Barriers
    let directories: KnownDirectories
    let positions: SyncedPositions
    let peerMemory: PeerMemory
    let addressKeeper: AddressKeeper
    let admission: Admission
    let membership: MembershipTracker
    let leaderPolicy: LeaderPolicy
    package let stops: StopPermissions
    let planner: ReconfigurationPlanner
    let healthMonitor: HealthMonitor
    @safe @exclusivity(unchecked) var pacer: SlotPacer
    @safe @exclusivity(unchecked) var earlyAccepts = EarlyAccepts()

    init(_ parts: EngineParts) {
        (options, isClustered, replay) = (parts.options, parts.options.cluster != nil, parts.replay)
        (directory, shared, store, log) = (parts.directory, parts.shared, parts.store, parts.log)
        (journal, maintenance, progress) = (parts.journal, parts.maintenance, parts.progress)
        output.changes = parts.journal?.makeRecorder()
        time = DriverClock(now: parts.now, monotonic: options.clock)
        consensus = ConsensusDriver(parts.consensus)
        slots = Slots(log, applied: parts.appliedSlot, chosen: parts.chosenSlot, appliedZxid: parts.appliedZxid)
        cluster = ClusterView(consensus: consensus, links: links, slots: slots, parts: parts)
        gateways = Gateways(options.replica, runNumber: parts.runNumber)
        let recorder = VersionRecorder(time, faults, directory, cluster, on: maintenance.files)
        versions = CommandVersions(options, time, diagnostics, recorder, links, consensus, slots, cluster, tree: shared)
        profiles = ServerProfiles(time, links, cluster, versions)
        acls = ACLChecks(shared, versions, setting: options.aclSetting)
        records = RecordLog(options, faults, log, consensus, slots, cluster, versions)
        scheduler = MaintenanceScheduler(options)
        scrubber = Scrubber(time, diagnostics, faults, slots, scheduler, parts: parts)
        receiver = SnapshotReceiver(
            time, diagnostics, faults, directory, log, store, shared, maintenance, links, consensus, slots, cluster,
            gateways, scrubber, commandVersionMax: options.commandVersionMax)
        snapshotSender = SnapshotSender(time, diagnostics, maintenance, links, slots, cluster, directory: directory)
        deferred = DeferredWork(diagnostics, shared, wake: parts.wake)
        jobs = BackgroundJobs(
            time, diagnostics, faults, slots, cluster, records, scheduler, scrubber, receiver, snapshotSender,
            deferred, parts: parts)
        suspects = SuspectSessions(diagnostics, directory, shared, links, slots, cluster, deferred)
        let history = HistoryExchange(diagnostics, faults, directory, links, slots, cluster, suspects)
        digests = DigestExchange(
            time, diagnostics, faults, directory, shared, links, consensus, slots, cluster, receiver, deferred, history,
            suspects)
        reports = ProgressReports(time, log, links, consensus, slots, cluster, records, receiver, scheduler)
        let space = PeerSpace(time, links, cluster, reports)
        capacity = WriteCapacity(diagnostics, faults, log, slots, cluster, records, scheduler, jobs, space)
        intake = CommandIntake(options, consensus, slots, cluster, gateways, records, capacity)
        reads = BackgroundReads(time, diagnostics, faults, slots, receiver, intake, parts: parts)
        hosts = SessionHosts(shared, cluster)
        let fetches = FetchResponder(time, log, links, slots, cluster, records, reads)
        sender = ConsensusSender(time, faults, links, consensus, slots, cluster, records, hosts, fetches)
        forwarder = Forwarder(time, diagnostics, links, consensus, slots, cluster, intake, sender)
        activity = ActivityReports(time, links, consensus, cluster, runNumber: parts.runNumber)
        expiry = SessionExpiry(options, time, shared, links, consensus, cluster, intake, activity)
        revocations = Revocations(time, shared, consensus, cluster, suspects, intake, forwarder)
        sessions = Sessions(diagnostics, shared, cluster, gateways, intake, hosts, expiry, revocations, parts: parts)
        handover = DeadlineHandover(time, shared, links, consensus, cluster, expiry)
        clock = ClusterClock(
            time, diagnostics, shared, links, consensus, slots, cluster, versions, lastStamp: parts.lastStamp,
            wallClock: parts.wallClock)
        reaper = Reaper(time, diagnostics, shared, slots, cluster, versions, intake, clock)
        delivery = Delivery(diagnostics, output, cluster, gateways, acls, deferred, forwarder, sessions, readPoints)
        barriers = Barriers(time, consensus, slots, gateways, intake, delivery, parts: parts)
        directories = KnownDirectories(diagnostics, links, consensus, cluster)
        positions = SyncedPositions(replay, diagnostics, faults, directory, log, links, consensus, cluster)
        peerMemory = PeerMemory(
            options, time, diagnostics, directory, maintenance, cluster, versions, directories, positions)
        addressKeeper = AddressKeeper(
            time: time, diagnostics: diagnostics, links: links, cluster: cluster, parts: parts)
        admission = Admission(
            time, diagnostics, links, consensus, slots, cluster, versions, records, intake, reports, directories)
        membership = MembershipTracker(
            time, diagnostics, faults, directory, shared, consensus, slots, cluster, records, directories, positions,
            admission)
        leaderPolicy = LeaderPolicy(
            time, diagnostics, log, links, consensus, slots, cluster, records, receiver, capacity, intake, handover,
            reports, admission, scheduler)
        stops = StopPermissions(time, links, consensus, cluster, reports, capacity)
        planner = ReconfigurationPlanner(time, links, cluster, versions, reports, stops)
        healthMonitor = HealthMonitor(parts)
        pacer = SlotPacer(options)
        faults.handler = self
        shared.withLock { deferred.adopt(&$0, stepSize: options.znodeCountPerStep) }
    }

    package func setObserver(_ observer: (any ApplyObserver)?, needsAllEvents: Bool = false) {
        (self.observer, keepsAllEvents) = (observer, needsAllEvents)
    }

    /// Gives consensus one input, and carries out the effects.
    @inline(__always)
    func step(_ input: (inout ConsensusReplica, inout Effects) -> Void) {
        consensus.feed(input)
        interpretEffects()
    }

    /// Every slot up to here is applied.
    package var appliedSlot: Slot { slots.applied }
    /// The most recently assigned zxid.
    package var appliedZxid: Zxid { slots.appliedZxid }
    /// `appliedZxid` as it appears in replies.
    package var appliedWireZxid: Int64 { appliedZxid.wireValue }
    package var counters: EngineCounters { diagnostics.counters }
    /// The reason why the engine stopped permanently; nil while it runs.
    package var stopReason: String? { faults.stopReason }

    /// The watches of all gateways' attachments. A getter and a setter would copy the whole table for each watch.
    package var watches: WatchTable {
        _read { yield gateways.watches }
        _modify { yield &gateways.watches }
    }

    /// Set by a gateway that has a read queued after a delivered result, and so needs the `slotEnded` call.
    package var isSlotEndAwaited: Bool {
        get { gateways.isSlotEndAwaited }
        set { gateways.isSlotEndAwaited = newValue }
    }

    /// The lines for the server log since the last call, oldest first.
    package func takeNotices() -> [Notice] { diagnostics.takeNotices() }

    /// Runs `body` with the tree; for reads of the driver's thread.
    package func read<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try shared.withLock(body)
    }
}
