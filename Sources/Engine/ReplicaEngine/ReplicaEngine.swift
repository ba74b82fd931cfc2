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
    // of the instructions of an unbatched write. Their methods never call out, so accesses cannot overlap.

    package let options: EngineOptions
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
    /// Looks up the znodes of commands while they are being synced, to speed up the apply.
    let prefetcher: Prefetcher
    package let reads: BackgroundReads
    /// Signalled whenever the log or a maintenance thread makes progress. The driver waits on it during startup and
    /// shutdown.
    let progress: WakeSignal

    let output = ApplyOutput()
    let scratch = ByteBuilder(capacity: 256)
    /// The bytes of a no-op.
    let noBytes = ByteBuilder()
    /// Is notified of every applied slot. Used by the audit log and the simulator.
    package weak var observer: (any ApplyObserver)?
    /// Whether the observer needs tree events even when no watches are set.
    @safe @exclusivity(unchecked) package var keepsAllEvents = false

    /// Commands that have no slot yet.
    @safe @exclusivity(unchecked) var proposals = ProposalQueue()
    /// The number of the batch that is currently collecting commands. Commands submitted while it has the same value
    /// share a slot.
    package var batchNumber: UInt64 { inPlace(&proposals) { $0.batchNumber } }
    package var isCongested: Bool { proposals.isCongested }
    /// Leader only: the commands that the leader issued on its own initiative in this event-loop iteration, such as
    /// session expiries, znode deletions and membership changes. They are never forwarded to another leader.
    @safe @exclusivity(unchecked) var decisions = ProposalBatch()
    // The state that several components share.
    let time: DriverClock
    let diagnostics = Diagnostics()
    let faults = Faults()
    let links = PeerLinks()
    let consensus: ConsensusDriver
    let slots: Slots
    let cluster: ClusterView
    let gateways: Gateways

    // Each component owns the state of one job, and is passed the engine when it needs the rest.
    let sessions: Sessions
    let activity: ActivityReports
    let expiry = SessionExpiry()
    let handover: DeadlineHandover
    let reaper = Reaper()
    let barriers: Barriers
    let delivery = Delivery()
    let membership: MembershipRecord
    let admission = Admission()
    let directories = KnownDirectories()
    let reports = ProgressReports()
    let leaderPolicy: LeaderPolicy
    let sender = ConsensusSender()
    let forwarder: Forwarder
    let peerMemory = PeerMemory()
    let clock: ClusterClock
    var freshness = Freshness()
    var nominees = Nominees()
    let versions: CommandVersions
    let acls: ACLChecks
    let records: RecordLog
    let scrubber: Scrubber
    let receiver: SnapshotReceiver
    let snapshotSender: SnapshotSender
    let deferred: DeferredWork
    let checkpointer: Checkpointer
    let digests: DigestExchange

    /// False for a standalone server. That is a cluster of one that can have no peers, so it skips the work that only peers
    /// need. It also reports itself differently, and activates formats later; see the article *ReplicaEngine*.
    package let isClustered: Bool

    init(_ parts: EngineParts) {
        options = parts.options
        directory = parts.directory
        shared = parts.shared
        store = parts.store
        log = parts.log
        journal = parts.journal
        output.changes = parts.journal?.makeRecorder()
        maintenance = parts.maintenance
        reads = parts.reads
        prefetcher = Prefetcher(parts.shared)
        isClustered = parts.options.cluster != nil
        time = DriverClock(now: parts.now, monotonic: options.clock)
        consensus = ConsensusDriver(parts.consensus)
        slots = Slots(log, applied: parts.appliedSlot, chosen: parts.chosenSlot, appliedZxid: parts.appliedZxid)
        cluster = ClusterView(parts.identity, options, consensus, links, slots)
        gateways = Gateways(options.replica, runNumber: parts.runNumber)
        forwarder = Forwarder(consensus)
        leaderPolicy = LeaderPolicy(links)
        sessions = Sessions(nextNumber: parts.nextSessionNumber)
        activity = ActivityReports(runNumber: parts.runNumber)
        handover = DeadlineHandover(promised: parts.consensus.promised)
        barriers = Barriers(runNumber: parts.runNumber)
        membership = MembershipRecord()
        progress = parts.progress
        clock = ClusterClock(lastStamp: parts.lastStamp, wallClock: parts.wallClock, now: parts.options.clock())
        replay = parts.replay
        versions = CommandVersions(
            options, diagnostics, faults, directory, links, consensus, slots, cluster, tree: shared)
        acls = ACLChecks(shared, versions, setting: options.aclSetting)
        records = RecordLog(options, faults, log, journal, consensus, slots, cluster, versions)
        scrubber = Scrubber(time, diagnostics, faults, directory, log, store, maintenance, parts: parts)
        receiver = SnapshotReceiver(
            time, diagnostics, faults, directory, log, store, shared, maintenance, links, consensus, slots, cluster,
            gateways, scrubber, commandVersionMax: options.commandVersionMax)
        snapshotSender = SnapshotSender(time, diagnostics, maintenance, links, slots, cluster, directory: directory)
        deferred = DeferredWork(diagnostics, shared, wake: parts.wake)
        let jobs = StoreJobs(store, journal, maintenance, cluster, parts: parts)
        let upkeep = StoreUpkeep(time, diagnostics, faults, store, shared, maintenance)
        checkpointer = Checkpointer(
            options, time, diagnostics, faults, log, store, shared, slots, versions, records, scrubber, receiver,
            snapshotSender, deferred, jobs, upkeep, parts: parts)
        let history = HistoryExchange(diagnostics, faults, directory, links, slots, cluster)
        digests = DigestExchange(
            time, diagnostics, faults, directory, shared, links, consensus, slots, cluster, receiver, deferred, history)
        faults.handler = self
        shared.withLock { deferred.adopt(&$0, stepSize: options.znodeCountPerStep) }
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
