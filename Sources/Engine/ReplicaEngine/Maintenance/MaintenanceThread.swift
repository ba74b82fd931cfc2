package import CoreTypes
internal import PeerWire
internal import PosixIO
internal import Synchronization

/// The background threads, one per kind of work, so that a checkpoint never waits for a snapshot (article *0005*).
struct Maintenance: Sendable {
    let checkpoints: MaintenanceThread
    let snapshots: MaintenanceThread
    /// Reads all files periodically to detect corruption.
    let scrubs: MaintenanceThread
    /// The thread that sends and receives snapshots. It has a higher priority than the snapshot and scrub threads,
    /// because a peer or a caller is waiting for its work.
    let transfers: MaintenanceThread

    /// - Parameters:
    ///  - usesIdlePriority: checkpoints may run at idle priority.
    ///   - onOutcome: called on these threads after each job; wakes the driver.
    init(usesIdlePriority: Bool, onOutcome: @escaping @Sendable () -> Void) {
        checkpoints = MaintenanceThread(
            name: "aviary-maint", niceness: 5, usesIdlePriority: usesIdlePriority, onOutcome: onOutcome)
        snapshots = MaintenanceThread(name: "aviary-snapshot", niceness: 15, onOutcome: onOutcome)
        scrubs = MaintenanceThread(name: "aviary-scrub", niceness: 19, onOutcome: onOutcome)
        transfers = MaintenanceThread(name: "aviary-transfer", niceness: 5, onOutcome: onOutcome)
    }

    func start() {
        for thread in [checkpoints, snapshots, scrubs, transfers] { thread.start() }
    }

    /// Waits for the running jobs, and cancels the queued ones.
    func stop() {
        checkpoints.hurry()
        for thread in [scrubs, transfers, snapshots, checkpoints] { thread.stop() }
    }

    /// Runs one queued job on the caller's thread; false if there was none.
    func step() -> Bool { checkpoints.step() || snapshots.step() || scrubs.step() || transfers.step() }

    func takeOutcomes() -> [MaintenanceOutcome] {
        guard checkpoints.isAnyDone || snapshots.isAnyDone || scrubs.isAnyDone || transfers.isAnyDone else { return [] }
        return checkpoints.takeOutcomes() + snapshots.takeOutcomes() + scrubs.takeOutcomes() + transfers.takeOutcomes()
    }
}

/// A low-priority thread that runs one kind of background job, one job at a time.
///
/// A job uses only the values that it captured, and never the engine. When it ends, the thread wakes the driver, which
/// collects the outcome.
final class MaintenanceThread: Sendable {
    private struct Job {
        var run: @Sendable () -> MaintenanceOutcome
        /// Produces the outcome if the job is cancelled before it runs.
        var cancel: @Sendable () -> MaintenanceOutcome
        /// Whether the job runs at idle priority until `hurry` is called.
        var usesIdlePriority: Bool
    }

    private struct State {
        var jobs: [Job] = []
        var outcomes: [MaintenanceOutcome] = []
        var isStopping = false
        /// The thread's ID, while it runs a job at idle priority.
        var idler: Int32?
        /// The thread could not leave idle priority, because the process has dropped the necessary privilege. A new
        /// thread replaces it.
        var isStranded = false
    }

    private let state = Mutex(State())
    /// Mirrors whether `State.outcomes` is non-empty, so that the driver can check in every iteration without taking
    /// the lock.
    private let hasOutcomes = Atomic(false)
    private let signal = WakeSignal()
    private let onOutcome: @Sendable () -> Void
    private let thread = Mutex<DedicatedThread?>(nil)

    private let name: String
    private let niceness: Int32
    /// Whether jobs may run at idle priority. They may only if the process has permission to raise a thread's priority
    /// back to normal.
    private let canUseIdlePriority: Atomic<Bool>
    /// The running job must leave idle priority. It is atomic so that `hurry` never waits for a lock held by an
    /// idle-priority thread.
    private let isHurried = Atomic(false)

    /// - Parameters:
    ///  - usesIdlePriority: jobs may request idle priority.
    ///   - onOutcome: called on this thread after each job; wakes the driver.
    init(name: String, niceness: Int32, usesIdlePriority: Bool = false, onOutcome: @escaping @Sendable () -> Void) {
        self.name = name
        self.niceness = niceness
        canUseIdlePriority = Atomic(usesIdlePriority && IdleClass.isAllowed(niceness: niceness))
        self.onOutcome = onOutcome
    }

    func start() {
        thread.withLock { thread in
            thread = DedicatedThread(name: name, niceness: niceness) { [self] in run() }
        }
    }

    /// Queues a job.
    ///
    /// - Parameters:
    ///  - usesIdlePriority: runs the job at idle priority, if this thread supports that. The caller must monitor the job, and
    ///    call `hurry` if it stalls.
    ///   - cancel: produces the outcome if the thread is stopped before the job starts.
    func perform(
        usesIdlePriority: Bool = false, _ job: @escaping @Sendable () -> MaintenanceOutcome,
        cancel: @escaping @Sendable () -> MaintenanceOutcome
    ) {
        let usesIdlePriority = usesIdlePriority && canUseIdlePriority.load(ordering: .relaxed)
        let isStranded = state.withLock { state in
            state.jobs.append(Job(run: job, cancel: cancel, usesIdlePriority: usesIdlePriority))
            return state.isStranded
        }
        if isStranded { replaceThread() }
        signal.signal()
    }

