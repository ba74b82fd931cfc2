internal import CoreTypes
internal import ZnodeTree

/// Decides when each job runs, and when writers wait for one. It has no clock, thread or file. The article *Maintenance*
/// has the rules, and the `CapacityPlan` supplies the sizes.
final class MaintenanceScheduler {
    struct JobState {
        /// A compaction also runs between its steps.
        fileprivate(set) var isRunning = false
        /// Each request is served once a checkpoint has reached its slot.
        fileprivate(set) var requests: [Slot] = []
        fileprivate(set) var beganAt = Tick(rawValue: 0)
        /// Until then, the job starts only on request.
        fileprivate(set) var notBefore = Tick(rawValue: 0)
        fileprivate(set) var lastFailure: MaintenanceFailure?
        /// The job's progress, and the bytes written to the store meanwhile.
        fileprivate(set) var byteCounts = (done: 0, written: 0)
        fileprivate var pinsStore = false
    }

    private let options: EngineOptions

    @safe @exclusivity(unchecked) private(set) var load = WriteLoad()
    private(set) var shape = StoreShape()
    @safe @exclusivity(unchecked) private(set) var plan: CapacityPlan
    @safe @exclusivity(unchecked) private var throttle: WriteThrottle
    /// The next checkpoint waits for the clean-up of a large write.
    @safe @exclusivity(unchecked) private var isCheckpointDeferred = false
    @safe @exclusivity(unchecked) private var isCheckpointRequested = false
    /// When the next periodic scrub is due; nil if there are none.
    private var scrubTick: Tick?

    private(set) var checkpointSlot = Slot.none
    /// A new store has no checkpoint, not even of slot 0.
    private var hasCheckpoint = false
    /// The slot of the newest verified snapshot.
    private(set) var snapshotSlot = Slot.none
    /// The size of the store when the last snapshot began, or at startup.
    private(set) var formerStoreByteCount = 0
    /// How often jobs have failed for lack of space.
    private(set) var spaceFailureCount = 0

    @safe @exclusivity(unchecked) private var checkpoint = JobState()
    private var others = (merge: JobState(), compaction: JobState(), snapshot: JobState(), scrub: JobState())
    private var lastCheckpointMilliseconds: UInt64 = 0
    /// Whether no checkpoint has followed the last compaction.
    private var isCompact = false
    /// Until then, a reader is assumed to hold the tables that merges have replaced.
    private var releaseTick = Tick(rawValue: 0)

    /// The bytes that may be written without paying a job its share.
    private static let toleratedByteCount = 16 * 1_048_576

    init(_ options: EngineOptions) {
        self.options = options
        plan = CapacityPlan(CapacitySurvey(), options)
        throttle = WriteThrottle(deltaByteCountMax: plan.deltaByteCountMax)
    }

    /// Starts with a store that was just opened, or replaced by a peer's snapshot. No job may be running.
    func reset(_ shape: StoreShape, checkpointSlot: Slot, snapshotSlot: Slot, now: Tick) {
        (self.checkpointSlot, self.snapshotSlot) = (checkpointSlot, snapshotSlot)
        (load, isCheckpointRequested, hasCheckpoint) = (WriteLoad(), false, checkpointSlot > .none)
        formerStoreByteCount = shape.usedByteCount
        note(shape)
        for job in Job.allCases { self[job] = JobState(beganAt: now) }
    }

    /// Takes over the deltas that the replay at startup has left.
    ///
    /// - Parameters:
    ///   - isCut: whether there are two. Both are then checkpointed at once, and the first writers wait for neither.
    ///   - writtenByteCount: the log since the last snapshot. Restarts must not postpone the next one.
    func resume(after replay: ReplayReport, deltaByteCount: Int, isCut: Bool, writtenByteCount: Int) {
        load.written.sinceSnapshot = writtenByteCount
        load.deltaByteCount = deltaByteCount
        load.commandsSinceCheckpoint = replay.activeCommandCount
        load.activeReplayNanoseconds = isCut ? 0 : replay.replayNanoseconds
        isCheckpointRequested = isCut
        let room = max(deltaByteCount, plan.deltaByteCountMax) / 2
        throttle.allow(min(deltaByteCount + room, options.grownDeltaByteCountMax))
    }

