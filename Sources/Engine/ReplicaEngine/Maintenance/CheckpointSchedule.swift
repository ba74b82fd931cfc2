internal import CoreTypes

/// Says when a checkpoint and when a snapshot is due.
///
/// A checkpoint bounds memory and the time of the next start; a snapshot lets the log before it be recycled, since
/// the store could be rebuilt without it.
package struct CheckpointSchedule {
    // MARK: Checkpoint

    /// A frozen delta is being written to the store.
    var isRunning = false
    /// Bytes of the deltas in memory.
    var deltaByteCount = 0
    private(set) var commandsSinceCheckpoint = 0
    /// How long it took to apply what the active delta holds, and so about how long to do it once more.
    private(set) var activeReplayNanoseconds: UInt64 = 0
    /// How long a command took to apply, averaged over the last proposals.
    private var commandNanoseconds: UInt64 = 0
    private var untimedCount = 0
    /// After this many commands the next checkpoint would copy as many pages as one should.
    private var commandCountDue = Int.max
    /// When the last one began.
    var checkpointTick = Tick(rawValue: 0)
    var checkpointSlot = Slot.none
    /// Somebody asked for one.
    var isRequested = false
    /// When to try again after one that failed.
    var retryTick: Tick?
    /// The one under way runs only while no other thread wants its processor.
    private var isGivingWay = false
    /// Until then none gives way: the last one that did so took too long.
    private var givingWayTick = Tick(rawValue: 0)

    /// How long a checkpoint may give way. If it is not done by then, the machine has no time to spare, or its disk is slow.
    private static let givingWayMilliseconds: UInt64 = 1_000
    /// How long no checkpoint gives way after that.
    private static let hurryingMilliseconds: UInt64 = 60_000

    // MARK: Snapshot

    var isSnapshotRunning = false
    /// The slot of the newest verified snapshot.
    var snapshotSlot = Slot.none
    var snapshotTick = Tick(rawValue: 0)
    private(set) var logByteCountSinceSnapshot = 0
    /// When to try again after one of the directory's own that failed.
    private var snapshotRetryTick: Tick?

    // MARK: The log on disk

    /// Each group fills whole blocks, so lonely writes take twenty times their bytes. So much of that is let pile up at least.
    private static let writtenByteCountPerSnapshotMin = 256 * 1_048_576
    private var writtenSinceCheckpoint = 0
    private var writtenSinceSnapshot = 0

    /// The log has written so many more bytes.
    mutating func noteWritten(byteCount: Int) {
        writtenSinceCheckpoint += byteCount
        writtenSinceSnapshot += byteCount
        if writtenSinceSnapshot >= Self.writtenByteCountPerSnapshotMin {
            logByteCountSinceSnapshot = max(logByteCountSinceSnapshot, writtenSinceSnapshot)
        }
    }

    /// Whether to measure the next apply. The thread's clock costs two system calls, more than a small proposal of quick commands:
    /// of those a sample is enough.
    func isWorthTiming(bytes: Int) -> Bool {
        bytes >= 16_384 || untimedCount >= 16 || commandNanoseconds == 0 || commandNanoseconds >= 20_000
    }

    /// A proposal was applied.
    ///
    /// - Parameter nanoseconds: how long that took; nil if it was not measured, or its znodes had been looked up before, which a replay must do itself.
    ///   Then the average of the last proposals counts.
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

    /// The store was opened, or has grown.
    mutating func noteStore(byteCount: Int) { commandCountDue = Self.commandCountDue(storeByteCount: byteCount) }

    /// After how many commands a checkpoint would copy as many pages of a store as one should.
    ///
    /// Of P pages, n commands that each change any one of them change P (1 - exp(-n / P)); so m pages are changed by
    /// -P ln(1 - m / P) commands, of which these are the first terms. A store of no more than m pages may be copied whole.
    package static func commandCountDue(storeByteCount: Int) -> Int {
        let (pages, most) = (storeByteCount / 4_096, Limits.pagesPerCheckpointMax)
        guard pages > most else { return .max }
        return most + most * most / (2 * pages) + most * most / pages * most / (3 * pages)
    }

    /// The start has replayed the log into the active delta, or into a frozen one and the active one.
    ///
    /// - Parameter isCut: there are two, because it was too much for one checkpoint. Both are written at once, one after the
    ///   other, and the first writers do not wait for that.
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
        return isRequested || deltaByteCount >= options.deltaByteCountCheckpoint
            || commandsSinceCheckpoint >= min(options.commandsPerCheckpointMax, commandCountDue)
            || activeReplayNanoseconds >= options.replayMillisecondsCheckpoint * 1_000_000
            // A snapshot frees the log only up to a checkpoint.
            || writtenSinceCheckpoint >= Self.writtenByteCountPerSnapshotMin / 2
            || now >= checkpointTick.adding(milliseconds: options.checkpointIntervalMilliseconds)
    }

    /// Whether writers must wait for the checkpoint under way, so that neither memory nor the time of the next start grows
    /// without bound.
    func mustWait(_ options: EngineOptions) -> Bool {
        guard isRunning else { return false }
        return deltaByteCount >= options.deltaByteCountMax
            || activeReplayNanoseconds >= options.replayMillisecondsWaiting * 1_000_000
    }

    /// Whether the checkpoint under way must stop giving way to other threads: when writers would soon wait for it, when
    /// somebody asked for one, or when it takes long. True once for each checkpoint.
    ///
    /// - Parameter isAwaited: something else waits for its end.
    mutating func mustHurry(now: Tick, isAwaited: Bool = false, options: EngineOptions) -> Bool {
        guard isRunning, isGivingWay else { return false }
        let isLate = now >= checkpointTick.adding(milliseconds: Self.givingWayMilliseconds)
        let isPressing =
            isAwaited || isRequested || deltaByteCount >= options.deltaByteCountMax / 10 * 9
            || activeReplayNanoseconds >= options.replayMillisecondsWaiting * 900_000
        guard isLate || isPressing else { return false }
        if isLate { givingWayTick = now.adding(milliseconds: Self.hurryingMilliseconds) }
        isGivingWay = false
        return true
    }

    /// Whether checkpoints fail and memory is at its bound. Then no more changes are accepted.
    func isStuck(_ options: EngineOptions) -> Bool {
        retryTick != nil && deltaByteCount >= options.deltaByteCountMax
    }

    /// - Parameter isNew: the active delta was frozen for it; false when an older one is tried again.
    /// - Returns: whether it should run only while no other thread wants its processor, until `mustHurry` says otherwise.
    @discardableResult
    mutating func checkpointBegan(now: Tick, isNew: Bool) -> Bool {
        isRunning = true
        isGivingWay = isNew && !isRequested && now >= givingWayTick
        checkpointTick = now
        // This checkpoint lacks what came after the older delta, so another one follows at once.
        isRequested = !isNew
        if isNew {
            writtenSinceCheckpoint = 0
            activeReplayNanoseconds = 0
            commandsSinceCheckpoint = 0
        }
        return isGivingWay
    }

    mutating func checkpointFailed(retry: Tick) {
        isRunning = false
        isRequested = true
        retryTick = retry
    }

    /// The store was replaced by that of a snapshot, which now belongs to the directory.
    mutating func installed(slot: Slot, now: Tick) {
        self = CheckpointSchedule()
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
    /// - Parameter isGiving: a peer is copying the present one, and will then need the log after it, which a new snapshot would
    ///   release. So a new one waits until the log is twice as long.
    func isSnapshotDue(
        now: Tick, isGiving: Bool = false, storeByteCount: @autoclosure () -> Int, options: EngineOptions
    ) -> Bool {
        guard !isSnapshotRunning, checkpointSlot > snapshotSlot else { return false }
        let logByteCountSinceSnapshot = isGiving ? logByteCountSinceSnapshot / 2 : logByteCountSinceSnapshot
        // For a large store a snapshot costs more than the log it frees: not before the log is as large as the store.
        let isLogLong =
            logByteCountSinceSnapshot >= options.logByteCountPerSnapshot
            && logByteCountSinceSnapshot >= storeByteCount()
        if let snapshotRetryTick { return now >= snapshotRetryTick }
        return isLogLong || now >= snapshotTick.adding(milliseconds: options.snapshotIntervalMilliseconds)
    }

    /// Whether a snapshot may be made on request now: not for a while after a snapshot or a checkpoint has failed.
    func mayTakeSnapshot(now: Tick) -> Bool { retryTick == nil && snapshotRetryTick.map { now >= $0 } ?? true }

    /// - Parameter isOwn: the snapshot stays in the directory; others are copies for somebody and do not count here.
    mutating func snapshotBegan(now: Tick, isOwn: Bool) {
        isSnapshotRunning = true
        guard isOwn else { return }
        snapshotTick = now
        snapshotRetryTick = nil
        writtenSinceSnapshot = 0
        logByteCountSinceSnapshot = 0
    }

    /// A snapshot of the directory's own is complete.
    mutating func snapshotEnded(slot: Slot) {
        isSnapshotRunning = false
        snapshotSlot = max(snapshotSlot, slot)
    }

    /// A snapshot has failed, or was a copy for somebody.
    ///
    /// - Parameter retry: when to try again one of the directory's own.
    mutating func snapshotEnded(retry: Tick? = nil) {
        isSnapshotRunning = false
        if let retry { snapshotRetryTick = retry }
    }
}
