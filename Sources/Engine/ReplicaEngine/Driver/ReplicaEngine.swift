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
    package let directory: DataDirectory
    package let store: any EngineStore
    let log: DurableLog
    package let journal: Journal?
    /// The background threads for checkpoints, snapshots, scrubs and transfers.
    let threads: MaintenanceThreads
    /// Signalled whenever the log or a maintenance thread makes progress. The driver waits on it during startup and
    /// shutdown.
    let progress: WakeSignal

    let output: ApplyOutput
    /// The bytes of a no-op.
    let noBytes = ByteBuilder()

    /// Is notified of every applied slot. Used by the audit log and the simulator.
    private(set) weak var observer: (any ApplyObserver)?
    /// Whether the observer needs tree events even when no watches are set.
    @safe @exclusivity(unchecked) private(set) var keepsAllEvents = false

    // The state that all subsystems share; see `EngineState`.
    let time: DriverClock
    let diagnostics: Diagnostics
    let faults: Faults
    let links: PeerLinks
    let readPoints: ReadPoints
    let consensus: ConsensusDriver
    let slots: Slots
    let cluster: ClusterView
    let gateways: Gateways

    // Each subsystem depends only on those before it, and never on the engine.
    let commands: CommandSubsystem
    let maintenance: MaintenanceSubsystem
    let integrity: IntegritySubsystem
    let replication: ReplicationSubsystem
    let sessions: SessionSubsystem
    let membership: MembershipSubsystem

    let healthMonitor: HealthMonitor
    @safe @exclusivity(unchecked) var pacer: SlotPacer
    @safe @exclusivity(unchecked) var earlyAccepts = EarlyAccepts()

    init(_ parts: EngineParts) {
        let state = EngineState(parts)
        options = parts.options
        isClustered = parts.options.cluster != nil
        replay = parts.replay
        directory = parts.directory
        shared = parts.shared
        store = parts.store
        log = parts.log
        journal = parts.journal
        threads = parts.threads
        progress = parts.progress
        output = state.output
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        links = state.links
        readPoints = state.readPoints
        consensus = state.consensus
        slots = state.slots
        cluster = state.cluster
        gateways = state.gateways
        commands = CommandSubsystem(state: state)
        maintenance = MaintenanceSubsystem(state: state, commands: commands)
        integrity = IntegritySubsystem(state: state, commands: commands, maintenance: maintenance)
        replication = ReplicationSubsystem(state: state, commands: commands, maintenance: maintenance)
        sessions = SessionSubsystem(
            state: state, commands: commands, maintenance: maintenance, integrity: integrity, replication: replication)
        membership = MembershipSubsystem(
            state: state, commands: commands, maintenance: maintenance, integrity: integrity, replication: replication,
            sessions: sessions)
        healthMonitor = HealthMonitor(state: state)
        pacer = SlotPacer(options)
        faults.handler = self
    }

    package var reads: BackgroundReads { replication.reads }
    package var stops: StopPermissions { membership.stops }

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