    private(set) subscript(job: Job) -> JobState {
        get {
            switch job {
            case .checkpoint: checkpoint
            case .merge: others.merge
            case .compaction: others.compaction
            case .snapshot: others.snapshot
            case .scrub: others.scrub
            }
        }
        set {
            switch job {
            case .checkpoint: checkpoint = newValue
            case .merge: others.merge = newValue
            case .compaction: others.compaction = newValue
            case .snapshot: others.snapshot = newValue
            case .scrub: others.scrub = newValue
            }
        }
    }

    var isCheckpointRunning: Bool { checkpoint.isRunning }

    private var space: DiskSpace { plan.space }

    // MARK: Measurements

    func adopt(_ plan: CapacityPlan) {
        self.plan = plan
        throttle.allow(plan.deltaByteCountMax)
    }

    func note(_ shape: StoreShape) {
        self.shape = shape
        load.noteStore(byteCount: shape.usedByteCount)
    }

    /// See `WriteLoad.noteApplied` and `WriteLoad.noteLoaded`.
    func noteApplied(commands: Int, bytes: Int, loadedRowCount: Int, deltaByteCount: Int, nanoseconds: UInt64?) {
        load.noteLoaded(rowCount: loadedRowCount)
        load.noteApplied(commands: commands, bytes: bytes, deltaByteCount: deltaByteCount, nanoseconds: nanoseconds)
    }

    func noteWrittenLog(byteCount: Int) { load.noteWritten(byteCount: byteCount) }

    /// Records the progress of the running checkpoint, or of the step that precedes it.
    func noteCheckpointProgress(fraction: Double) { throttle.note(fraction: fraction) }

    // MARK: Events

    func requestCheckpoint() { isCheckpointRequested = true }

    func deferCheckpoint(_ isDeferred: Bool) { isCheckpointDeferred = isDeferred }

    func scheduleScrub(at tick: Tick?) { scrubTick = tick }

    func request(_ job: Job, after slot: Slot) {
        if !self[job].requests.contains(slot) { self[job].requests.append(slot) }
        if job != .scrub, !isCheckpointed(slot) { isCheckpointRequested = true }
    }

    func withdraw(_ job: Job, after slot: Slot) { self[job].requests.removeAll { $0 == slot } }

    func dropRequests(of job: Job, through slot: Slot) { self[job].requests.removeAll { $0 <= slot } }

    func isCheckpointed(_ slot: Slot) -> Bool { hasCheckpoint && slot <= checkpointSlot }

    func began(_ job: Job, now: Tick) {
        let later = self[job].requests.filter { $0 > checkpointSlot }
        self[job] = JobState(isRunning: true, requests: later, beganAt: now, lastFailure: self[job].lastFailure)
        guard job == .snapshot else { return }
        load.snapshotBegan()
        formerStoreByteCount = shape.usedByteCount
    }

    /// - Parameter isNew: false if an older frozen delta is retried. Another checkpoint then follows at once.
    func checkpointBegan(now: Tick, isNew: Bool) {
        began(.checkpoint, now: now)
        isCheckpointRequested = !isNew
        guard isNew else { return throttle.open() }
        throttle.freeze(byteCount: load.deltaByteCount, plannedByteCountMax: plan.deltaByteCountMax)
        load.deltaFrozen()
    }

    /// Called when the running checkpoint lets a step of about this size go first.
    func stepPrecedesCheckpoint(byteCount: Int) {
        // A compaction takes the place of the merges, and is owed two bytes for each one written.
        let ofCompaction = Int(max(debt(of: .compaction) - 1, 0) * Double(2 * Self.toleratedByteCount))
        throttle.beginStep(byteCount: byteCount, overdueByteCount: max(shape.backlog.overdueByteCount, ofCompaction))
    }

