internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Starts checkpoints and snapshots when they are due, and releases the log that they make obsolete.
final class Checkpointer {
    typealias Completion = @Sendable (Result<SnapshotReport, MaintenanceFailure>) -> Void

    private struct SnapshotRequest {
        /// Nil for a snapshot in the data directory, which releases the log before it.
        var path: FilePath?
        /// The snapshot may start only once a checkpoint has reached this slot, because it is written from the store.
        var slot: Slot
        /// Whether a caller is waiting for the snapshot. If so, it is written on the transfer thread.
        var isAwaited = false
        var done: Completion = { _ in }

        var isOwn: Bool { path == nil }
    }

    /// A frozen delta whose checkpoint may start once the transaction log is durable through `sequence`.
    private struct FrozenDelta {
        var delta: Delta
        var sequence: LogSequence
    }

    private let options: EngineOptions
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let log: DurableLog
    private let store: any EngineStore
    private let shared: SharedTree
    private let slots: Slots
    private let versions: CommandVersions
    private let records: RecordLog
    private let scrubber: Scrubber
    private let receiver: SnapshotReceiver
    private let snapshotSender: SnapshotSender
    private let deferred: DeferredWork
    private let jobs: StoreJobs
    private let upkeep: StoreUpkeep

    @safe @exclusivity(unchecked) var schedule = CheckpointSchedule()
    @safe @exclusivity(unchecked) private var frozen: FrozenDelta?
    @safe @exclusivity(unchecked) private var requests: [SnapshotRequest] = []
    /// The total number of bytes written to the transaction log, as of the last tick.
    private var logByteCount: UInt64 = 0
    /// The failure of the most recent checkpoint that failed.
    private(set) var lastFailure: MaintenanceFailure?

    private static let checkpointRetryMilliseconds: UInt64 = 2_000
    private static let snapshotRetryMilliseconds: UInt64 = 60_000
    /// A peer with a failed store stops if it gets no snapshot, so several attempts must fit into its wait.
    private static let snapshotRetryMillisecondsForPeer = Installation.repairMillisecondsMax / 6

    init(
        _ options: EngineOptions, _ time: DriverClock, _ diagnostics: Diagnostics, _ faults: Faults, _ log: DurableLog,
        _ store: any EngineStore, _ shared: SharedTree, _ slots: Slots, _ versions: CommandVersions,
        _ records: RecordLog, _ scrubber: Scrubber, _ receiver: SnapshotReceiver, _ snapshotSender: SnapshotSender,
        _ deferred: DeferredWork, _ jobs: StoreJobs, _ upkeep: StoreUpkeep, parts: EngineParts
    ) {
        (self.options, self.time, self.diagnostics, self.faults, self.log) = (options, time, diagnostics, faults, log)
        (self.store, self.shared, self.slots, self.versions, self.records) = (store, shared, slots, versions, records)
        (self.scrubber, self.receiver, self.snapshotSender) = (scrubber, receiver, snapshotSender)
        (self.deferred, self.jobs, self.upkeep) = (deferred, jobs, upkeep)
        let replay = parts.replay
        (schedule.checkpointSlot, schedule.snapshotSlot) = (replay.checkpointSlot, parts.snapshotSlot)
        (schedule.checkpointTick, schedule.snapshotTick) = (time.now, time.now)
        schedule.writtenByteCountPerSnapshotMin = options.writtenByteCountPerSnapshotMin
        schedule.formerStoreByteCount = store.byteCount
        schedule.stagger(for: options.replica)
        schedule.noteRetained(byteCount: log.byteCount(after: parts.snapshotSlot))
        let (byteCount, isCut) = shared.withLock { ($0.deltaByteCount, $0.frozenDelta != nil) }
        schedule.noteReplayed(
            commands: replay.activeCommandCount, nanoseconds: replay.replayNanoseconds, deltaByteCount: byteCount,
            isCut: isCut)
    }

    /// Whether no job is running, so that no maintenance thread uses the store.
    var isIdle: Bool {
        !schedule.isRunning && !schedule.isSnapshotRunning && !scrubber.isRunning && !upkeep.isRunning
    }

    // MARK: Requests

    func requestCompaction(done: @escaping StoreUpkeep.Completion) {
        upkeep.request(after: slots.applied, done: done)
        if schedule.checkpointSlot < slots.applied { schedule.isRequested = true }
        startDueWork()
    }

    func requestSnapshot(to path: FilePath?, through slot: Slot, done: @escaping Completion) {
        add(SnapshotRequest(path: path, slot: slot, isAwaited: true, done: done))
    }

    /// Requests a snapshot for a lagging peer, unless one is already running or queued.
    ///
    /// - Returns: false if no snapshot can be written now.
    func requestSnapshotForPeer() -> Bool {
        schedule.retrySnapshot(by: time.now.adding(milliseconds: Self.snapshotRetryMillisecondsForPeer))
        guard !receiver.isInstalling, faults.stopReason == nil, schedule.mayTakeSnapshot(now: time.now)
        else {
            return false
        }
        if !isSnapshotComing() { add(SnapshotRequest(slot: slots.applied)) }
        return true
    }

