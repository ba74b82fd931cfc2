internal import CoreTypes

/// Decides when checkpoints and snapshots are due.
///
/// A checkpoint limits memory use and the replay time of the next start. A snapshot allows the older log to be
/// recycled, because the store can then be rebuilt without it.
package struct CheckpointSchedule {
    // MARK: Checkpoint

    /// A frozen delta is being written to the store.
    var isRunning = false
    /// The next checkpoint waits for the clean-up of a large write.
    var isDeferred = false
    /// Bytes of the deltas in memory.
    var deltaByteCount = 0
    private(set) var commandsSinceCheckpoint = 0
    /// The time spent applying the active delta's commands, which estimates their replay time.
    private(set) var activeReplayNanoseconds: UInt64 = 0
    /// How long a command took to apply, averaged over the last proposals.
    private var commandNanoseconds: UInt64 = 0
    private var untimedCount = 0
    /// The time that a replay would spend on each row that it reads from the store, beyond the timed apply.
    private var rowNanoseconds: UInt64 = 0
    /// The number of commands after which the next checkpoint would reach its limit of copied pages.
    private var commandCountDue = Int.max
    /// When the last checkpoint began.
    var checkpointTick = Tick(rawValue: 0)
    var checkpointSlot = Slot.none
    /// A checkpoint was explicitly requested.
    var isRequested = false
    /// When to retry after a failed checkpoint.
    var retryTick: Tick?
    /// While the frozen delta waits for the store to merge its runs: the merge steps that have ended meanwhile.
    var heldStepCount: Int?

    // MARK: Snapshot

    var isSnapshotRunning = false
    /// The slot of the newest verified snapshot.
    var snapshotSlot = Slot.none
    var snapshotTick = Tick(rawValue: 0)
    private(set) var logByteCountSinceSnapshot = 0
    /// The size of the store when the last snapshot began, or at startup.
    var formerStoreByteCount = Int.max
    /// When to retry after a snapshot in the data directory has failed.
    private var snapshotRetryTick: Tick?
    /// Scales the limits at which this replica's large checkpoints and its snapshots are due.
    private var periodPercent = 100

    /// Gives each of five consecutive replicas different periods. They receive the same writes, so they would otherwise
    /// always write their large checkpoints and snapshots together, and slow down every quorum.
    mutating func stagger(for replica: ReplicaID) {
        periodPercent = 100 - (Int(replica.rawValue) + 4) % 5 * 6
    }

    private func staggered<Limit: BinaryInteger>(_ limit: Limit) -> Limit {
        limit - limit / 100 * Limit(100 - periodPercent)
    }

    // MARK: The log on disk

    /// The number of bytes written to the log, including padding, from which the padding counts towards triggering a
    /// snapshot. Below it, only the size of the applied proposals counts. Each group is padded to whole blocks, so
    /// unbatched writes occupy about twenty times their size on disk.
    var writtenByteCountPerSnapshotMin = 256 * 1_048_576
    private var writtenSinceCheckpoint = 0
    private var writtenSinceSnapshot = 0

    /// Counts the log that earlier process runs wrote after the newest snapshot, so that restarts do not postpone the
    /// next one.
    mutating func noteRetained(byteCount: Int) { writtenSinceSnapshot += byteCount }

    /// Records that the log has written `byteCount` more bytes to disk.
    mutating func noteWritten(byteCount: Int) {
        writtenSinceCheckpoint += byteCount
        writtenSinceSnapshot += byteCount
        if writtenSinceSnapshot >= writtenByteCountPerSnapshotMin {
            logByteCountSinceSnapshot = max(logByteCountSinceSnapshot, writtenSinceSnapshot)
        }
    }

    /// Whether to measure how long the next proposal takes to apply. Reading the thread's clock takes two system calls,
    /// which cost more than applying a small proposal of fast commands. Such proposals are therefore only sampled.
    func isWorthTiming(bytes: Int) -> Bool {
        bytes >= 16_384 || untimedCount >= 16 || commandNanoseconds == 0 || commandNanoseconds >= 20_000
    }

    /// Records that a proposal was applied.
    ///
    /// - Parameter nanoseconds: the duration of the apply. Nil if it was not measured. The recent average is then used.
    mutating func noteApplied(commands: Int, bytes: Int, deltaByteCount: Int, nanoseconds: UInt64?) {
        untimedCount = nanoseconds == nil ? untimedCount + 1 : 0
        if let nanoseconds {
            let each = nanoseconds / UInt64(max(commands, 1))
            commandNanoseconds = commandNanoseconds == 0 ? each : (commandNanoseconds * 7 + each) / 8
        }
        activeReplayNanoseconds += nanoseconds ?? commandNanoseconds * UInt64(commands)
        commandsSinceCheckpoint += commands
        logByteCountSinceSnapshot += bytes
        self.deltaByteCount = deltaByteCount
    }

    /// Records that commands, or their lookahead, have read rows from the store.
    mutating func noteLoaded(rowCount: Int) { activeReplayNanoseconds += UInt64(rowCount) * rowNanoseconds }

    /// A new process maps the store's pages one fault at a time, which the timing of a running server does not show.
    /// Each fault maps 64 KiB, so a store up to this size has too few to matter.
    private static let faultFreeByteCount = 2 << 30
    private static let nanosecondsPerFault = 8_000.0
    /// In a large store, the lookahead loads the rows, and it is not timed.
    private static let nanosecondsPerLookahead: UInt64 = 1_000

    /// Recomputes the limits that depend on the store's size. Called when the store was opened or has grown.
    ///
    /// - Parameter allowsRuns: whether scattered rows go to a run, and so copy no pages.
    mutating func noteStore(byteCount: Int, allowsRuns: Bool) {
        commandCountDue = allowsRuns ? .max : Self.commandCountDue(storeByteCount: byteCount)
        let share = Double(max(byteCount - Self.faultFreeByteCount, 0)) / Double(max(byteCount, 1))
        let lookahead = byteCount > Limits.auditedAtOpenByteCountMax ? Self.nanosecondsPerLookahead : 0
        rowNanoseconds = lookahead + UInt64(share * Self.nanosecondsPerFault)
    }

    /// The number of commands after which a checkpoint would copy its maximum number of pages.
    ///
    /// In a store of P pages, n commands that each change a random page change P (1 - exp(-n / P)) pages. So changing m
    /// pages takes -P ln(1 - m / P) commands. The code computes the first terms of that series. A store of at most m
    /// pages has no limit.
    package static func commandCountDue(storeByteCount: Int) -> Int {
        let (pages, most) = (storeByteCount / 4_096, Limits.pagesPerCheckpointMax)
        guard pages > most else { return .max }
        return most + most * most / (2 * pages) + most * most / pages * most / (3 * pages)
    }

    /// Records that startup has replayed the log into the active delta, or into a frozen delta and the active one.
    ///
    /// - Parameter isCut: the replay was too large for one checkpoint, and was split into two deltas. Both are
    ///   checkpointed immediately, one after the other, and the first writers do not wait for them.
    mutating func noteReplayed(commands: Int, nanoseconds: UInt64, deltaByteCount: Int, isCut: Bool) {
        commandsSinceCheckpoint = commands
        activeReplayNanoseconds = isCut ? 0 : nanoseconds
        isRequested = isCut
        self.deltaByteCount = deltaByteCount
    }

    /// Whether to freeze the active delta now.
    func isCheckpointDue(now: Tick, options: EngineOptions) -> Bool {
        guard !isRunning, commandsSinceCheckpoint > 0 || isRequested else { return false }
        if let retryTick, now < retryTick { return false }
        return isRequested || deltaByteCount >= staggered(options.deltaByteCountCheckpoint)
            || commandsSinceCheckpoint >= min(options.commandsPerCheckpointMax, commandCountDue)
            || activeReplayNanoseconds >= staggered(options.replayMillisecondsCheckpoint * 1_000_000)
            // A snapshot is taken from the last checkpoint, so it makes the log obsolete only up to that checkpoint. A
            // log that grows fast on disk therefore needs checkpoints too.
            || writtenSinceCheckpoint >= staggered(writtenByteCountPerSnapshotMin / 2)
            || now >= checkpointTick.adding(milliseconds: options.checkpointIntervalMilliseconds)
    }

    /// Whether writers must wait for the running checkpoint, which bounds memory use and the replay time of the next
    /// start.
    ///
    /// While the checkpoint waits for the merge, each merge step releases a little more of these limits. Writers then
    /// slow down to the merge's pace, instead of using up the limits at once and stopping until it has caught up.
    func mustWait(_ options: EngineOptions) -> Bool {
        guard isRunning else { return isDeferred && deltaByteCount >= options.deltaByteCountMax }
        let (share, whole) = heldStepCount.map { ($0 + 2, $0 + 14) } ?? (1, 1)
        let headroom = max(options.deltaByteCountMax - options.deltaByteCountCheckpoint, 0)
        return deltaByteCount >= options.deltaByteCountMax - headroom / whole * (whole - share)
            || activeReplayNanoseconds >= options.replayMillisecondsWaiting * 1_000_000 / UInt64(whole) * UInt64(share)
    }

    /// Whether checkpoints are failing and the deltas have reached their memory limit. If so, no more writes are
    /// accepted.
    func isStuck(_ options: EngineOptions) -> Bool {
        retryTick != nil && deltaByteCount >= options.deltaByteCountMax
    }

    /// - Parameter isNew: true if the active delta was just frozen; false if an older frozen delta is being retried.
    mutating func checkpointBegan(now: Tick, isNew: Bool) {
        isRunning = true
        checkpointTick = now
        // A retried checkpoint lacks the changes made after its delta was frozen, so another one follows at once.
        isRequested = !isNew
        if isNew {
            writtenSinceCheckpoint = 0
            activeReplayNanoseconds = 0
            commandsSinceCheckpoint = 0
        }
    }

    mutating func checkpointFailed(retry: Tick) {
        isRunning = false
        isRequested = true
        retryTick = retry
    }

    /// Resets the schedule after a peer's snapshot has replaced the store. That snapshot is now the directory's newest.
    mutating func installed(slot: Slot, now: Tick) {
        let kept = (writtenByteCountPerSnapshotMin, periodPercent)
        self = CheckpointSchedule()
        (writtenByteCountPerSnapshotMin, periodPercent) = kept
        checkpointSlot = slot
        snapshotSlot = slot
        checkpointTick = now
        snapshotTick = now
    }

    mutating func checkpointEnded(slot: Slot, deltaByteCount: Int) {
        isRunning = false
        retryTick = nil
        checkpointSlot = slot
        self.deltaByteCount = deltaByteCount
    }

    /// Whether to write a snapshot of the last checkpoint now.
    ///
    /// - Parameter isSendingSnapshot: a peer is receiving the current snapshot. It will then need the log after that
    ///   snapshot, which a new snapshot would release. So during a transfer, the log must grow to twice the usual size
    ///   before it triggers a new snapshot.
    func isSnapshotDue(
        now: Tick, isSendingSnapshot: Bool = false, storeByteCount: @autoclosure () -> Int, options: EngineOptions
    ) -> Bool {
        guard !isSnapshotRunning, checkpointSlot > snapshotSlot else { return false }
        let logByteCountSinceSnapshot = isSendingSnapshot ? logByteCountSinceSnapshot / 2 : logByteCountSinceSnapshot
        // A snapshot of a large store costs more than the log it frees, so wait until the log is about as large.
        // During a bulk load the log never catches up with the store, so the store's former size also sets a limit.
        let isLogLong =
            logByteCountSinceSnapshot >= options.logByteCountPerSnapshot
            && logByteCountSinceSnapshot >= min(storeByteCount(), formerStoreByteCount) * periodPercent / 100
        if let snapshotRetryTick { return now >= snapshotRetryTick }
        return isLogLong || now >= snapshotTick.adding(milliseconds: staggered(options.snapshotIntervalMilliseconds))
    }

    /// Whether a requested snapshot may start now. False for a while after a snapshot or a checkpoint has failed.
    func mayTakeSnapshot(now: Tick) -> Bool { retryTick == nil && snapshotRetryTick.map { now >= $0 } ?? true }

    /// Shortens the wait after a failed snapshot, if there is one.
    mutating func retrySnapshot(by latest: Tick) { snapshotRetryTick = snapshotRetryTick.map { min($0, latest) } }

    /// - Parameter isOwn: the snapshot is written to the data directory. Exported snapshots do not affect the schedule.
    mutating func snapshotBegan(now: Tick, isOwn: Bool) {
        isSnapshotRunning = true
        guard isOwn else { return }
        snapshotTick = now
        snapshotRetryTick = nil
        writtenSinceSnapshot = 0
        logByteCountSinceSnapshot = 0
    }

    /// Records that a snapshot in the data directory is complete.
    mutating func snapshotEnded(slot: Slot) {
        isSnapshotRunning = false
        snapshotSlot = max(snapshotSlot, slot)
    }

    /// Records that a snapshot has failed, or that an exported snapshot has ended.
    ///
    /// - Parameter retry: when to retry a failed snapshot in the data directory.
    mutating func snapshotEnded(retry: Tick? = nil) {
        isSnapshotRunning = false
        if let retry { snapshotRetryTick = retry }
    }
}