    func checkpointWriteBegan() { throttle.beginCheckpoint() }

    func ended(_ job: Job, failure: MaintenanceFailure? = nil, now: Tick) {
        let wasFailing = self[job].lastFailure?.isUnexplained == true
        (self[job].isRunning, self[job].lastFailure) = (false, failure)
        guard let failure else { return }
        if failure.isOutOfSpace { spaceFailureCount += 1 }
        // A disk that fails writes may have lost data too.
        if job == .checkpoint || job == .merge, failure.isUnexplained, !wasFailing, scrubTick != nil { scrubTick = now }
        // A compaction keeps its finished steps, and frees space.
        let isUrgent = job == .compaction && failure.isOutOfSpace
        self[job].notBefore = now.adding(milliseconds: (isUrgent ? .merge : job).retryMilliseconds)
        if job == .checkpoint { isCheckpointRequested = true }
    }

    /// Shortens the pause after a failure.
    func retry(_ job: Job, by latest: Tick) { self[job].notBefore = min(self[job].notBefore, latest) }

    /// - Parameter deltaByteCount: the size of the remaining delta.
    func checkpointWritten(_ work: StoreWork, slot: Slot, deltaByteCount: Int, now: Tick) {
        load.deltaByteCount = deltaByteCount
        ended(.checkpoint, now: now)
        lastCheckpointMilliseconds = now.rawValue - min(checkpoint.beganAt, now).rawValue
        checkpointSlot = slot
        hasCheckpoint = true
        isCompact = false
        for job in [Job.compaction, .snapshot, .scrub] {
            self[job].byteCounts.written += work.byteCount
            // A request can be for a slot that this replica has yet to receive.
            if load.commandsSinceCheckpoint > 0, self[job].requests.contains(where: { $0 > slot }) {
                isCheckpointRequested = true
            }
        }
    }

    func snapshotWritten(slot: Slot, now: Tick) {
        ended(.snapshot, now: now)
        snapshotSlot = max(snapshotSlot, slot)
        dropRequests(of: .snapshot, through: slot)
    }

    func stepDone(_ step: StoreStep, _ work: StoreWork, now: Tick) {
        for job in [Job.snapshot, .scrub] where step != .release { self[job].byteCounts.written += work.byteCount }
        switch step {
        case .merge: ended(.merge, now: now)
        case .compact:
            others.compaction.byteCounts.done += work.byteCount
            guard work.compaction != nil else { return }
            ended(.compaction, now: now)
            // The runs of a failed merge are gone.
            (isCompact, others.merge.lastFailure) = (true, nil)
        case .release:
            if work.byteCount == 0 { releaseTick = now.adding(milliseconds: 100) }
        case .abandonCompaction: ended(.compaction, failure: .cancelled, now: now)
        }
    }

    /// Records the progress of a snapshot or a scrub.
    func note(_ job: Job, doneByteCount: Int, pinsStore: Bool) {
        (self[job].byteCounts.done, self[job].pinsStore) = (doneByteCount, pinsStore)
    }

    // MARK: Shares

    /// How much work a job is owed for the writes so far. Above 0 it does not rest, and above 1 the writes wait for it.
    func debt(of job: Job) -> Double {
        let (done, written) = self[job].byteCounts
        let paid: Int
        switch job {
        case .merge: return shape.backlog.overdueByteCount > 0 ? 2 : shape.backlog.isOwed ? 0.5 : 0
        case .compaction where self[job].isRunning: paid = done / 2
        case .snapshot where self[job].isRunning && self[job].pinsStore: paid = done
        // A scrub reads the store twice.
        case .scrub where self[job].isRunning && self[job].pinsStore: paid = done / 5
        default: return -.infinity
        }
        return Double(written - paid) / Double(Self.toleratedByteCount)
    }