    /// Requests a snapshot if the data directory has none and the log starts after `slot` instead of at the first slot.
    /// Such a log alone could not rebuild a lost store.
    func replaceMissingSnapshot(logBase slot: Slot) {
        if slot > .none, schedule.snapshotSlot == .none { requests.append(SnapshotRequest(slot: slot)) }
    }

    /// Whether a peer should wait for a snapshot. A queued one does not start while this replica waits for a snapshot
    /// itself, possibly from that same peer.
    func isSnapshotComing() -> Bool {
        if schedule.isSnapshotRunning { return true }
        return !receiver.isInstalling && requests.contains(where: \.isOwn) && schedule.mayTakeSnapshot(now: time.now)
    }

    func failRequests(_ reason: String) {
        for request in exchange(&requests, with: []) { request.done(.failure(MaintenanceFailure(reason))) }
        upkeep.failRequests(MaintenanceFailure(reason))
    }

    /// Fails the snapshots whose callers would otherwise wait until a checkpoint can be written again.
    private func failWaitingCallers(_ cause: String) {
        let (slot, lacksCheckpoint) = (schedule.checkpointSlot, lacksCheckpoint())
        let isWaiting = { (request: SnapshotRequest) in request.isAwaited && (request.slot > slot || lacksCheckpoint) }
        let waiting = requests.filter(isWaiting)
        requests.removeAll(where: isWaiting)
        for request in waiting {
            var failure = MaintenanceFailure("cannot write the checkpoint that a snapshot needs: \(cause)")
            failure.uncheckpointedSlot = request.slot
            request.done(.failure(failure))
        }
    }

    private func add(_ request: SnapshotRequest) {
        requests.append(request)
        if schedule.checkpointSlot < request.slot || lacksCheckpoint() { schedule.isRequested = true }
        startDueWork()
    }

    /// Whether no checkpoint is known to exist. A new store may have none, not even of slot 0, and a snapshot needs
    /// one.
    private func lacksCheckpoint() -> Bool {
        schedule.checkpointSlot == .none && diagnostics.counters.checkpoints == 0
    }

    // MARK: Starting work

    /// Whether the maintenance thread is writing a checkpoint.
    var isWriting: Bool { schedule.isRunning && frozen == nil }

    func tick() {
        let written = log.writtenByteCount
        schedule.noteWritten(byteCount: Int(written - exchange(&logByteCount, with: written)))
        schedule.noteStore(byteCount: store.byteCount, allowsRuns: versions.allowsRuns())
        upkeep.poll()
        startDueWork()
        guard !requests.isEmpty else { return }
        if !records.isAppliedDurable, !records.hasRoomForValues, let shortage = records.shortage {
            failWaitingCallers(shortage.message)
        } else if schedule.heldStepCount != nil, !diagnostics.counters.lastMaintenanceError.isEmpty {
            failWaitingCallers(diagnostics.counters.lastMaintenanceError)
        }
    }

    func startDueWork() {
        guard faults.stopReason == nil else { return }
        let now = time.now
        schedule.isDeferred = deferred.isPending
        writeFrozen()
        guard !receiver.isInstalling else {
            // An installation can wait forever, for example on a removed server. Callers must not wait with it.
            let failure = MaintenanceFailure(
                "the store is being replaced with a peer's snapshot; try again when it is installed")
            let awaited = requests.filter(\.isAwaited)
            requests.removeAll(where: \.isAwaited)
            for request in awaited { request.done(.failure(failure)) }
            return upkeep.failRequests(failure)
        }
        if records.isAppliedRecorded, schedule.isCheckpointDue(now: now, options: options) { freeze() }
        if !schedule.isRunning || frozen != nil { upkeep.startStep(checkpointSlot: schedule.checkpointSlot) }
        if !requests.isEmpty, !schedule.isSnapshotRunning, !lacksCheckpoint(),
            let index = requests.firstIndex(where: { $0.slot <= schedule.checkpointSlot })
        {
            beginSnapshot(requests.remove(at: index))
        }
        scrubber.startIfDue()
        let isSending = snapshotSender.status(now: now).step != .none
        if schedule.isSnapshotDue(
            now: now, isSendingSnapshot: isSending, storeByteCount: store.byteCount, options: options)
        {
            beginSnapshot(SnapshotRequest(slot: .none))
        }
    }

    /// Freezes the active delta, unless the delta of a failed checkpoint is still frozen or a large write is in progress.
    private func freeze() {
        invariant(frozen == nil && !schedule.isRunning, "two checkpoints at a time")
        let due: (Delta, Bool)? = shared.withLock { tree in
            if let frozen = tree.frozenDelta { return (frozen, false) }
            return tree.hasDeferredWork || tree.isWithinSlot ? nil : (tree.freeze(), true)
        }
        guard let (delta, isNew) = due else { return }
        schedule.checkpointBegan(now: time.now, isNew: isNew)
        invariant(delta.meta.appliedSlot <= slots.applied, "a checkpoint beyond the applied slot")
        frozen = FrozenDelta(delta: delta, sequence: slots.appliedSequence)
        writeFrozen()
    }

