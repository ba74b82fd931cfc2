package import CoreTypes
package import ZnodeTree

/// Keeps slow reads off the driver: pages that are not in the page cache, lists of many znodes, and the log for a peer. See the
/// articles *ColdReads* and *ZooKeeperServer*.
package final class BackgroundReads {
    private let time: DriverClock
    private let diagnostics: Diagnostics
    private let faults: Faults
    private let slots: Slots
    private let receiver: SnapshotReceiver
    private let scheduler: MaintenanceScheduler
    private let intake: CommandIntake
    private let store: any EngineStore
    private let shared: SharedTree

    private let loaders: ReadPool
    /// Has one thread, so scans finish in order and use at most one CPU.
    private let scanner: ReadPool
    private let logReader: ReadPool
    /// Whether requests should pass through a `Lookahead`. A small store is assumed to be in the page cache.
    @safe @exclusivity(unchecked) package private(set) var looksAhead = false
    @safe @exclusivity(unchecked) private var warmth = StoreWarmth()
    /// Set by a server. It looks ahead at its own writes or reports them to `noteUnexamined`, and calls `loadPending`
    /// after it has sent its replies.
    @safe @exclusivity(unchecked) package var isDrivenByServer = false
    /// The newest batch that other lookups may join.
    private var openBatch: LoadBatch?
    /// The last pending slot whose pages were requested.
    private var requestedSlot = Slot.none

    private static let loaderCount = 16
    /// With this many jobs in progress, the pages of pending slots are no longer requested in advance.
    private static let loadCountMax = 1_024
    /// Each scan holds a reader of the store and a copy of the active delta's names.
    private static let scanCountMax = 64

    init(state: EngineState, maintenance: MaintenanceSubsystem, intake: CommandIntake) {
        time = state.time
        diagnostics = state.diagnostics
        faults = state.faults
        slots = state.slots
        receiver = maintenance.receiver
        scheduler = maintenance.scheduler
        self.intake = intake
        store = state.parts.store
        shared = state.parts.shared
        let (runsThreads, onProgress) = (state.parts.options.runsMaintenanceThreads, state.parts.wake)
        loaders = ReadPool(
            name: "aviary-load", threadCountMax: runsThreads ? Self.loaderCount : 0, onProgress: onProgress)
        scanner = ReadPool(name: "aviary-scan", threadCountMax: runsThreads ? 1 : 0, onProgress: onProgress)
        logReader = ReadPool(name: "aviary-fetch", threadCountMax: runsThreads ? 1 : 0, onProgress: onProgress)
    }

    /// Whether no thread uses the store or the log.
    package var isIdle: Bool { loaders.count == 0 && scanner.count == 0 && logReader.count == 0 }
    package var isWarm: Bool { warmth.isWarm }
    /// Whether a lookahead for several clients would probably find all of its pages.
    package var expectsCachedPages: Bool { looksAhead && !warmth.hasRecentMiss(now: time.now) }
    package var isScanning: Bool { scanner.count > 0 }
    package var hasScanCapacity: Bool { scanner.count < Self.scanCountMax }

    /// Called at each tick.
    func update(looksAhead: Bool, now: Tick, commandCount: UInt64) {
        self.looksAhead = looksAhead
        warmth.tick(now: now, commandCount: commandCount)
    }

    /// Leaves the lookahead of the write that was just submitted to `loadPending`.
    package func noteUnexamined() { intake.proposals.current.needsLookahead = true }

    /// Reads the pages of `lookups` on another thread, and then calls `completion` on the driver.
    package func load(_ lookups: LookupList, completion: @escaping () -> Void) {
        warmth.noteMiss(now: time.now)
        diagnostics.counters.coldLookups += UInt64(lookups.lookups.count)
        let isShareable = LoadBatch.isShareable(lookups)
        if isShareable, openBatch?.add(lookups, completion: completion) == true { return }
        let batch = LoadBatch(lookups, completion: completion)
        if isShareable { openBatch = batch }
        start(batch)
    }

    private func start(_ batch: LoadBatch) {
        loaders.perform(batch.job(store)) { [self] in
            for next in batch.finish(shared) { start(next) }
        }
    }

    /// Runs a long read of a view on another thread, and passes its result to `completion` on the driver.
    package func scan<Result: Sendable>(
        _ job: @escaping @Sendable () -> Result, completion: @escaping (Result) -> Void
    ) {
        diagnostics.counters.largeReads += 1
        scanner.compute(job, completion: completion)
    }

    /// Runs a read of the log on another thread, and passes its result to `completion` on the driver.
    func readLog<Result: Sendable>(_ job: @escaping @Sendable () -> Result, completion: @escaping (Result) -> Void) {
        logReader.compute(job, completion: completion)
    }

    /// Requests the pages of newly accepted slots, so that the disk reads them in parallel, during the log's sync. A
    /// chosen slot is applied even if its pages have not arrived, because reads would be stale meanwhile.
    package func loadPending(through last: Slot? = nil) {
        guard looksAhead, !receiver.isInstalling, faults.stopReason == nil else { return }
        let last = last ?? slots.pending.lastSlot
        requestedSlot = max(requestedSlot, slots.applied)
        while requestedSlot < last, loaders.count < Self.loadCountMax, slots.pending[requestedSlot.next] != nil {
            let cold = shared.lookAhead { add(slots.pending, through: last, to: &$0, &$1) }
            if let cold { load(cold) {} }
        }
    }

    /// Adds several small slots to one round, because the CPU cache misses of a round overlap.
    private func add(
        _ pending: PendingValues, through last: Slot, to lookahead: inout Lookahead, _ tree: inout ZnodeTree
    ) {
        lookahead.deltaByteCountMax = scheduler.plan.deltaByteCountMax
        while !lookahead.isLarge, requestedSlot < last, let value = pending[requestedSlot.next] {
            requestedSlot = requestedSlot.next
            guard let batch = value.batch, batch.number == 0 || batch.needsLookahead || !isDrivenByServer else {
                continue
            }
            let bytes = batch.bytes
            lookahead.add(proposal: bytes.bytes, &tree)
        }
    }

    /// Runs the waiting loads, one scan and the reads of the log, for a driver without threads.
    ///
    /// - Returns: whether a job ran. If so, the caller must call `processCompletions`.
    package func step() -> Bool {
        var hasRun = scanner.step()
        while loaders.step() || logReader.step() { hasRun = true }
        return hasRun
    }

    func runCompletions() {
        loaders.runCompletions()
        scanner.runCompletions()
        logReader.runCompletions()
    }

    func stop() {
        loaders.stop()
        openBatch = nil
        scanner.stop()
        logReader.stop()
    }
}