    /// The step that the checkpoint thread is owed most, if there is one to do.
    func nextStep(now: Tick) -> (step: StoreStep, debt: Double)? {
        var best: (step: StoreStep, debt: Double)?
        func offer(_ step: StoreStep, _ debt: Double) {
            if best.map({ debt > $0.debt }) ?? true { best = (step, debt) }
        }
        // The first step must not wait for a gap between checkpoints.
        if isDue(.compaction, now: now) { return (.compact, .infinity) }
        if isReleasing(now: now) { offer(.release, 0) }
        if others.compaction.isRunning { offer(.compact, debt(of: .compaction)) }
        if isDue(.merge, now: now) { offer(.merge, debt(of: .merge)) }
        return best
    }

    /// Whether the next checkpoint waits for steps.
    func isStepOverdue(now: Tick) -> Bool { nextStep(now: now)?.debt ?? 0 > 1 }

    /// How long the checkpoint thread rests, as a multiple of its working time. Writes only slow down for a snapshot or a scrub,
    /// which may hang.
    func restFactor(isOwed: Bool) -> Int {
        max(debt(of: .snapshot), debt(of: .scrub)) > 1 ? 4 : isOwed || checkpoint.isRunning ? 0 : 1
    }

    /// Whether the scrub ignores its rate limit, because it keeps too many replaced tables.
    var isScrubHurried: Bool {
        debt(of: .scrub) > 0.5
            || others.scrub.pinsStore && (shape.retiredByteCount > shape.packedByteCount / 4 || space.isLow)
    }

    /// Whether the tables that merges replace will keep their space for a while.
    var isStorePinned: Bool { [others.snapshot, others.scrub].contains { $0.isRunning && $0.pinsStore } }

    // MARK: Triggers

    func isCheckpointDue(now: Tick) -> Bool {
        guard !checkpoint.isRunning, load.commandsSinceCheckpoint > 0 || isCheckpointRequested,
            now >= checkpoint.notBefore
        else { return false }
        let headroom = space.headroom
        return isCheckpointRequested || load.deltaByteCount >= plan.checkpoint.deltaByteCount
            || load.commandsSinceCheckpoint >= options.commandsPerCheckpointMax
            || load.activeReplayNanoseconds >= plan.checkpoint.replayNanoseconds
            || load.written.sinceCheckpoint >= plan.checkpoint.writtenByteCount
            || 2 * load.deltaByteCount >= max(headroom, options.deltaByteCountCheckpoint / 4)
            || now
                >= checkpoint.beganAt.adding(
                    milliseconds: headroom < 0 ? 1_000 : options.checkpointIntervalMilliseconds)
    }

    /// - Parameter isSendingSnapshot: a peer is receiving the current snapshot, and will need the log after it. The log may
    ///   then grow to twice its usual size.
    func isDue(_ job: Job, now: Tick, isSendingSnapshot: Bool = false) -> Bool {
        let state = self[job]
        guard !state.isRunning else { return false }
        if job == .compaction || job == .snapshot, awaitsTemporaryFiles {
            return false
        }
        if state.requests.contains(where: { job == .scrub || isCheckpointed($0) }) { return true }
        guard now >= state.notBefore else { return false }
        if state.lastFailure?.isCancellation == false { return true }
        return switch job {
        case .checkpoint: isCheckpointDue(now: now)
        case .merge: isMergeDue
        case .compaction: isCompactionDue
        case .snapshot: state.lastFailure != nil || isSnapshotDue(now: now, logDivisor: isSendingSnapshot ? 2 : 1)
        case .scrub: scrubTick.map { now >= $0 } ?? false
        }
    }

    private var isCopying: Bool { others.compaction.isRunning || others.snapshot.isRunning }

    /// The job whose temporary files the log must leave room for.
    var jobNeedingSpace: Job? { [Job.snapshot, .compaction].first { self[$0].isRunning } }

    /// Whether another copy of the tree fits only once the temporary files of other jobs are gone. A compaction alone needs no
    /// copy, but a snapshot keeps all tables that it replaces.
    private var awaitsTemporaryFiles: Bool {
        let taken = shape.retiredByteCount + (isCopying ? space.copyByteCount : 0)
        return (isCopying || taken > 0) && -space.dataDeficit < taken
    }

