internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SnapshotFile
internal import ZnodeTree

/// Applies the `RetentionPolicy` to the snapshots and the log, and reports what can be restored.
final class HistoryKeeper {
    private let options: EngineOptions
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let slots: Slots
    private let cluster: ClusterView
    private let scheduler: MaintenanceScheduler
    private let scrubber: Scrubber
    private let directory: DataDirectory
    private let log: DurableLog
    private let journal: Journal?
    private let thread: MaintenanceThread
    private let wallClock: @Sendable () -> WallClockTime
    private let lossRecord: DeadlineRecord
    let deletions: DeletionWatcher?

    /// The snapshots in the data directory, newest first; nil if they could not be listed.
    private var listed: [StoredSnapshot]? = []
    /// The snapshots that a job is removing; nil if there is no such job.
    private var removing: [Slot]?
    private var nextRemoval = Tick(rawValue: 0)
    private var origin: HistoryPoint?
    /// Until then, the window is shorter because history has yielded its space.
    private var lossEnd = Tick(rawValue: 0)
    private var isLossRecorded = true
    /// The newest snapshots that callers have asked for, and may be about to copy.
    private var requested: [Slot] = []
    /// The snapshot at which the budget last took the whole window.
    private var resetSlot = Slot.none

    private static let retryMilliseconds: UInt64 = 10_000
    private static let warningMillisecondsRange: ClosedRange<UInt64> = 3_600_000...86_400_000

    init(state: EngineState, scheduler: MaintenanceScheduler, scrubber: Scrubber) {
        time = state.time
        diagnostics = state.diagnostics
        slots = state.slots
        cluster = state.cluster
        self.scheduler = scheduler
        self.scrubber = scrubber
        options = state.parts.options
        directory = state.parts.directory
        log = state.parts.log
        journal = state.parts.journal
        thread = state.parts.threads.snapshots
        wallClock = state.parts.wallClock
        lossRecord = DeadlineRecord("history-shortened", in: directory.storePath, directory.fileSystem)
        deletions = options.keepsStateBeforeDeletions ? DeletionWatcher(directory) : nil
        guard state.parts.snapshotSlot > .none else { return }
        listed = StoredSnapshot.all(in: directory.snapshots)
        let delay = lossRecord.delay(at: wallClock()) ?? 0
        lossEnd = time.now.adding(milliseconds: min(delay, Self.warningMillisecondsRange.upperBound))
    }

    // MARK: State

    var snapshots: [StoredSnapshot] { listed ?? [] }
    var window: RecoveryWindow? { files().window(from: scrubber.corruptLogSlot) }
    var isShortened: Bool { time.now < lossEnd }

    /// The sizes of the files that would yield their space to a write.
    var byteCounts: (snapshots: Int, log: Int) {
        let newest = scheduler.snapshotSlot
        return (
            snapshots.reduce(0) { $0 + ($1.slot < newest ? $1.byteCount : 0) },
            log.extent.historyByteCount(through: newest)
        )
    }

    var policy: RetentionPolicy {
        var policy = RetentionPolicy(
            windowMilliseconds: Int64(options.recoveryWindowMilliseconds),
            byteCountMax: scheduler.plan.historyByteCountMax, snapshotCountKept: options.snapshotCountKept,
            corruptLogSlot: scrubber.corruptLogSlot)
        policy.requestedSnapshots = requested
        policy.protectedSlot = deletions?.protectedSlot(since: wallClock().rawValue - policy.windowMilliseconds)
        return policy
    }

    func noteRequested(_ slot: Slot) {
        requested = (requested.filter { $0 != slot } + [slot]).suffix(options.requestedSnapshotCountKept)
    }

    var metrics: [Metric] {
        let window = window
        let gaps = window?.gaps ?? []
        let seconds = window.map { max(wallClock().rawValue / 1_000 - $0.start.time.rawValue / 1_000, 0) }
        return [
            .text("recovery_window_start", window?.start.time.utcText ?? "none"),
            .gauge(
                "recovery_window_seconds", seconds ?? -1,
                "Age of the oldest restorable point in time; -1 if there is none."),
            .gauge("recovery_window_gap_count", gaps.count, "Gaps in the recovery window from snapshot installations."),
            .text("recovery_window_gaps", gaps.isEmpty ? "none" : gaps.map(\.description).joined(separator: ", ")),
            .gauge(
                "recovery_window_budget_bytes", policy.byteCountMax,
                "Limit on the files that only the recovery window needs."),
            .gauge(
                "history_bytes", byteCounts.snapshots + byteCounts.log,
                "Bytes of old snapshots and log that would yield to writes."),
        ]
    }

    private func files() -> HistoryFiles {
        var usable = snapshots.filter { $0.slot <= scheduler.snapshotSlot && removing?.contains($0.slot) != true }
        for index in usable.indices where scrubber.corruptSnapshots.contains(where: { $0.slot == usable[index].slot }) {
            usable[index].point = nil
        }
        // The newest intact snapshot takes the place of any later ones, so it is never removed.
        return HistoryFiles(snapshots: Array(usable.drop { $0.point == nil }), log: log.extent, origin: readOrigin())
    }

    private func readOrigin() -> HistoryPoint? {
        guard origin == nil, case let extent = log.extent, extent.start == .none,
            HistoryGaps(extent.base).continues(after: .none)
        else { return origin }
        origin = HistoryPoint.origin(through: slots.applied) { (try? log.read($0, into: $1))?.state == .whole }
        return origin
    }

    // MARK: Removal

