internal import Consensus
internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// Somebody waits for a snapshot of everything that was acknowledged before.
struct SnapshotRequest {
    /// Nil: into the directory's own snapshots.
    var path: FilePath?
    /// The checkpoint must stand at this slot at least.
    var slot: Slot
    /// It is one of the directory's own, and lets the log before it go.
    var isOwn = false
    /// Somebody outside waits for it: it gets its share of a busy machine, where others get what is left.
    var isAwaited = false
    var done: @Sendable (Result<SnapshotReport, MaintenanceFailure>) -> Void
}

/// A delta that waits for the log to be durable up to a place.
struct FrozenDelta {
    var delta: Delta
    var sequence: LogSequence
    /// Whether the checkpoint may run behind all other threads.
    var givesWay: Bool
}

extension SnapshotDirectory {
    /// Keeps one snapshot a day with the archived log, to begin with. One that cannot be kept now is followed by others.
    fileprivate func archive(
        _ slot: Slot, _ time: WallClockTime, in archive: LogArchive, while isOpen: () -> Bool
    ) {
        let kept = SnapshotDirectory(archive.folder, fileSystem: fileSystem)
        if let last = (try? kept.slots())?.first,
            let header = try? SnapshotReader(kept.path(of: last), fileSystem: fileSystem).header,
            (0..<86_400_000).contains(time.rawValue - header.time.rawValue)
        {
            return
        }
        _ = try? archive.keep(path(of: slot), while: isOpen)
    }
}

extension ReplicaEngine {
    /// How long after a failed checkpoint the next one is tried.
    private static let retryMilliseconds: UInt64 = 2_000
    /// How long after a failed snapshot the next one is tried.
    private static let snapshotRetryMilliseconds: UInt64 = 60_000
    /// How long after a scrub that could not look at the store the next one begins.
    private static let scrubRetryMilliseconds: UInt64 = 3_600_000

    /// Takes a snapshot that holds everything acknowledged so far.
    ///
    /// - Parameters:
    ///   - path: of the file, which may replace a snapshot and nothing else; nil for the directory's own snapshots.
    ///   - done: called on the driver's thread.
    package func requestSnapshot(
        to path: String?, done: @escaping @Sendable (Result<SnapshotReport, MaintenanceFailure>) -> Void
    ) {
        if let stopReason { return done(.failure(MaintenanceFailure(stopReason))) }
        let file = path.map { FilePath($0) }
        snapshotRequests.append(
            SnapshotRequest(path: file, slot: appliedSlot, isOwn: path == nil, isAwaited: true, done: done))
        if checkpoints.checkpointSlot < appliedSlot || lacksCheckpoint { checkpoints.isRequested = true }
        scheduleMaintenance()
    }

    /// Nothing was ever written, so that there may be no checkpoint yet, not even of slot 0.
    private var lacksCheckpoint: Bool { checkpoints.checkpointSlot == .none && counters.checkpoints == 0 }

    /// Asks for a checkpoint soon, whatever changed.
    package func requestCheckpoint() {
        checkpoints.isRequested = true
        scheduleMaintenance()
    }

    func scheduleMaintenance() {
        guard stopReason == nil else { return }
        writeFrozen()
        let mustHurry =
            frozen == nil && checkpoints.mustHurry(now: now, isAwaited: isInstalling, options: options)
        if mustHurry, maintenance.checkpoints.hurry() { counters.hurriedCheckpoints += 1 }
        guard !isInstalling else { return }
        if isAppliedRecorded, checkpoints.isCheckpointDue(now: now, options: options) { freeze() }
        startRequestedSnapshot()
        beginScrub()
        let isGiving = peers?.giving.status(now: now).step ?? .none != .none
        if checkpoints.isSnapshotDue(
            now: now, isGiving: isGiving, storeByteCount: store.byteCount, options: options)
        {
            beginSnapshot(SnapshotRequest(path: nil, slot: .none) { _ in }, isOwn: true)
        }
    }

    /// Reads everything again when it is time to.
    private func beginScrub() {
        guard let options = options.scrub, scrubbing.running == nil, now >= scrubbing.tick else { return }
        scrubbing.tick = now.adding(milliseconds: options.intervalMilliseconds)
        let scrub = Scrub(bytesPerSecond: options.bytesPerSecond)
        scrubbing.running = scrub
        let snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
        let (store, log) = (store, log)
        let job: @Sendable () -> MaintenanceOutcome = { .scrub(scrub.run(store, log, snapshots)) }
        maintenance.scrubs.perform(job) { .scrub(nil) }
    }

