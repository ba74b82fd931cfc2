internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import Synchronization
internal import ZnodeTree

/// The background threads, one per kind of work, so that a checkpoint never waits for a snapshot (article *0005*).
struct MaintenanceThreads: Sendable {
    /// The only thread that changes the store: checkpoints, merges and compactions. Writes wait for it, so it has the
    /// priority of the event loop.
    let checkpoints: MaintenanceThread
    let snapshots: MaintenanceThread
    /// Reads all files periodically to detect corruption.
    let scrubs: MaintenanceThread
    /// The thread that sends and receives snapshots. A peer is waiting for its work, which must not queue
    /// behind a scheduled snapshot.
    let transfers: MaintenanceThread
    /// Replaces small files. Writes can wait for it, so it runs no long job.
    let files: MaintenanceThread

    /// - Parameter onOutcome: called on these threads after each job; wakes the driver.
    init(onOutcome: @escaping @Sendable () -> Void) {
        checkpoints = MaintenanceThread(name: "aviary-maint", niceness: 0, onOutcome: onOutcome)
        snapshots = MaintenanceThread(name: "aviary-snapshot", niceness: 5, onOutcome: onOutcome)
        scrubs = MaintenanceThread(name: "aviary-scrub", niceness: 5, onOutcome: onOutcome)
        files = MaintenanceThread(name: "aviary-files", niceness: 0, onOutcome: onOutcome)
        transfers = MaintenanceThread(name: "aviary-transfer", niceness: 5, onOutcome: onOutcome)
    }

    func start() {
        for thread in [checkpoints, snapshots, scrubs, transfers, files] { thread.start() }
    }

    /// Waits for the running jobs, and cancels the queued ones.
    func stop() {
        for thread in [scrubs, transfers, snapshots, checkpoints, files] { thread.stop() }
    }

    /// Runs one queued job on the caller's thread; false if there was none.
    func step() -> Bool { checkpoints.step() || snapshots.step() || scrubs.step() || transfers.step() }

    func takeOutcomes() -> [MaintenanceOutcome] {
        guard checkpoints.isAnyDone || snapshots.isAnyDone || scrubs.isAnyDone || transfers.isAnyDone || files.isAnyDone
        else { return [] }
        return checkpoints.takeOutcomes() + snapshots.takeOutcomes() + scrubs.takeOutcomes() + transfers.takeOutcomes()
            + files.takeOutcomes()
    }
}

/// A thread that runs one kind of background job, one job at a time.
///
/// A job uses only the values that it captured, and never the engine. When it ends, the thread wakes the driver, which
/// collects the outcome.
final class MaintenanceThread: Sendable {
    private struct Job {
        var run: @Sendable () -> MaintenanceOutcome
        /// Produces the outcome if the job is cancelled before it runs.
        var cancel: @Sendable () -> MaintenanceOutcome
    }

    private struct State {
        var jobs: [Job] = []
        var outcomes: [MaintenanceOutcome] = []
        /// Whether jobs run on a thread of their own, rather than in `step`.
        var isStarted = false
        var isStopping = false
        var thread: DedicatedThread?
    }

    private let state = Mutex(State())
    /// Mirrors whether `State.outcomes` is non-empty, so that the driver can check in every iteration without taking
    /// the lock.
    private let hasOutcomes = Atomic(false)
    private let signal = WakeSignal()
    private let onOutcome: @Sendable () -> Void

    private let name: String
    private let niceness: Int32

    /// - Parameter onOutcome: called on this thread after each job; wakes the driver.
    init(name: String, niceness: Int32, onOutcome: @escaping @Sendable () -> Void) {
        self.name = name
        self.niceness = niceness
        self.onOutcome = onOutcome
    }

    func start() {
        state.withLock { state in
            state.isStarted = true
            startThreadIfNeeded(&state)
        }
    }

    /// A background thread starts with its first job. Any other starts at once, because it keeps the priority of its creator,
    /// and a job can come from any thread of an embedding program.
    private func startThreadIfNeeded(_ state: inout State) {
        guard state.thread == nil, state.isStarted, !state.isStopping, niceness == 0 || !state.jobs.isEmpty else {
            return
        }
        state.thread = DedicatedThread(name: name, niceness: niceness) { [self] in run() }
    }

    /// Queues a job.
    ///
    /// - Parameter cancel: produces the outcome if the thread is stopped before the job starts.
    func perform(
        _ job: @escaping @Sendable () -> MaintenanceOutcome, cancel: @escaping @Sendable () -> MaintenanceOutcome
    ) {
        state.withLock { state in
            state.jobs.append(Job(run: job, cancel: cancel))
            startThreadIfNeeded(&state)
        }
        signal.signal()
    }

    var isAnyDone: Bool { hasOutcomes.load(ordering: .sequentiallyConsistent) }

    private func add(_ outcome: MaintenanceOutcome, to state: inout State) {
        state.outcomes.append(outcome)
        hasOutcomes.store(true, ordering: .sequentiallyConsistent)
    }

    /// Returns the outcomes of the jobs that ended since the last call.
    func takeOutcomes() -> [MaintenanceOutcome] {
        state.withLock { state in
            guard !state.outcomes.isEmpty else { return [] }
            hasOutcomes.store(false, ordering: .relaxed)
            let outcomes = state.outcomes
            state.outcomes.removeAll(keepingCapacity: true)
            return outcomes
        }
    }

    /// Cancels the queued jobs, and waits for the thread to finish its running job and exit.
    func stop() {
        let thread = state.withLock { state in
            state.isStopping = true
            for job in state.jobs { add(job.cancel(), to: &state) }
            state.jobs.removeAll()
            return state.thread.take()
        }
        signal.signal()
        thread?.join()
    }

    /// Runs one queued job on the calling thread. A thread other than the maintenance thread may call this only if
    /// `start` was never called.
    ///
    /// - Returns: false if no job was queued.
    func step() -> Bool {
        guard let job = state.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.removeFirst() }) else { return false }
        let outcome = job.run()
        state.withLock { add(outcome, to: &$0) }
        onOutcome()
        return true
    }

    private func run() {
        while true {
            if step() { continue }
            if state.withLock({ $0.isStopping }) { return }
            signal.wait()
        }
    }
}

/// The outcome of a maintenance job.
enum MaintenanceOutcome: Sendable {
    case checkpoint(Slot, Result<StoreWork, MaintenanceFailure>, nanoseconds: UInt64)
    case step(StoreStep, Result<StoreWork, MaintenanceFailure>)
    /// The list has the snapshots that remain.
    case snapshot(Result<SnapshotReport, MaintenanceFailure>, [StoredSnapshot]?)
    /// The list has the snapshots that remain.
    case snapshotsRemoved([StoredSnapshot]?)
    /// The corruption found by a scrub; nil if it was cancelled.
    case scrub(ScrubFindings?)
    /// A piece of a peer's snapshot was written, or the write failed.
    case pieceWritten(MaintenanceFailure?)
    /// A peer's snapshot is complete, and a store was built from it next to the current one.
    case prepared(PreparedStore)
    /// A requested piece was read, or a portion of the snapshot was verified.
    case offered(SnapshotOffers.Answer, SnapshotOffers.PieceRequest)
    /// The file `peers` was not written, because of this error or because the job was cancelled.
    case peersUnsaved(FileError?)
    /// The identity file has this command version, or the write failed.
    case versionRecorded(UInt16, EngineError?)
    /// The job has no result.
    case done
}