    /// Removes the history that has left the window or the budget, or whose space is needed. Has the remaining log packed.
    ///
    /// - Returns: whether history has yielded space.
    func trim(_ shortage: RetentionPolicy.Shortage) -> Bool {
        deletions?.save()
        guard scheduler.snapshotSlot > .none else {
            // Later, the driver would have to scan the first segment for it.
            _ = readOrigin()
            return false
        }
        if !isLossRecorded, isShortened {
            isLossRecorded = lossRecord.write(delay: lossEnd.rawValue - time.now.rawValue, at: wallClock())
        }
        guard listed != nil else {
            remove([])
            return false
        }
        let files = files()
        guard let newest = files.snapshots.first?.slot else { return false }
        let usual = self.plan(files, newest: newest)
        if usual.logStart == newest, files.bases.count > 1, resetSlot != newest { noteReset(files, newest: newest) }
        var unmet = shortage
        for snapshot in snapshots where removing?.contains(snapshot.slot) == true {
            unmet.dataByteCount -= snapshot.byteCount
        }
        let plan = self.plan(files, newest: newest, shortage: unmet)
        let logByteCount = files.log.historyByteCount(through: plan.logStart)
        if logByteCount > 0 { log.discardHistory(through: plan.logStart) }
        // The identity file has the version that keeps older releases out of the directory.
        if cluster.identity.commandVersion >= CommandVersion.packedSegments { log.packHistory() }
        if let error = log.takePackingFailure() {
            diagnostics.log("cannot pack a log segment; it stays unpacked; check the disk", ["error": error])
        }
        journal?.logBegins(at: log.extent.start.next)
        let isRemoving = !plan.obsoleteSnapshots.isEmpty && remove(plan.obsoleteSnapshots)
        let hasYielded =
            logByteCount > files.log.historyByteCount(through: usual.logStart)
            || isRemoving && plan.obsoleteSnapshots != usual.obsoleteSnapshots
        if hasYielded { noteLoss() }
        return hasYielded
    }

    /// Keeps the oldest log even while its first record is unreadable. The oldest snapshot's time is an upper bound for the origin's.
    private func plan(_ files: HistoryFiles, newest: Slot, shortage: RetentionPolicy.Shortage = .init())
        -> RetentionPolicy.Plan
    {
        var plan = policy.plan(files, newest: newest, now: wallClock(), shortage: shortage)
        guard origin == nil, files.log.start == .none, let oldest = files.bases.first else { return plan }
        let assumed = HistoryPoint(slot: .none, zxid: Zxid(rawValue: 0), time: oldest.time)
        let whole = HistoryFiles(snapshots: files.snapshots, log: files.log, origin: assumed)
        plan.logStart = min(
            plan.logStart, policy.plan(whole, newest: newest, now: wallClock(), shortage: shortage).logStart)
        return plan
    }

    /// Reports a budget that cannot hold the log between two snapshots.
    private func noteReset(_ files: HistoryFiles, newest: Slot) {
        resetSlot = newest
        var unlimited = policy
        let budget = exchange(&unlimited.byteCountMax, with: .max)
        guard budget > 0, unlimited.plan(files, newest: newest, now: wallClock()).logStart < newest else { return }
        diagnostics.log(
            "the recovery window now starts at the newest snapshot; raise its budget to twice the store's size",
            ["budget_bytes": budget, "store_bytes": scheduler.shape.usedByteCount])
    }

    private func noteLoss() {
        let range = Self.warningMillisecondsRange
        lossEnd = time.now.adding(
            milliseconds: min(max(options.recoveryWindowMilliseconds, range.lowerBound), range.upperBound))
        isLossRecorded = false
        diagnostics.log(
            "removed the oldest history, because writes needed its space",
            ["restorable_from": window?.start.time.utcText ?? "none"])
    }

    /// Starts a job that removes snapshots and lists the others.
    ///
    /// - Returns: false if an earlier job is running, or has just failed.
    @discardableResult
    private func remove(_ obsolete: [Slot]) -> Bool {
        guard removing == nil, time.now >= nextRemoval else { return false }
        removing = obsolete
        let kept = files().snapshots
        // A snapshot that becomes the only one is verified again.
        let last = !obsolete.isEmpty && kept.count == 1 ? kept[0].slot : nil
        thread.perform { [snapshots = directory.snapshots] in
            let isIntact = last.map { (try? snapshots.verify($0)) != nil } ?? true
            if isIntact { try? snapshots.remove(obsolete) }
            return .snapshotsRemoved(StoredSnapshot.all(in: snapshots))
        } cancel: {
            .snapshotsRemoved(nil)
        }
        return true
    }

    func removalEnded(files: [StoredSnapshot]?) {
        let obsolete = removing.take() ?? []
        let hasFailed = files?.contains { obsolete.contains($0.slot) } ?? true
        if hasFailed { nextRemoval = time.now.adding(milliseconds: Self.retryMilliseconds) }
        listed = files
    }

    /// Whether the snapshot thread is removing files.
    var isRemoving: Bool { removing != nil }

    /// Returns the last step of a snapshot job, which removes the snapshots that the new one makes obsolete.
    func makeCleanUp() -> @Sendable (_ newest: Slot) -> Void {
        let corrupt = scrubber.corruptSnapshots.map(\.slot)
        return { [snapshots = directory.snapshots, log, policy, origin = readOrigin(), wallClock] newest in
            try? snapshots.remove(corrupt.filter { $0 != newest })
            guard let stored = StoredSnapshot.all(in: snapshots) else { return }
            let files = HistoryFiles(snapshots: stored.filter { $0.slot <= newest }, log: log.extent, origin: origin)
            try? snapshots.remove(policy.plan(files, newest: newest, now: wallClock()).obsoleteSnapshots)
        }
    }

    /// - Parameter verified: the snapshot that was just written or installed, if any.
    func note(files: [StoredSnapshot]?, verified: Slot?) {
        listed = files
        if let verified { scrubber.snapshotWritten(verified, files: files) }
    }
}