    /// What is applied is durable in the own log: in a cluster a slot may be chosen, and applied, before that.
    var isAppliedDurable: Bool { isAppliedRecorded && appliedSequence <= log.durableSequence }

    /// What is applied has its place in the own log, at `appliedSequence` or before.
    private var isAppliedRecorded: Bool {
        // As long as this replica alone votes, the log says so, and that is true.
        let votesAlone = hasVotedAlone && chosenSlot.next < membershipFirstSlot
        guard unrecordedMembership == nil || votesAlone else { return false }
        return !records.lacksValue(through: appliedSlot)
    }

    /// Freezes the active delta, for a checkpoint that is written once the log has what it holds.
    private func freeze() {
        let (delta, isNew): (Delta, Bool) = shared.withLock { tree in
            if let frozen = tree.frozenDelta { return (frozen, false) }
            return (tree.freeze(), true)
        }
        let givesWay = checkpoints.checkpointBegan(now: now, isNew: isNew)
        invariant(delta.meta.appliedSlot <= appliedSlot, "a checkpoint beyond what is applied")
        frozen = FrozenDelta(delta: delta, sequence: appliedSequence, givesWay: givesWay)
        writeFrozen()
    }

    /// Lets the maintenance thread write the frozen delta, as soon as its slots are durable in this log.
    ///
    /// Invariant (article *Design*, Checkpoints): the checkpoint does not go beyond the durable log. *Proof.* When the
    /// delta was frozen, the record of each slot in it stood in the log, at its `sequence` or before; the log is durable in
    /// prefixes.
    ///
    /// What is applied meanwhile goes into the next delta. So the moment comes on every disk that writes at all, also where
    /// there is always something applied that the disk does not have yet.
    private func writeFrozen() {
        guard let frozen, frozen.sequence <= log.durableSequence else { return }
        self.frozen = nil
        checkpoints.checkpointTick = now
        let (delta, givesWay) = (frozen.delta, frozen.givesWay)
        let store = store
        let job: @Sendable () -> MaintenanceOutcome = {
            let start = MonotonicClock.nanoseconds
            do throws(MaintenanceFailure) {
                try store.writeCheckpoint(delta)
            } catch {
                return .checkpoint(.failure(error))
            }
            let milliseconds = (MonotonicClock.nanoseconds - start) / 1_000_000
            return .checkpoint(.success(CheckpointReport(slot: delta.meta.appliedSlot, milliseconds: milliseconds)))
        }
        maintenance.checkpoints.perform(givesWay: givesWay, job) {
            .checkpoint(.failure(MaintenanceFailure("the store was closed before it")))
        }
    }

    private func startRequestedSnapshot() {
        guard !checkpoints.isSnapshotRunning, !lacksCheckpoint,
            let index = snapshotRequests.firstIndex(where: { $0.slot <= checkpoints.checkpointSlot })
        else { return }
        let request = snapshotRequests.remove(at: index)
        beginSnapshot(request, isOwn: request.isOwn)
    }

    func beginSnapshot(_ request: SnapshotRequest, isOwn: Bool) {
        checkpoints.snapshotBegan(now: now, isOwn: isOwn)
        let snapshots = SnapshotDirectory(directory.snapshotPath, fileSystem: directory.fileSystem)
        let (store, log, identity, countKept) = (store, log, identity, options.snapshotCountKept)
        if isOwn { directory.archiveIdentity(with: log) }
        let time = wallClock()
        let job: @Sendable () -> MaintenanceOutcome = {
            let result: Result<SnapshotReport, MaintenanceFailure>
            do throws(MaintenanceFailure) {
                let report = try store.writeSnapshot(
                    to: request.path, in: snapshots, identity: identity, time: time)
                // A snapshot too many does no harm: it is tried again after the next one.
                if isOwn { _ = try? snapshots.keepNewest(countKept) }
                if isOwn { log.withArchive { snapshots.archive(report.slot, time, in: $0, while: $1) } }
                result = .success(report)
            } catch {
                result = .failure(error)
            }
            return .snapshot(result, isOwn: isOwn, request.done)
        }
        (request.isAwaited ? maintenance.transfers : maintenance.snapshots).perform(job) {
            .snapshot(.failure(MaintenanceFailure("the store was closed before it")), isOwn: isOwn, request.done)
        }
    }

