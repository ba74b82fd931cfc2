internal import CoreTypes
internal import DurableLog
internal import Synchronization
internal import ZnodeTree

/// Feeds the `MaintenanceScheduler` with measurements, and starts the jobs that it calls for.
final class BackgroundJobs {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let directory: DataDirectory
    private let log: DurableLog
    private let store: any EngineStore
    private let slots: Slots
    private let records: RecordLog
    private let receiver: SnapshotReceiver
    private let snapshotSender: SnapshotSender
    private let deferred: DeferredWork
    private let scheduler: MaintenanceScheduler
    private let scrubber: Scrubber
    let place: PlaceWatcher
    let maintainer: StoreMaintainer
    let snapshotter: Snapshotter
    let history: HistoryKeeper
    let capacity: CapacityKeeper

    /// The total number of bytes written to the transaction log, as of the last tick or snapshot.
    private var logByteCount: UInt64 = 0
    /// Whether a job other than a checkpoint may have become due.
    @safe @exclusivity(unchecked) private var needsReview = true

    init(
        state: EngineState, records: RecordLog, scheduler: MaintenanceScheduler, scrubber: Scrubber,
        receiver: SnapshotReceiver, snapshotSender: SnapshotSender, deferred: DeferredWork
    ) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        slots = state.slots
        self.records = records
        self.scheduler = scheduler
        self.scrubber = scrubber
        self.receiver = receiver
        self.snapshotSender = snapshotSender
        self.deferred = deferred
        directory = state.parts.directory
        log = state.parts.log
        store = state.parts.store
        place = PlaceWatcher(state: state)
        maintainer = StoreMaintainer(state: state, scheduler: scheduler)
        snapshotter = Snapshotter(state: state, scheduler: scheduler)
        history = HistoryKeeper(state: state, scheduler: scheduler, scrubber: scrubber)
        scheduler.reset(
            store.shape, checkpointSlot: state.parts.replay.storeSlot, snapshotSlot: state.parts.snapshotSlot,
            now: time.now)
        let (byteCount, isCut) = state.parts.shared.withLock { ($0.deltaByteCount, $0.frozenDelta != nil) }
        scheduler.resume(
            after: state.parts.replay, deltaByteCount: byteCount, isCut: isCut,
            writtenByteCount: log.byteCount(after: state.parts.snapshotSlot))
        capacity = CapacityKeeper(
            state: state, records: records, scheduler: scheduler, receiver: receiver, history: history)
    }

    /// Whether no maintenance thread uses the store or the snapshots.
    var isIdle: Bool {
        !maintainer.isStepping && !history.isRemoving
            && ![.checkpoint, .snapshot, .scrub].contains { scheduler[$0].isRunning }
    }

    // MARK: Requests

    func requestCompaction(done: @escaping JobWaiters<CompactionReport>.Completion) {
        maintainer.waiters.add(after: slots.applied, done)
        scheduler.request(.compaction, after: slots.applied)
        review()
    }

    func requestSnapshot(through slot: Slot, done: @escaping JobWaiters<SnapshotReport>.Completion) {
        snapshotter.waiters.add(after: slot, done)
        scheduler.request(.snapshot, after: slot)
        review()
    }

    func requestScrub(done: @escaping JobWaiters<[String]>.Completion) {
        scrubber.request(done: done)
        review()
    }

    /// Requests a snapshot for a lagging peer, unless one is already running or queued.
    ///
    /// - Returns: false if no snapshot can be written now.
    func requestSnapshotForPeer() -> Bool {
        scheduler.retry(.snapshot, by: time.now.adding(milliseconds: Snapshotter.retryMillisecondsForPeer))
        guard !receiver.isInstalling, faults.stopReason == nil, scheduler.mayTakeSnapshot(now: time.now) else {
            return false
        }
        if !isSnapshotComing() { scheduler.request(.snapshot, after: slots.applied) }
        review()
        return true
    }

    /// Whether a peer should wait for a snapshot. A queued one does not start while this replica waits for a snapshot
    /// itself, possibly from that same peer.
    func isSnapshotComing() -> Bool {
        let state = scheduler[.snapshot]
        return state.isRunning
            || !receiver.isInstalling && !state.requests.isEmpty && scheduler.mayTakeSnapshot(now: time.now)
    }

    func failRequests(_ reason: String) {
        let failure = MaintenanceFailure(reason)
        for waiter in snapshotter.waiters.take(where: { _ in true }) { waiter.done(.failure(failure)) }
        for waiter in maintainer.waiters.take(where: { _ in true }) { waiter.done(.failure(failure)) }
        scrubber.failRequests(failure)
    }

    /// Fails the requests that would otherwise wait until a checkpoint can be written again.
    private func failUncheckpointed(_ cause: MaintenanceFailure) {
        func failure(_ job: Job, _ slot: Slot) -> MaintenanceFailure {
            var failure = MaintenanceFailure(
                "cannot write the checkpoint that a \(job) needs: \(cause.message)", isOutOfSpace: cause.isOutOfSpace)
            failure.uncheckpointedSlot = slot
            return failure
        }
        let isWaiting = { [scheduler] (slot: Slot) in !scheduler.isCheckpointed(slot) }
        for (slot, done) in snapshotter.waiters.take(where: isWaiting) { done(.failure(failure(.snapshot, slot))) }
        for (slot, done) in maintainer.waiters.take(where: isWaiting) {
            scheduler.withdraw(.compaction, after: slot)
            done(.failure(failure(.compaction, slot)))
        }
    }

    /// - Returns: false if the job is not running.
    func cancel(_ job: Job) -> Bool {
        guard status(of: job).percent != nil else { return false }
        switch job {
        case .checkpoint: maintainer.checkpoint.cancel()
        case .merge: maintainer.cancelMerge()
        case .compaction: maintainer.cancelCompaction()
        case .snapshot: snapshotter.current.control.cancel()
        case .scrub: scrubber.cancel()
        }
        diagnostics.log("job cancelled", ["job": job])
        review()
        return true
    }

    /// Cancels the long jobs that nothing depends on.
    func cancelForShutdown() {
        scrubber.cancel()
        if !snapshotter.current.isRequested { snapshotter.current.control.cancel() }
    }

    func status(of job: Job) -> JobStatus {
        let (state, shape) = (scheduler[job], scheduler.shape)
        var (done, total, isRunning) = (state.byteCounts.done, shape.packedByteCount, state.isRunning)
        switch job {
        case .checkpoint:
            done = maintainer.checkpoint.done.load(ordering: .relaxed)
            total = 1_000
        case .merge:
            done = max(total - shape.backlog.byteCount, 0)
            isRunning = scheduler.isDue(.merge, now: time.now)
        case .compaction: total = done + shape.backlog.byteCount
        case .snapshot: break
        case .scrub:
            total = history.snapshots.reduce(
                shape.usedByteCount + shape.packedByteCount + Int(log.status.segmentByteCount)
            ) {
                $0 + $1.byteCount
            }
        }
        return JobStatus(
            percent: isRunning ? min(100 * done / max(total, 1), 99) : nil, lastError: state.lastFailure?.message)
    }

    // MARK: Starting work

    func tick() {
        place.tick()
        noteWrittenLog()
        if let finding = store.tick(now: time.now) { faults.corruptionFound(finding) }
        maintainer.noteProgress()
        if capacity.isDue(logByteCount: logByteCount) { updatePlan() }
        review()
        guard !snapshotter.waiters.isEmpty || !maintainer.waiters.isEmpty else { return }
        if !records.isAppliedDurable, !records.hasRoomForValues, let shortage = records.shortage {
            failUncheckpointed(shortage)
        }
    }

    private func noteWrittenLog() {
        let written = log.writtenByteCount
        scheduler.noteWrittenLog(byteCount: Int(written - exchange(&logByteCount, with: written)))
    }

    private func review() {
        needsReview = true
        startDueWork()
    }

    /// Called in every event-loop iteration.
    func startDueWork() {
        guard faults.stopReason == nil else { return }
        scheduler.deferCheckpoint(deferred.isPending)
        guard !receiver.isInstalling else {
            maintainer.writeFrozen(mayHold: false)
            maintainer.windDown()
            // An installation can wait forever, for example on a removed server. Callers must not wait with it.
            let cause = receiver.repairReason.map { " (\($0.prefix { $0 != ";" }))" } ?? ""
            return failRequests(
                "the store is being replaced with a peer's snapshot\(cause); try again when it is installed")
        }
        if needsReview { noteProgress() }
        if scheduler.isCheckpointDue(now: time.now), records.isAppliedRecorded { maintainer.freeze() }
        if maintainer.isCheckpointWaiting { maintainer.writeFrozen(mayHold: true) }
        maintainer.noteWaiting()
        guard exchange(&needsReview, with: false) else { return }
        maintainer.startStep()
        let isSending = snapshotSender.status(now: time.now).step != .none
        if scheduler.isDue(.snapshot, now: time.now, isSendingSnapshot: isSending) {
            // The window must not count this log as written after the snapshot.
            noteWrittenLog()
            snapshotter.start(cleanUp: history.makeCleanUp())
        }
        if scheduler.isDue(.scrub, now: time.now) { scrubber.start() }
    }

    private func noteProgress() {
        func note(_ job: Job, _ control: JobControl) {
            guard scheduler[job].isRunning else { return }
            scheduler.note(
                job, doneByteCount: control.done.load(ordering: .relaxed),
                pinsStore: control.pinsStore.load(ordering: .relaxed))
        }
        note(.snapshot, snapshotter.current.control)
        note(.scrub, scrubber.control)
        maintainer.updateRests()
        scrubber.control.isHurried.store(scheduler.isScrubHurried, ordering: .relaxed)
    }

    private func updatePlan() {
        guard faults.stopReason == nil else { return }
        let control = scheduler[.snapshot].isRunning ? snapshotter.current.control : nil
        capacity.update(
            temporaryByteCount: control?.fileByteCount.load(ordering: .relaxed) ?? 0,
            isFreeingTables: maintainer.runningStep == .release)
    }

    // MARK: Finished work

    func checkpointEnded(_ slot: Slot, _ result: Result<StoreWork, MaintenanceFailure>, nanoseconds: UInt64) {
        needsReview = true
        maintainer.checkpointEnded(slot, result, nanoseconds: nanoseconds)
        guard case .failure(let failure) = result else {
            releaseLog()
            if capacity.checkpointWritten() { updatePlan() }
            return
        }
        if !failure.isCancellation { failUncheckpointed(failure) }
    }

    func stepEnded(_ step: StoreStep, _ result: Result<StoreWork, MaintenanceFailure>) {
        needsReview = true
        maintainer.stepEnded(step, result)
    }

    func snapshotEnded(_ result: Result<SnapshotReport, MaintenanceFailure>, files: [StoredSnapshot]?) {
        needsReview = true
        history.note(files: files, verified: try? result.get().slot)
        if case .success(let report) = result {
            if !snapshotter.waiters.isEmpty { history.noteRequested(report.slot) }
            records.release(checkpoint: scheduler.checkpointSlot, snapshot: max(report.slot, scheduler.snapshotSlot))
        }
        snapshotter.ended(result)
        updatePlan()
    }

    /// Called after a peer's snapshot has replaced the store. That snapshot is now the directory's newest.
    func installed(slot: Slot) {
        scheduler.reset(store.shape, checkpointSlot: slot, snapshotSlot: slot, now: time.now)
        history.note(files: StoredSnapshot.all(in: directory.snapshots), verified: slot)
        failRequests("the store was replaced by a peer's snapshot, and is compact")
    }

    /// Releases the log that the last checkpoint and snapshot have made obsolete.
    func releaseLog() { records.release(checkpoint: scheduler.checkpointSlot, snapshot: scheduler.snapshotSlot) }
}