    /// Ends idle priority for the running job and all queued jobs. Call it only from the thread that also calls `stop`.
    ///
    /// - Returns: false if no job had idle priority.
    @discardableResult
    func hurry() -> Bool {
        let (idler, didWait) = state.withLock { state in
            let didWait = state.jobs.contains(where: \.usesIdlePriority)
            for index in state.jobs.indices { state.jobs[index].usesIdlePriority = false }
            defer { state.idler = nil }
            isHurried.store(true, ordering: .sequentiallyConsistent)
            return (state.idler, didWait)
        }
        // Since the lock was released, the maintenance thread may have finished its job and started another. The new
        // job then loses its idle priority instead, which is harmless.
        if let idler { _ = IdleClass.leave(idler) }
        return idler != nil || didWait
    }

    /// Replaces a thread that is stuck at idle priority. That thread takes no more jobs, and has exited or is about to.
    private func replaceThread() {
        thread.withLock { thread in
            thread?.join()
            state.withLock { $0.isStranded = false }
            thread = DedicatedThread(name: name, niceness: niceness) { [self] in run() }
        }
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
        state.withLock { state in
            state.isStopping = true
            for job in state.jobs { add(job.cancel(), to: &state) }
            state.jobs.removeAll()
        }
        hurry()
        signal.signal()
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
    }

    /// Runs one queued job on the calling thread. A thread other than the maintenance thread may call this only if
    /// `start` was never called.
    ///
    /// - Returns: false if no job was queued.
    func step() -> Bool {
        guard let job = state.withLock({ takeJob(&$0) }) else { return false }
        // Change the scheduling class without holding the lock. An idle-priority thread could be descheduled while
        // holding it, and block all other threads.
        if job.usesIdlePriority { enterIdlePriority() }
        let outcome = job.run()
        if job.usesIdlePriority { leaveIdlePriority() }
        state.withLock { state in
            state.idler = nil
            add(outcome, to: &state)
        }
        onOutcome()
        return true
    }

    private func takeJob(_ state: inout State) -> Job? {
        guard !state.jobs.isEmpty else { return nil }
        let job = state.jobs.removeFirst()
        if job.usesIdlePriority {
            state.idler = IdleClass.current
            isHurried.store(false, ordering: .sequentiallyConsistent)
        }
        return job
    }

    private func enterIdlePriority() {
        guard IdleClass.enter() else { return canUseIdlePriority.store(false, ordering: .relaxed) }
        // A `hurry` call just before the thread entered idle priority had no effect, so check for one.
        if isHurried.load(ordering: .sequentiallyConsistent) { leaveIdlePriority() }
    }

    private func leaveIdlePriority() {
        if IdleClass.leave(IdleClass.current) { return }
        canUseIdlePriority.store(false, ordering: .relaxed)
        state.withLock { $0.isStranded = true }
    }

    private func run() {
        while true {
            if step() {
                if state.withLock({ $0.isStranded }) { return }
                continue
            }
            if state.withLock({ $0.isStopping }) { return }
            signal.wait()
        }
    }
}

/// The outcome of a maintenance job.
enum MaintenanceOutcome: Sendable {
    case checkpoint(Result<CheckpointReport, MaintenanceFailure>)
    case snapshot(
        Result<SnapshotReport, MaintenanceFailure>, isOwn: Bool,
        @Sendable (Result<SnapshotReport, MaintenanceFailure>) -> Void)
    /// The corruption found by a scrub; nil if it was cancelled.
    case scrub(ScrubFindings?)
    /// A piece of a peer's snapshot was written, or the write failed.
    case pieceWritten(MaintenanceFailure?)
    /// A peer's snapshot is complete, and a store was built from it next to the current one.
    case prepared(PreparedStore)
    /// A requested piece was read, or a portion of the snapshot was verified.
    case offered(SnapshotOffers.Answer, SnapshotOffers.PieceRequest)
    /// The job has no result.
    case done
}

/// A checkpoint that is durable.
struct CheckpointReport: Sendable {
    var slot: Slot
    var milliseconds: UInt64
}

/// A snapshot that is durable and was read back.
package struct SnapshotReport: Sendable {
    package var path: String
    package var slot: Slot
    package var zxid: Zxid
    package var byteCount: UInt64
    package var milliseconds: UInt64

    package init(path: String, slot: Slot, zxid: Zxid, byteCount: UInt64, milliseconds: UInt64) {
        self.path = path
        self.slot = slot
        self.zxid = zxid
        self.byteCount = byteCount
        self.milliseconds = milliseconds
    }
}

/// The reason why a checkpoint or snapshot could not be written. The previous one remains intact.
package struct MaintenanceFailure: Error, Sendable {
    package var message: String
    /// A retry may succeed once the disk has free space.
    package var isOutOfSpace: Bool
    /// The store is corrupt or takes no more writes, so a retry cannot succeed.
    package var isPermanent = false

    package init(_ message: String, isOutOfSpace: Bool = false) {
        self.message = message
        self.isOutOfSpace = isOutOfSpace
    }
}