    /// Answers those who asked for one of the directory's own while it was written, if it holds all that they asked for.
    private func answerOwnRequests(with report: SnapshotReport) {
        let served = snapshotRequests.filter { $0.isOwn && $0.slot <= report.slot }
        snapshotRequests.removeAll { $0.isOwn && $0.slot <= report.slot }
        for request in served { request.done(.success(report)) }
    }

    /// Tells everybody who waits for a snapshot that none will come.
    func failSnapshotRequests(_ reason: String) {
        let requests = snapshotRequests
        snapshotRequests.removeAll()
        for request in requests { request.done(.failure(MaintenanceFailure(reason))) }
    }

    /// Picks up what the maintenance thread finished.
    func processMaintenance() {
        for outcome in maintenance.takeOutcomes() {
            switch outcome {
            case .checkpoint(.success(let report)): checkpointEnded(report)
            case .checkpoint(.failure(let failure)):
                counters.failedCheckpoints += 1
                counters.maintenanceTrouble = failure.message
                checkpoints.checkpointFailed(retry: now.adding(milliseconds: Self.retryMilliseconds))
                if failure.isPermanent { storeFailed("a checkpoint failed: \(failure.message)") }
            case .snapshot(let result, let isOwn, let done):
                snapshotEnded(result, isOwn: isOwn)
                done(result)
                if isOwn, case .success(let report) = result { answerOwnRequests(with: report) }
            case .scrub(let findings):
                scrubbing.running = nil
                if let findings { scrubEnded(findings) }
            case .pieceWritten(let failure):
                pieceWritten()
                if let failure { installationFailed(failure) }
            case .prepared(let prepared):
                pieceWritten()
                storeIsPrepared(prepared)
            case .offered(let answer, let question): give(answer, question)
            case .done: break
            }
        }
    }

    /// Only what is proven to be damaged is worth a store.
    private func scrubEnded(_ findings: ScrubFindings) {
        counters.scrubs += 1
        counters.scrubFindings = findings.all
        if let obstacle = findings.obstacle {
            counters.maintenanceTrouble = obstacle
            scrubbing.tick = min(scrubbing.tick, now.adding(milliseconds: Self.scrubRetryMilliseconds))
        }
        if isClustered, let finding = findings.ofStore.first { storeFailed(finding) }
    }

    private func checkpointEnded(_ report: CheckpointReport) {
        do throws(StorageFault) {
            let deltaByteCount = try shared.withLock { tree throws(StorageFault) in
                try tree.dropFrozen()
                return tree.deltaByteCount
            }
            checkpoints.checkpointEnded(slot: report.slot, deltaByteCount: deltaByteCount)
            checkpoints.noteStore(byteCount: store.byteCount)
        } catch {
            // The store is to be replaced, which waits for checkpoints.
            checkpoints.isRunning = false
            return storeFailed("the store could not be read after a checkpoint: \(error)")
        }
        counters.checkpoints += 1
        counters.lastCheckpointMilliseconds = report.milliseconds
        counters.maintenanceTrouble = ""
        if snapshotRequests.contains(where: { $0.slot > report.slot }) { checkpoints.isRequested = true }
        retainLog()
    }

    /// Lets the log go that nobody needs, and lets consensus know from where on peers can be served.
    func retainLog() {
        log.retain(checkpoint: checkpoints.checkpointSlot, snapshot: checkpoints.snapshotSlot)
        if isClustered { consensus.retained(from: log.firstRetainedSlot) }
    }

    private func snapshotEnded(_ result: Result<SnapshotReport, MaintenanceFailure>, isOwn: Bool) {
        switch result {
        case .success(let report):
            counters.snapshots += 1
            if isOwn { checkpoints.snapshotEnded(slot: report.slot) } else { checkpoints.snapshotEnded() }
            retainLog()
        case .failure(let failure):
            counters.failedSnapshots += 1
            counters.maintenanceTrouble = failure.message
            checkpoints.snapshotEnded(
                retry: isOwn ? now.adding(milliseconds: Self.snapshotRetryMilliseconds) : nil)
        }
    }
}