    /// Starts writing the frozen delta once its slots are durable in this replica's log, and the store's merge is not
    /// overdue.
    ///
    /// Invariant (article *Design*, Checkpoints): the checkpoint is never ahead of the durable log. The log records of
    /// all slots in the frozen delta are at or before `frozen.sequence`, and the log becomes durable in order, so it is
    /// enough to wait for that sequence number. Later slots go into the next delta and do not raise the number. The
    /// wait therefore ends even on a disk that always lags behind the writers.
    private func writeFrozen() {
        guard let frozen, frozen.sequence <= log.durableSequence else { return }
        if upkeep.isOverdue, !receiver.isInstalling {
            schedule.heldStepCount = schedule.heldStepCount ?? 0
            return
        }
        if schedule.heldStepCount.take() != nil { diagnostics.counters.heldCheckpoints += 1 }
        self.frozen = nil
        schedule.checkpointTick = time.now
        jobs.writeCheckpoint(frozen.delta, allowsRuns: versions.allowsRuns())
    }

    private func beginSnapshot(_ request: SnapshotRequest) {
        invariant(!schedule.isSnapshotRunning, "two snapshots at a time")
        schedule.snapshotBegan(now: time.now, isOwn: request.isOwn)
        if request.isOwn { schedule.formerStoreByteCount = store.byteCount }
        jobs.writeSnapshot(to: request.path, isAwaited: request.isAwaited, done: request.done)
    }

    // MARK: Finished work

    func checkpointEnded(_ result: Result<CheckpointReport, MaintenanceFailure>) {
        switch result {
        case .success(let report): checkpointSucceeded(report)
        case .failure(let failure):
            diagnostics.counters.failedCheckpoints += 1
            lastFailure = failure
            diagnostics.counters.lastMaintenanceError = failure.message
            schedule.checkpointFailed(retry: time.now.adding(milliseconds: Self.checkpointRetryMilliseconds))
            failWaitingCallers(failure.message)
            if failure.isPermanent { faults.storeFailed("a checkpoint failed: \(failure.message)") }
        }
    }

    private func checkpointSucceeded(_ report: CheckpointReport) {
        invariant(report.slot >= schedule.checkpointSlot, "the checkpoint went back")
        do throws(StorageFault) {
            let deltaByteCount = try shared.withLock { tree throws(StorageFault) in
                try tree.dropFrozen()
                return tree.limitedByteCount
            }
            schedule.checkpointEnded(slot: report.slot, deltaByteCount: deltaByteCount)
            upkeep.poll()
        } catch {
            // Mark the checkpoint as ended, because a failed store cannot be replaced while a checkpoint counts as
            // running.
            schedule.isRunning = false
            return faults.storeFailed("reading the store failed after a checkpoint: \(error)")
        }
        diagnostics.counters.checkpoints += 1
        diagnostics.counters.lastCheckpointMilliseconds = report.milliseconds
        diagnostics.counters.lastMaintenanceError = ""
        if requests.contains(where: { $0.slot > report.slot }) { schedule.isRequested = true }
        releaseLog()
    }

    func snapshotEnded(_ result: Result<SnapshotReport, MaintenanceFailure>, isOwn: Bool, _ done: Completion) {
        switch result {
        case .success(let report):
            diagnostics.counters.snapshots += 1
            if isOwn { diagnostics.counters.lastSnapshotError = nil }
            if isOwn { schedule.snapshotEnded(slot: report.slot) } else { schedule.snapshotEnded() }
            releaseLog()
            done(result)
            // A snapshot in the data directory also satisfies the queued requests for such a snapshot, if it covers
            // their slot.
            let satisfied = requests.filter { isOwn && $0.isOwn && $0.slot <= report.slot }
            requests.removeAll { isOwn && $0.isOwn && $0.slot <= report.slot }
            for request in satisfied { request.done(result) }
        case .failure(let failure):
            diagnostics.counters.failedSnapshots += 1
            if isOwn { diagnostics.counters.lastSnapshotError = failure.message }
            schedule.snapshotEnded(retry: isOwn ? time.now.adding(milliseconds: Self.snapshotRetryMilliseconds) : nil)
            done(result)
            if failure.isPermanent { faults.corruptionFound("a snapshot failed: \(failure.message)") }
        }
    }

    func upkeepStepEnded(_ result: Result<CompactionReport?, MaintenanceFailure>) {
        schedule.heldStepCount? += 1
        upkeep.stepEnded(result)
    }

    /// Called after a peer's snapshot has replaced the store.
    func installed(slot: Slot) {
        schedule.installed(slot: slot, now: time.now)
        schedule.formerStoreByteCount = store.byteCount
        upkeep.failRequests(MaintenanceFailure("the store was replaced by a peer's snapshot, and is compact"))
        upkeep.poll()
    }

    /// Releases the log that the last checkpoint and snapshot have made obsolete.
    func releaseLog() { records.release(checkpoint: schedule.checkpointSlot, snapshot: schedule.snapshotSlot) }
}
