internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import Synchronization
internal import ZnodeTree

/// Runs the jobs that change the store, on the checkpoint thread: checkpoints, and the steps of merges and compactions.
///
/// A checkpoint waits for at most one step, unless steps are overdue. The tree's reader is renewed after each, which lets the
/// store free the replaced tables.
final class StoreMaintainer {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let log: DurableLog
    private let store: any EngineStore
    private let shared: SharedTree
    private let journal: Journal?
    private let thread: MaintenanceThread
    private let slots: Slots
    private let scheduler: MaintenanceScheduler
    private let mayRest: Bool
    private let wake: @Sendable () -> Void

    /// A frozen delta whose checkpoint may start once the transaction log is durable through `sequence`.
    @safe @exclusivity(unchecked) private var frozen: (delta: Delta, sequence: LogSequence)?
    /// The last checkpoint that was begun.
    private(set) var checkpoint = JobControl()
    /// Whether the frozen delta has waited for an overdue step.
    private var isHeld = false
    private(set) var runningStep: StoreStep?
    var isStepping: Bool { runningStep != nil }
    /// The last step that was begun.
    private var step = (control: JobControl(), isOwed: false)
    /// The most that a step has written.
    private var stepByteCount = 8 * 1_048_576
    var waiters = JobWaiters<CompactionReport>()
    /// The checkpoint with which the last compaction began.
    private var compactedSlot = Slot.none
    private var isCompactionCancelled = false
    private var isMergeCancelled = false

