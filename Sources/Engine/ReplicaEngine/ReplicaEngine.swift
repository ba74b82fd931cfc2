internal import Consensus
package import CoreTypes
internal import DequeModule
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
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
    let offers: SnapshotOffers
    let incoming: IncomingSnapshot
    var scrubbing: ScrubSchedule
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
    /// What a replica has to do with others; nil alone.
    let peers: PeerTraffic?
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
    /// The first slot of the newest membership that consensus was told of; `none` for the founding one.
    @safe @exclusivity(unchecked) var membershipFirstSlot = Slot.none
    /// The newest membership, while the log has no record of it.
    @safe @exclusivity(unchecked) var unrecordedMembership: [UInt8]?
    /// How often the tree had changed its list of servers when that was read last.
    var seenServerChangeCount = 0
    /// Whether this replica was the only voter before the newest membership.
    var hasVotedAlone = false
    /// Whether it is the only one in it.
    var willVoteAlone = false
    @safe @exclusivity(unchecked) var notices: [String] = []
    /// Quotas that were exceeded, and when each may be told of again.
    var toldQuotas: [(path: [UInt8], isRefused: Bool, quietUntil: Tick)] = []
    /// The highest slot that the log was told to be chosen.
    var notedChosenSlot = Slot.none
    /// The version of commands that is in force; see `ReplicaEngine+Versions.swift`.
    @safe @exclusivity(unchecked) package internal(set) var commandVersion: UInt16
    /// The version that somebody asked for who has something new to do; counts alone.
    var wantedCommandVersion: UInt16 = 1
    /// The zxid that was given out last.
    @safe @exclusivity(unchecked) package internal(set) var appliedZxid: Zxid
    /// The same as replies carry it. Computed here: another module would check the access at run time.
    package var appliedWireZxid: Int64 { appliedZxid.wireValue }
    @safe @exclusivity(unchecked) var barriers: Deque<PendingBarrier> = []

    @safe @exclusivity(unchecked) var tracker: SessionTracker
    @safe @exclusivity(unchecked) var now: Tick
    /// When this replica was opened.
    let openTick: Tick
    var nextSessionNumber: UInt64
    @safe @exclusivity(unchecked) var lastStamp: WallClockTime
    var reaping: ReapSearch
    var idlenessTick: Tick

    @safe @exclusivity(unchecked) var checkpoints = CheckpointSchedule()
    /// What the log had written when that was last told to `checkpoints`.
    var notedLogByteCount: UInt64 = 0
    /// What the next checkpoint is made of, until the log has it.
    var frozen: FrozenDelta?
    @safe @exclusivity(unchecked) package internal(set) var counters = EngineCounters()
    @safe @exclusivity(unchecked) var snapshotRequests: [SnapshotRequest] = []
    /// Why the engine stopped for good; nil while it serves.
    @safe @exclusivity(unchecked) package internal(set) var stopReason: String?

    init(_ parts: EngineParts) {
        options = parts.options
        directory = parts.directory
        identity = parts.identity
        shared = parts.shared
        store = parts.store
        log = parts.log
        maintenance = parts.maintenance
        prefetcher = Prefetcher(parts.shared)
        let snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
        offers = SnapshotOffers(
            snapshots, directory.fileSystem,
            pieceByteCount: parts.options.cluster?.snapshotPieceByteCount ?? Limits.snapshotPieceByteCountMax)
        incoming = IncomingSnapshot(
            snapshots, directory.fileSystem, identity, commandVersionMax: parts.options.commandVersionMax)
        let scrubDelay = parts.options.scrub.map {
            parts.replay.notices.isEmpty && (parts.replay.log.wasCleanStop || parts.replay.log.isNew)
                ? $0.intervalMilliseconds : $0.delayMilliseconds
        }
        scrubbing = ScrubSchedule(tick: parts.now.adding(milliseconds: scrubDelay ?? 0))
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
        peers = parts.peers
        // A leader may still have questions of the life before.
        parts.peers?.readTokenCount = parts.lifeNumber &<< 32
        notedChosenSlot = parts.chosenSlot
        appliedZxid = parts.appliedZxid
        replay = parts.replay
        now = parts.now
        openTick = parts.now
        reaping = ReapSearch(tick: parts.now)
        idlenessTick = parts.now
        tracker = SessionTracker(periodMilliseconds: parts.options.sessionPeriodMilliseconds, now: parts.now)
        nextSessionNumber = parts.nextSessionNumber
        lastStamp = parts.lastStamp
        checkpoints.checkpointSlot = parts.replay.checkpointSlot
        checkpoints.snapshotSlot = parts.snapshotSlot
        checkpoints.noteStore(byteCount: parts.store.byteCount)
        checkpoints.checkpointTick = parts.now
        checkpoints.snapshotTick = parts.now
        checkpoints.noteReplayed(
            commands: parts.replay.activeCommandCount, nanoseconds: parts.replay.replayNanoseconds,
            deltaByteCount: parts.shared.withLock { $0.deltaByteCount },
            isCut: parts.shared.withLock { $0.frozenDelta != nil })
        output.onLongWork = { [unowned self] in keepInTouch() }
    }

    /// Runs `body` with the tree; for reads of the driver's thread.
    package func read<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try shared.withLock(body)
    }
}

/// A barrier that waits for what was accepted before it.
struct PendingBarrier {
    /// What must be applied; nil while the leader has not yet said it.
    var slot: Slot?
    /// The last batch of this replica that must be applied too, if it is one of several.
    var batchNumber: UInt64 = 0
    /// The question under way; each is asked once (`ReadToken`).
    var readToken = ReadToken(rawValue: 0)
    var attachment: AttachmentID
    var token: UInt64
    /// It is of a read, and may rely on a lease; `sync` relies on no clock.
    var mayUseLease = false
}
