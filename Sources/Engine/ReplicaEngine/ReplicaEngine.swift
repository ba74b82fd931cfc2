internal import Consensus
package import CoreTypes
internal import DurableLog
internal import PosixIO
package import ZnodeTree

/// One replica: consensus, log, tree and store, driven by one thread.
///
/// The life of a write (article *Architecture*): a gateway *submits* a command; at the *end of input* all commands of the turn
/// become one proposal, whose bytes go to the log; when the log has made them durable, the driver is woken, consensus
/// says which slots are chosen, each is *applied* in order, its watches fire and its results go to the gateways.
///
/// Invariants, each asserted where it could break:
/// - nothing is applied, and so nothing answered, that is not chosen; nothing is chosen that is not durable at a quorum;
/// - slots are applied in order, each once;
/// - a frozen delta is dropped only after the checkpoint that holds it is durable;
/// - the checkpoint never stands beyond the durable log (article *Design*, Checkpoints).
///
/// Thread: every method is called by the driver, and by nobody else, unless it says "any thread". The engine owns none: the
/// log's writer and the maintenance thread wake the driver, which calls `processCompletions`.
package final class ReplicaEngine {
    // What each turn touches is not checked at run time for overlapping accesses, which was a quarter of the instructions of a
    // lonely write: those are values whose methods do not call the engine, so none can overlap.

    package let options: EngineOptions
    package internal(set) var identity: DirectoryIdentity
    /// What the start found and did.
    package let replay: ReplayReport
    /// The tree, for readers on other threads.
    package let shared: SharedTree
    let directory: DataDirectory
    let store: any EngineStore
    let log: DurableLog
    /// The work that can wait.
    let maintenance: Maintenance
    /// Looks up what is being written, for the apply.
    let prefetcher: Prefetcher
    /// Set whenever the log or the maintenance thread got on: for a driver that waits, at the start and at the end.
    let progress: WakeSignal
    let wallClock: @Sendable () -> WallClockTime

    @safe @exclusivity(unchecked) var consensus: ConsensusReplica
    var isLeading: Bool { inPlace(&consensus) { $0.isLeader } }
    /// It leads, and has recovered what its predecessors left.
    var isProposing: Bool { inPlace(&consensus) { $0.isServing } }
    @safe @exclusivity(unchecked) var effects = Effects()
    let output = ApplyOutput()
    let scratch = ByteBuilder(capacity: 256)
    /// The bytes of a no-op.
    let noBytes = ByteBuilder()
    /// Who gets results.
    @safe @exclusivity(unchecked) var gateways: Gateways
    /// Watches of all gateways' attachments.
    ///
    /// Without an observer (`didSet`): gateways are of another module, and would copy the whole table with each watch.
    @safe @exclusivity(unchecked) package var watches = WatchTable()
    var fired = FiredWatches()
    /// A gateway that was told of a result has something to read behind it.
    @safe @exclusivity(unchecked) package var isSlotEndAwaited = false

    /// Sees what is applied: an audit log, a simulation.
    package weak var observer: (any ApplyObserver)?
    /// The observer wants to know of events that nobody watches for.
    @safe @exclusivity(unchecked) package var keepsAllEvents = false

    /// Commands that have no slot yet.
    @safe @exclusivity(unchecked) var proposals = ProposalQueue()
    /// Commands submitted under one number share a slot.
    package var batchNumber: UInt64 { inPlace(&proposals) { $0.batchNumber } }
    package var isCongested: Bool { proposals.isCongested }
    /// Accepted and not yet applied.
    @safe @exclusivity(unchecked) var pending: PendingValues
    /// Leader only: the expiries, deletions and membership changes of this iteration. They are never forwarded.
    @safe @exclusivity(unchecked) var decisions = ProposalBatch()
    /// The value that came with the message that is being handled.
    @safe @exclusivity(unchecked) var arrived: (slot: Slot, batch: ProposalBatch)?
    /// What is to be durable and is not yet.
    @safe @exclusivity(unchecked) var records = RecordQueue()
    /// Every slot up to here is applied. Invariant: at most `chosenSlot`.
    @safe @exclusivity(unchecked) package internal(set) var appliedSlot: Slot
    @safe @exclusivity(unchecked) var chosenSlot: Slot
    /// The slot that comes next, while the ephemerals are looked up that it deletes.
    var endingSearch: (slot: Slot, place: EndingPlace)?
    /// The last slot that could not be read when it was to be applied.
    var reportedDamage: Slot?
    /// Where in the log the value of the last applied slot stands.
    @safe @exclusivity(unchecked) var appliedSequence = LogSequence.none
    /// The version of commands that is in force; see `ReplicaEngine+Versions.swift`.
    @safe @exclusivity(unchecked) package internal(set) var commandVersion: UInt16
    /// The version that somebody asked for who has something new to do; counts alone.
    var wantedCommandVersion: UInt16 = 1
    /// The zxid that was given out last.
    @safe @exclusivity(unchecked) package internal(set) var appliedZxid: Zxid
    /// The same as replies carry it. Computed here: another module would check the access at run time.
    package var appliedWireZxid: Int64 { appliedZxid.wireValue }

    @safe @exclusivity(unchecked) var now: Tick
    /// When this replica was opened.
    let openTick: Tick
    /// When this replica last began to serve as the leader.
    var leadingSince = Tick(rawValue: 0)
    @safe @exclusivity(unchecked) var lastStamp: WallClockTime
    @safe @exclusivity(unchecked) package internal(set) var counters = EngineCounters()
    /// Why the engine stopped for good; nil while it serves.
    @safe @exclusivity(unchecked) package internal(set) var stopReason: String?

    // Each component owns the state of one job, and is passed the engine when it needs the rest.
    let sessions: Sessions
    let reaper: Reaper
    let barriers: Barriers
    let checkpointer: Checkpointer
    let membership: MembershipRecord
    let admission = Admission()
    let reports = ProgressReports()
    let leaderPolicy = LeaderPolicy()
    let links = PeerLinks()
    let sender = ConsensusSender()
    let forwarder = Forwarder()
    let snapshotSender: SnapshotSender
    let receiver: SnapshotReceiver
    let digests = DigestExchange()
    let syncedPositions = SyncedPositions()
    let notices = Notices()
    @safe @exclusivity(unchecked) var clocks = PeerClocks()
    var freshness = Freshness()
    var nominees = Nominees()
    var electionTimeout: ElectionTimeout

    /// False for a standalone server. That is a cluster of one that can have no peers, so it skips the work that only peers
    /// need: forwarding, read-index requests, and the timers of `clusterTick`.
    package let isClustered: Bool

    init(_ parts: EngineParts) {
        options = parts.options
        directory = parts.directory
        identity = parts.identity
        shared = parts.shared
        store = parts.store
        log = parts.log
        maintenance = parts.maintenance
        prefetcher = Prefetcher(parts.shared)
        isClustered = parts.options.cluster != nil
        sessions = Sessions(
            nextNumber: parts.nextSessionNumber, periodMilliseconds: parts.options.sessionPeriodMilliseconds,
            now: parts.now)
        reaper = Reaper(now: parts.now)
        barriers = Barriers(lifeNumber: parts.lifeNumber)
        checkpointer = Checkpointer(parts)
        membership = MembershipRecord(chosenSlot: parts.chosenSlot)
        snapshotSender = SnapshotSender(parts.directory, parts.options.cluster)
        receiver = SnapshotReceiver(parts.directory, parts.identity, commandVersionMax: parts.options.commandVersionMax)
        electionTimeout = ElectionTimeout(milliseconds: parts.consensus.electionTimeoutMilliseconds)
        progress = parts.progress
        wallClock = parts.wallClock
        consensus = parts.consensus
        gateways = Gateways(parts.options.replica, lifeNumber: parts.lifeNumber)
        appliedSlot = parts.appliedSlot
        commandVersion = parts.shared.withLock { $0.commandVersion }
        // They were made before quotas were counted.
        let hasQuotas = parts.shared.withLock { (try? $0.hasQuotas()) == true }
        if hasQuotas { wantedCommandVersion = CommandVersion.second }
        chosenSlot = parts.chosenSlot
        pending = PendingValues(after: parts.appliedSlot)
        appliedZxid = parts.appliedZxid
        replay = parts.replay
        now = parts.now
        openTick = parts.now
        lastStamp = parts.lastStamp
        output.onLongWork = { [unowned self] in sender.keepInTouch(self) }
    }

    /// Gives consensus one input, and carries out the effects.
    @inline(__always)
    func step(_ input: (inout ConsensusReplica, inout Effects) -> Void) {
        effects.removeAll()
        input(&consensus, &effects)
        interpretEffects()
    }

    /// The lines for the server log since the last call, oldest first.
    package func takeNotices() -> [String] { notices.takeAll() }

    /// Runs `body` with the tree; for reads of the driver's thread.
    package func read<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try shared.withLock(body)
    }
}