    func isReleasing(now: Tick) -> Bool { shape.retiredByteCount > 0 && now >= releaseTick }

    /// A step that can wait does so while a snapshot would keep the tables that it replaces, or a compaction replaces them anyway.
    private var isMergeDue: Bool { shape.backlog.isOwed || shape.backlog.isPaid && !isCopying }

    /// The merge keeps the runs within their limit, which a tight disk cannot afford.
    private var isCompactionDue: Bool {
        let gain = shape.usedByteCount - shape.packedByteCount
        // While overwrites are refused, no write pays for a merge.
        let divisor = space.refusesOverwrites ? 32 : 8
        // The plan withdraws the runs' growth as the disk fills.
        let affordable = plan.runByteCountMax - options.runByteCountMax - space.dataDeficit
        return !isCompact && gain > max(affordable, shape.packedByteCount / divisor, space.segmentByteCount / 4)
    }

    private func isSnapshotDue(now: Tick, logDivisor: Int) -> Bool {
        guard checkpointSlot > snapshotSlot else { return false }
        let padded = load.written.sinceSnapshot >= plan.snapshot.writtenByteCountMin ? load.written.sinceSnapshot : 0
        let interval = options.staggered(options.snapshotIntervalMilliseconds)
        return max(load.logByteCountSinceSnapshot, padded) / logDivisor >= plan.snapshot.logByteCount
            || now >= others.snapshot.beganAt.adding(milliseconds: interval)
    }

    /// Requests a snapshot if that frees more than the headroom.
    func requestSnapshotForSpace(applied: Slot, now: Tick) {
        guard space.needsSnapshot, applied > snapshotSlot,
            !others.snapshot.isRunning, others.snapshot.requests.isEmpty, mayTakeSnapshot(now: now)
        else { return }
        request(.snapshot, after: applied)
    }

    /// False for a while after a snapshot or a checkpoint has failed.
    func mayTakeSnapshot(now: Tick) -> Bool { checkpoint.lastFailure == nil && now >= others.snapshot.notBefore }

    // MARK: Writers

    /// Whether writers must wait for the running checkpoint, which bounds memory use.
    var mustWait: Bool { load.deltaByteCount >= writerByteCountMax }

    /// By how much the deltas can grow before they come close to that limit. The margin is for light writers.
    var deltaRoomByteCount: Int { writerByteCountMax - deltaMarginByteCount - load.deltaByteCount }

    /// Whether a follower should slow its leader down. The margin absorbs bursts.
    var isAheadOfCheckpoint: Bool { load.deltaByteCount - deltaMarginByteCount >= writerByteCountMax }

    /// Whether a follower must stop applying. It has then slowed its leader down in vain.
    var isOutOfMemory: Bool { load.deltaByteCount >= throttle.deltaByteCountMax / 2 * 3 }

    private var deltaMarginByteCount: Int { options.deltaByteCountMax / 16 }

    /// The size of the deltas at which writers wait.
    private var writerByteCountMax: Int {
        if checkpoint.isRunning { return throttle.limit }
        let isDelayed = isCheckpointDeferred || checkpoint.lastFailure?.isCancellation == true
        return isDelayed ? throttle.deltaByteCountMax : .max
    }

    /// How long the last checkpoint took, or the running one if that is longer.
    func checkpointMilliseconds(now: Tick) -> UInt64 {
        let start = checkpoint.isRunning ? min(checkpoint.beganAt, now) : now
        return max(lastCheckpointMilliseconds, now.rawValue - start.rawValue)
    }

    /// Whether checkpoints are failing and the deltas have reached their memory limit. No writes are accepted then.
    var isStuck: Bool {
        load.deltaByteCount >= throttle.deltaByteCountMax && checkpoint.lastFailure?.isCancellation == false
    }
}