    init(state: EngineState, scheduler: MaintenanceScheduler) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        slots = state.slots
        self.scheduler = scheduler
        wake = state.parts.wake
        log = state.parts.log
        store = state.parts.store
        shared = state.parts.shared
        journal = state.parts.journal
        thread = state.parts.threads.checkpoints
        mayRest = state.parts.options.runsMaintenanceThreads
    }

    // MARK: Checkpoints

    var isCheckpointWaiting: Bool { frozen != nil }
    var isWritingCheckpoint: Bool { scheduler[.checkpoint].isRunning && frozen == nil }

    /// Freezes the active delta, unless the delta of a failed checkpoint is still frozen or a large write is in progress.
    func freeze() {
        invariant(frozen == nil && !scheduler[.checkpoint].isRunning, "two checkpoints at a time")
        let due: (Delta, Bool)? = shared.withLock { tree in
            if let frozen = tree.frozenDelta { return (frozen, false) }
            return tree.hasDeferredWork || tree.isWithinSlot ? nil : (tree.freeze(), true)
        }
        guard let (delta, isNew) = due else { return }
        scheduler.checkpointBegan(now: time.now, isNew: isNew)
        invariant(delta.meta.appliedSlot <= slots.applied, "a checkpoint beyond the applied slot")
        frozen = (delta, slots.appliedSequence)
        checkpoint = JobControl(onAwaitedProgress: wake)
        updateRests()
    }

    /// Passes the progress towards the running checkpoint to the throttle.
    func noteProgress() {
        guard scheduler.isCheckpointRunning else { return }
        let control = frozen == nil ? checkpoint : step.control
        scheduler.noteCheckpointProgress(fraction: Double(control.done.load(ordering: .relaxed)) / 1_000)
    }

    /// Asks for a wake-up at the next progress if writers wait for it.
    func noteWaiting() {
        guard scheduler.isCheckpointRunning else { return }
        let control = frozen == nil ? checkpoint : step.control
        control.isAwaited.store(scheduler.mustWait, ordering: .relaxed)
    }

    func updateRests() {
        guard mayRest else { return }
        checkpoint.restFactor.store(scheduler.restFactor(isOwed: true), ordering: .relaxed)
        step.control.restFactor.store(scheduler.restFactor(isOwed: step.isOwed), ordering: .relaxed)
    }

    /// Starts writing the frozen delta once its slots are durable in this replica's log, and no step is overdue.
    ///
    /// Invariant (article *Design*, Checkpoints): the checkpoint is never ahead of the durable log. The log records of
    /// all slots in the frozen delta are at or before its sequence number, and the log becomes durable in order. Later slots go
    /// into the next delta and do not raise the number. The wait therefore ends even on a disk that always lags behind the
    /// writers.
    func writeFrozen(mayHold: Bool) {
        guard let (delta, sequence) = frozen, sequence <= log.durableSequence else { return }
        if mayHold, isHeld && isStepping || scheduler.isStepOverdue(now: time.now) {
            isHeld = true
            return startStep()
        }
        if exchange(&isHeld, with: false) { diagnostics.counters.heldCheckpoints += 1 }
        frozen = nil
        scheduler.checkpointWriteBegan()
        let slot = delta.meta.appliedSlot
        perform { [store, journal, control = checkpoint] () throws(MaintenanceFailure) in
            guard !control.isCancelled else { throw .cancelled }
            journal?.flush()
            return try store.writeCheckpoint(delta, control)
        } outcome: {
            .checkpoint(slot, $0, nanoseconds: $1)
        }
    }

    func checkpointEnded(_ slot: Slot, _ result: Result<StoreWork, MaintenanceFailure>, nanoseconds: UInt64) {
        scheduler.note(store.shape)
        switch result {
        case .success(let work):
            invariant(slot >= scheduler.checkpointSlot, "the checkpoint went back")
            let deltaByteCount: Int
            do throws(StorageFault) {
                deltaByteCount = try shared.withLock { tree throws(StorageFault) in
                    try tree.dropFrozen()
                    return tree.limitedByteCount
                }
            } catch {
                // A failed store cannot be replaced while a checkpoint counts as running.
                scheduler.ended(.checkpoint, now: time.now)
                return faults.storeFailed("reading the store failed after a checkpoint: \(error)")
            }
            scheduler.checkpointWritten(work, slot: slot, deltaByteCount: deltaByteCount, now: time.now)
            diagnostics.counters.checkpoints += 1
            diagnostics.counters.lastCheckpointMilliseconds = nanoseconds / 1_000_000
        case .failure(let failure):
            if !failure.isCancellation { diagnostics.counters.failedCheckpoints += 1 }
            scheduler.ended(.checkpoint, failure: failure, now: time.now)
            if failure.isPermanent { faults.storeFailed("a checkpoint failed: \(failure.message)") }
        }
    }

    // MARK: Steps

    func cancelCompaction() { isCompactionCancelled = true }

    func cancelMerge() {
        if isStepping { isMergeCancelled = true } else { scheduler.ended(.merge, failure: .cancelled, now: time.now) }
    }

    /// Ends a compaction and frees the replaced tables, because the store is about to be replaced.
    func windDown() {
        guard !isStepping else { return }
        if scheduler[.compaction].isRunning {
            start(.abandonCompaction, isOwed: true)
        } else if scheduler.isReleasing(now: time.now) {
            start(.release, isOwed: true)
        }
    }

    func startStep() {
        guard !isStepping else { return }
        let isCompacting = scheduler[.compaction].isRunning
        if exchange(&isCompactionCancelled, with: false), isCompacting {
            return start(.abandonCompaction, isOwed: true)
        }
        guard !isWritingCheckpoint, let (step, debt) = scheduler.nextStep(now: time.now) else { return }
        if step == .compact, !isCompacting {
            scheduler.began(.compaction, now: time.now)
            compactedSlot = scheduler.checkpointSlot
        }
        start(step, isOwed: debt > 0)
    }

    private func start(_ step: StoreStep, isOwed: Bool) {
        runningStep = step
        let control = JobControl(onAwaitedProgress: wake)
        self.step = (control, isOwed)
        updateRests()
        if frozen != nil { scheduler.stepPrecedesCheckpoint(byteCount: stepByteCount) }
        perform { [store] () throws(MaintenanceFailure) in
            try store.perform(step, control)
        } outcome: { result, _ in
            .step(step, result)
        }
    }

    func stepEnded(_ step: StoreStep, _ result: Result<StoreWork, MaintenanceFailure>) {
        runningStep = nil
        scheduler.note(store.shape)
        switch result {
        case .success(let work):
            if step != .release { stepByteCount = max(stepByteCount, work.byteCount) }
            scheduler.stepDone(step, work, now: time.now)
            do throws(StorageFault) {
                try shared.withLock { tree throws(StorageFault) in try tree.renewReader() }
            } catch {
                faults.storeFailed("reading the store failed after a merge: \(error)")
            }
            if let report = work.compaction { compactionEnded(.success(report)) }
            if step == .abandonCompaction { compactionEnded(.failure(.cancelled)) }
        case .failure(let failure):
            scheduler.ended(step == .merge ? .merge : .compaction, failure: failure, now: time.now)
            if step != .merge { compactionEnded(.failure(failure)) }
            guard failure.isPermanent else { break }
            // Writes depend only on a merge that is owed.
            let reason = "a merge or compaction failed: \(failure.message)"
            if scheduler.shape.backlog.isOwed { faults.storeFailed(reason) } else { faults.corruptionFound(reason) }
        }
        if exchange(&isMergeCancelled, with: false) { cancelMerge() }
    }

    private func compactionEnded(_ result: Result<CompactionReport, MaintenanceFailure>) {
        let slot = compactedSlot
        scheduler.dropRequests(of: .compaction, through: slot)
        for waiter in waiters.take(where: { $0 <= slot }) { waiter.done(result) }
    }

    private func perform(
        _ work: @escaping @Sendable () throws(MaintenanceFailure) -> StoreWork,
        outcome:
            @escaping @Sendable (Result<StoreWork, MaintenanceFailure>, _ nanoseconds: UInt64) -> MaintenanceOutcome
    ) {
        thread.perform {
            let start = MonotonicClock.nanoseconds
            let result = Result(catching: work)
            return outcome(result, MonotonicClock.nanoseconds - start)
        } cancel: {
            outcome(.failure(.cancelled), 0)
        }
    }
}
