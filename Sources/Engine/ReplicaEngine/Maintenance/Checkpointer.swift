internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Runs checkpoints, snapshots and scrubs on the maintenance threads when they are due, and releases the log that they make
/// obsolete.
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

    @safe @exclusivity(unchecked) var schedule = CheckpointSchedule()
    @safe @exclusivity(unchecked) private var frozen: FrozenDelta?
    @safe @exclusivity(unchecked) private var requests: [SnapshotRequest] = []
    @safe @exclusivity(unchecked) private var scrubbing: ScrubSchedule
    /// The total number of bytes written to the transaction log, as of the last tick.
    private var logByteCount: UInt64 = 0
    /// The failure of the most recent checkpoint that failed.
    private(set) var lastFailure: MaintenanceFailure?
    let upkeep = StoreUpkeep()

    private static let checkpointRetryMilliseconds: UInt64 = 2_000
    private static let snapshotRetryMilliseconds: UInt64 = 60_000
    /// The delay before the next scrub, after a scrub that could not read the store.
    private static let scrubRetryMilliseconds: UInt64 = 3_600_000

    init(_ parts: EngineParts) {
        let replay = parts.replay
        let wasClean = replay.notices.isEmpty && (replay.log.wasCleanStop || replay.log.isNew)
        let members = parts.consensus.memberships.last?.membership
        let scrubDelay = parts.options.scrub?.firstDelay(
            wasClean: wasClean, member: members?.index(of: parts.options.replica) ?? 0, of: members?.members.count ?? 1,
            byteCount: parts.store.byteCount)
        scrubbing = ScrubSchedule(tick: parts.now.adding(milliseconds: scrubDelay ?? 0))
        (schedule.checkpointSlot, schedule.snapshotSlot) = (replay.checkpointSlot, parts.snapshotSlot)
        (schedule.checkpointTick, schedule.snapshotTick) = (parts.now, parts.now)
        schedule.writtenByteCountPerSnapshotMin = parts.options.writtenByteCountPerSnapshotMin
        schedule.formerStoreByteCount = parts.store.byteCount
        schedule.stagger(for: parts.options.replica)
        schedule.noteRetained(byteCount: parts.log.byteCount(after: parts.snapshotSlot))
        let (byteCount, isCut) = parts.shared.withLock { ($0.deltaByteCount, $0.frozenDelta != nil) }
        schedule.noteReplayed(
            commands: replay.activeCommandCount, nanoseconds: replay.replayNanoseconds, deltaByteCount: byteCount,
            isCut: isCut)
    }

    /// Whether no job is running, so that no maintenance thread uses the store.
    var isIdle: Bool {
        !schedule.isRunning && !schedule.isSnapshotRunning && scrubbing.running == nil && !upkeep.isRunning
    }

    func cancelScrub() { scrubbing.running?.cancel() }

    // MARK: Requests

    func requestCompaction(done: @escaping StoreUpkeep.Completion, _ engine: ReplicaEngine) {
        upkeep.request(after: engine.slots.applied, done: done)
        if schedule.checkpointSlot < engine.slots.applied { schedule.isRequested = true }
        startDueWork(engine)
    }

    func requestSnapshot(to path: FilePath?, done: @escaping Completion, _ engine: ReplicaEngine) {
        add(SnapshotRequest(path: path, slot: engine.begunSlot, isAwaited: true, done: done), engine)
    }

    /// Requests a snapshot for a lagging peer, unless one is already running or queued.
    ///
    /// - Returns: false if no snapshot can be written now.
    func requestSnapshotForPeer(_ engine: ReplicaEngine) -> Bool {
        guard !engine.isInstalling, engine.faults.stopReason == nil, schedule.mayTakeSnapshot(now: engine.time.now)
        else {
            return false
        }
        if !isSnapshotComing(engine) { add(SnapshotRequest(slot: engine.slots.applied), engine) }
        return true
    }

    /// Requests a snapshot if the data directory has none and the log starts after `slot` instead of at the first slot.
    /// Such a log alone could not rebuild a lost store.
    func replaceMissingSnapshot(logBase slot: Slot) {
        if slot > .none, schedule.snapshotSlot == .none { requests.append(SnapshotRequest(slot: slot)) }
    }

    /// Whether a peer should wait for a snapshot. A queued one does not start while this replica waits for a snapshot
    /// itself, possibly from that same peer.
    func isSnapshotComing(_ engine: ReplicaEngine) -> Bool {
        if schedule.isSnapshotRunning { return true }
        return !engine.isInstalling && requests.contains(where: \.isOwn)
            && schedule.mayTakeSnapshot(now: engine.time.now)
    }

    func failRequests(_ reason: String) {
        for request in exchange(&requests, with: []) { request.done(.failure(MaintenanceFailure(reason))) }
        upkeep.failRequests(MaintenanceFailure(reason))
    }

    /// Fails the snapshots whose callers would otherwise wait until a checkpoint can be written again.
    private func failWaitingCallers(_ cause: String, _ engine: ReplicaEngine) {
        let (slot, lacksCheckpoint) = (schedule.checkpointSlot, lacksCheckpoint(engine))
        let isWaiting = { (request: SnapshotRequest) in request.isAwaited && (request.slot > slot || lacksCheckpoint) }
        let waiting = requests.filter(isWaiting)
        requests.removeAll(where: isWaiting)
        for request in waiting {
            var failure = MaintenanceFailure("cannot write the checkpoint that a snapshot needs: \(cause)")
            failure.uncheckpointedSlot = request.slot
            request.done(.failure(failure))
        }
    }

    private func add(_ request: SnapshotRequest, _ engine: ReplicaEngine) {
        requests.append(request)
        if schedule.checkpointSlot < request.slot || lacksCheckpoint(engine) { schedule.isRequested = true }
        startDueWork(engine)
    }

    /// Whether no checkpoint is known to exist. A new store may have none, not even of slot 0, and a snapshot needs
    /// one.
    private func lacksCheckpoint(_ engine: ReplicaEngine) -> Bool {
        schedule.checkpointSlot == .none && engine.diagnostics.counters.checkpoints == 0
    }

    // MARK: Starting work

    /// Whether the maintenance thread is writing a checkpoint.
    var isWriting: Bool { schedule.isRunning && frozen == nil }

    func tick(_ engine: ReplicaEngine) {
        let written = engine.log.writtenByteCount
        schedule.noteWritten(byteCount: Int(written - exchange(&logByteCount, with: written)))
        schedule.noteStore(byteCount: engine.store.byteCount, allowsRuns: engine.versions.allowsRuns(engine))
        upkeep.poll(engine)
        startDueWork(engine)
        guard !requests.isEmpty else { return }
        if !engine.isAppliedDurable, !engine.hasRoomForValues, let shortage = engine.shortage {
            failWaitingCallers(shortage.message, engine)
        } else if schedule.heldStepCount != nil, !engine.diagnostics.counters.lastMaintenanceError.isEmpty {
            failWaitingCallers(engine.diagnostics.counters.lastMaintenanceError, engine)
        }
    }

    func startDueWork(_ engine: ReplicaEngine) {
        guard engine.faults.stopReason == nil else { return }
        let now = engine.time.now
        schedule.isDeferred = engine.deferred.isPending
        writeFrozen(engine)
        guard !engine.isInstalling else {
            // An installation can wait forever, for example on a removed server. Callers must not wait with it.
            let failure = MaintenanceFailure(
                "the store is being replaced with a peer's snapshot; try again when it is installed")
            let awaited = requests.filter(\.isAwaited)
            requests.removeAll(where: \.isAwaited)
            for request in awaited { request.done(.failure(failure)) }
            return upkeep.failRequests(failure)
        }
        if engine.isAppliedRecorded, schedule.isCheckpointDue(now: now, options: engine.options) { freeze(engine) }
        if !schedule.isRunning || frozen != nil { upkeep.startStep(checkpointSlot: schedule.checkpointSlot, engine) }
        if !requests.isEmpty, !schedule.isSnapshotRunning, !lacksCheckpoint(engine),
            let index = requests.firstIndex(where: { $0.slot <= schedule.checkpointSlot })
        {
            beginSnapshot(requests.remove(at: index), engine)
        }
        beginScrub(engine)
        let isSending = engine.snapshotSender.status(now: now).step != .none
        if schedule.isSnapshotDue(
            now: now, isSendingSnapshot: isSending, storeByteCount: engine.store.byteCount, options: engine.options)
        {
            beginSnapshot(SnapshotRequest(slot: .none), engine)
        }
    }

    private func beginScrub(_ engine: ReplicaEngine) {
        guard engine.time.now >= scrubbing.tick, scrubbing.running == nil, let options = engine.options.scrub else {
            return
        }
        scrubbing.tick = engine.time.now.adding(milliseconds: options.intervalMilliseconds)
        let scrub = Scrub(bytesPerSecond: options.bytesPerSecond)
        scrubbing.running = scrub
        let (store, log, snapshots) = (engine.store, engine.log, engine.directory.snapshots)
        let job: @Sendable () -> MaintenanceOutcome = { .scrub(scrub.run(store, log, snapshots)) }
        engine.maintenance.scrubs.perform(job) { .scrub(nil) }
    }

    /// Freezes the active delta, unless the delta of a failed checkpoint is still frozen or a large write is in progress.
    private func freeze(_ engine: ReplicaEngine) {
        invariant(frozen == nil && !schedule.isRunning, "two checkpoints at a time")
        let due: (Delta, Bool)? = engine.shared.withLock { tree in
            if let frozen = tree.frozenDelta { return (frozen, false) }
            return tree.hasDeferredWork || tree.isWithinSlot ? nil : (tree.freeze(), true)
        }
        guard let (delta, isNew) = due else { return }
        schedule.checkpointBegan(now: engine.time.now, isNew: isNew)
        invariant(delta.meta.appliedSlot <= engine.slots.applied, "a checkpoint beyond the applied slot")
        frozen = FrozenDelta(delta: delta, sequence: engine.slots.appliedSequence)
        writeFrozen(engine)
    }

    /// Starts writing the frozen delta once its slots are durable in this replica's log, and the store's merge is not
    /// overdue.
    ///
    /// Invariant (article *Design*, Checkpoints): the checkpoint is never ahead of the durable log. The log records of
    /// all slots in the frozen delta are at or before `frozen.sequence`, and the log becomes durable in order, so it is
    /// enough to wait for that sequence number. Later slots go into the next delta and do not raise the number. The
    /// wait therefore ends even on a disk that always lags behind the writers.
    private func writeFrozen(_ engine: ReplicaEngine) {
        guard let frozen, frozen.sequence <= engine.log.durableSequence else { return }
        if upkeep.isOverdue, !engine.isInstalling {
            schedule.heldStepCount = schedule.heldStepCount ?? 0
            return
        }
        if schedule.heldStepCount.take() != nil { engine.diagnostics.counters.heldCheckpoints += 1 }
        self.frozen = nil
        schedule.checkpointTick = engine.time.now
        let (delta, store, allowsRuns) = (frozen.delta, engine.store, engine.versions.allowsRuns(engine))
        let job: @Sendable () -> MaintenanceOutcome = { [journal = engine.journal] in
            journal?.flush()
            let start = MonotonicClock.nanoseconds
            do throws(MaintenanceFailure) {
                try store.writeCheckpoint(delta, allowsRuns: allowsRuns)
            } catch {
                return .checkpoint(.failure(error))
            }
            let milliseconds = (MonotonicClock.nanoseconds - start) / 1_000_000
            return .checkpoint(.success(CheckpointReport(slot: delta.meta.appliedSlot, milliseconds: milliseconds)))
        }
        engine.maintenance.checkpoints.perform(job) {
            .checkpoint(.failure(MaintenanceFailure("cancelled because the store was closed")))
        }
    }

    private func beginSnapshot(_ request: SnapshotRequest, _ engine: ReplicaEngine) {
        invariant(!schedule.isSnapshotRunning, "two snapshots at a time")
        let (path, isOwn, done) = (request.path, request.isOwn, request.done)
        schedule.snapshotBegan(now: engine.time.now, isOwn: isOwn)
        if isOwn { schedule.formerStoreByteCount = engine.store.byteCount }
        let (store, snapshots) = (engine.store, engine.directory.snapshots)
        let (identity, countKept, time) = (
            engine.cluster.identity, engine.options.snapshotCountKept, engine.clock.wallClock()
        )
        let job: @Sendable () -> MaintenanceOutcome = {
            do throws(MaintenanceFailure) {
                let report = try store.writeSnapshot(to: path, in: snapshots, identity: identity, time: time)
                // An old snapshot that cannot be removed now is removed after the next one.
                if isOwn { _ = try? snapshots.keepNewest(countKept) }
                return .snapshot(.success(report), isOwn: isOwn, done)
            } catch {
                return .snapshot(.failure(error), isOwn: isOwn, done)
            }
        }
        (request.isAwaited ? engine.maintenance.transfers : engine.maintenance.snapshots).perform(job) {
            .snapshot(.failure(MaintenanceFailure("cancelled because the store was closed")), isOwn: isOwn, done)
        }
    }

    // MARK: Finished work

    func checkpointEnded(_ result: Result<CheckpointReport, MaintenanceFailure>, _ engine: ReplicaEngine) {
        switch result {
        case .success(let report): checkpointSucceeded(report, engine)
        case .failure(let failure):
            engine.diagnostics.counters.failedCheckpoints += 1
            lastFailure = failure
            engine.diagnostics.counters.lastMaintenanceError = failure.message
            schedule.checkpointFailed(retry: engine.time.now.adding(milliseconds: Self.checkpointRetryMilliseconds))
            failWaitingCallers(failure.message, engine)
            if failure.isPermanent { engine.faults.storeFailed("a checkpoint failed: \(failure.message)") }
        }
    }

    private func checkpointSucceeded(_ report: CheckpointReport, _ engine: ReplicaEngine) {
        invariant(report.slot >= schedule.checkpointSlot, "the checkpoint went back")
        do throws(StorageFault) {
            let deltaByteCount = try engine.shared.withLock { tree throws(StorageFault) in
                try tree.dropFrozen()
                return tree.limitedByteCount
            }
            schedule.checkpointEnded(slot: report.slot, deltaByteCount: deltaByteCount)
            upkeep.poll(engine)
        } catch {
            // Mark the checkpoint as ended, because a failed store cannot be replaced while a checkpoint counts as
            // running.
            schedule.isRunning = false
            return engine.faults.storeFailed("reading the store failed after a checkpoint: \(error)")
        }
        engine.diagnostics.counters.checkpoints += 1
        engine.diagnostics.counters.lastCheckpointMilliseconds = report.milliseconds
        engine.diagnostics.counters.lastMaintenanceError = ""
        if requests.contains(where: { $0.slot > report.slot }) { schedule.isRequested = true }
        releaseLog(engine)
    }

    func snapshotEnded(
        _ result: Result<SnapshotReport, MaintenanceFailure>, isOwn: Bool, _ done: Completion, _ engine: ReplicaEngine
    ) {
        switch result {
        case .success(let report):
            engine.diagnostics.counters.snapshots += 1
            if isOwn { engine.diagnostics.counters.lastSnapshotError = nil }
            if isOwn { schedule.snapshotEnded(slot: report.slot) } else { schedule.snapshotEnded() }
            releaseLog(engine)
            done(result)
            // A snapshot in the data directory also satisfies the queued requests for such a snapshot, if it covers
            // their slot.
            let satisfied = requests.filter { isOwn && $0.isOwn && $0.slot <= report.slot }
            requests.removeAll { isOwn && $0.isOwn && $0.slot <= report.slot }
            for request in satisfied { request.done(result) }
        case .failure(let failure):
            engine.diagnostics.counters.failedSnapshots += 1
            if isOwn { engine.diagnostics.counters.lastSnapshotError = failure.message }
            schedule.snapshotEnded(
                retry: isOwn ? engine.time.now.adding(milliseconds: Self.snapshotRetryMilliseconds) : nil)
            done(result)
            if failure.isPermanent { engine.faults.corruptionFound("a snapshot failed: \(failure.message)") }
        }
    }

    /// Records the findings of a scrub.
    ///
    /// - Parameter findings: nil if the scrub was cancelled.
    func scrubEnded(_ findings: ScrubFindings?, _ engine: ReplicaEngine) {
        scrubbing.running = nil
        guard let findings else { return }
        engine.diagnostics.counters.scrubs += 1
        engine.diagnostics.counters.scrubFindings = findings.all
        if let obstacle = findings.obstacle {
            engine.diagnostics.counters.lastMaintenanceError = obstacle
            scrubbing.tick = min(scrubbing.tick, engine.time.now.adding(milliseconds: Self.scrubRetryMilliseconds))
        }
        if let finding = findings.ofStore.first { engine.faults.corruptionFound(finding) }
    }

    /// Releases obsolete segments, and tells consensus the first slot that peers can still fetch.
    func releaseLog(_ engine: ReplicaEngine) {
        engine.log.retain(checkpoint: schedule.checkpointSlot, snapshot: schedule.snapshotSlot)
        engine.journal?.logBegins(at: engine.log.firstRetainedSlot)
        engine.consensus.state.retained(from: engine.log.firstRetainedSlot)
    }
}
