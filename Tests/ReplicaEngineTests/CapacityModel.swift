import CoreTypes
import Testing
import ZnodeTree

@testable import ReplicaEngine

/// The sizes of a replica's files, which the real plan and scheduler govern. Values do not compress, and jobs take no time.
struct CapacityModel {
    let scheduler: MaintenanceScheduler
    private var options = EngineOptions()
    private var random: SplitMix64
    private let volume: Int
    private let segment: Int
    /// The number of steps after which the writes stop, whether or not the volume is full.
    private let stepCount: Int

    /// The size of the tree, and of the tree and its obsolete rows as of the last checkpoint.
    private var tree = 0
    private var store = (packed: 0, used: 0)
    private var delta = 0
    /// The log after the snapshot, and its part that the last checkpoint covers.
    private var log = (all: 0, checkpointed: 0)
    private var snapshot: Int?
    private var history = 0
    private var pressure = 1.0
    private var doClientsNeedMemory = false
    private var hasRefusedOverwrite = false
    private var milliseconds: UInt64 = 0

    /// The trees range from 1 MB to 100 GB.
    init(seed: UInt64) {
        random = SplitMix64(seed: seed)
        let size = [1, 10, 100, 1_000, 10_000, 100_000][Int(seed % 6)] * 1_000_000
        segment = min(max(size / 64, 65_536), 32 << 20)
        volume = size * Int.random(in: 3...12, using: &random) + 16 * segment
        stepCount = Int.random(in: 100...2_000, using: &random)
        options.memoryByteCount = 1 << Int.random(in: 28...38, using: &random)
        scheduler = MaintenanceScheduler(options)
        // The writes of one run could not fill a large volume. The store, a snapshot and the reserve take 3.125 trees.
        tree = max(size / 2, volume * 100 / 315 - (4 << 30))
        store = (tree, tree)
        snapshot = tree
    }

    private var now: Tick { Tick(rawValue: milliseconds) }

    /// The log has an active segment and two prepared ones.
    private var free: Int {
        volume - store.used - log.all / segment * segment - 3 * segment - (snapshot ?? 0) - history
    }

    /// Creates and overwrites as much as the plan admits, while the pressure and the clients' memory vary.
    mutating func fill() throws {
        for _ in 0..<stepCount {
            if Int.random(in: 0..<50, using: &random) == 0 {
                pressure = Double.random(in: 1...DiskPressure.factorMax, using: &random)
                doClientsNeedMemory = Int.random(in: 0..<4, using: &random) == 0
            }
            try maintain()
            let writeClass = try #require(WriteClass.allCases.randomElement(using: &random))
            let byteCount = min(scheduler.plan.space.room(for: writeClass) / 3, stepByteCount)
            hasRefusedOverwrite = writeClass != .growth && byteCount <= 0
            if byteCount > 0 { try write(byteCount, growth: writeClass == .growth ? byteCount : 0) }
        }
    }

    /// Deletes half of the tree. A delete takes a twentieth of its znode's size.
    mutating func delete() throws {
        let rest = tree / 2
        while tree > rest {
            try maintain()
            let byteCount = min(segment / 8, stepByteCount, (tree - rest) / 20 + 1)
            try write(byteCount, growth: -20 * byteCount)
        }
        for _ in 0..<10 { try maintain() }
    }

    private var stepByteCount: Int { min(scheduler.plan.checkpoint.deltaByteCount / 2, volume / 50) }

    private mutating func write(_ byteCount: Int, growth: Int) throws {
        try reserve((log.all + byteCount) / segment * segment - log.all / segment * segment, for: "the log")
        tree += growth
        delta += byteCount
        log.all += byteCount
        scheduler.noteWrittenLog(byteCount: byteCount)
        scheduler.noteApplied(commands: 1, bytes: byteCount, loadedRowCount: 0, deltaByteCount: delta, nanoseconds: 1)
    }

    private mutating func reserve(_ byteCount: Int, for purpose: String) throws {
        history = min(history, max(free + history - byteCount, 0))
        try #require(free >= byteCount, "\(purpose) lacks space: \(self)")
    }

    private mutating func survey() throws {
        let shape = StoreShape(used: store.used, packed: store.packed)
        let space = DiskSpace(
            freeByteCount: free, volumeByteCount: volume, historyByteCount: history, segmentByteCount: segment,
            copyByteCount: shape.copyByteCountMax, deltaByteCount: delta,
            releasableByteCount: log.all / segment * segment, newestSnapshotByteCount: snapshot,
            hasRefusedOverwrite: hasRefusedOverwrite)
        let survey = CapacitySurvey(
            space: space, logVolumeByteCount: volume, store: shape,
            formerStoreByteCount: scheduler.formerStoreByteCount, largestSnapshotByteCount: snapshot ?? 0,
            pressure: pressure, doClientsNeedMemory: doClientsNeedMemory)
        let plan = CapacityPlan(survey, options)
        try #require(plan.deltaByteCountMax / 2 * 3 <= max(options.memoryByteCount / 8, 96 << 20))
        scheduler.note(shape)
        scheduler.adopt(plan)
        history = min(history, plan.historyByteCountMax)
    }

    /// Lets a quarter of a second pass, and runs the jobs that are due.
    private mutating func maintain() throws {
        milliseconds += 250
        try survey()
        let applied = delta > 0 ? scheduler.checkpointSlot.next : scheduler.checkpointSlot
        scheduler.requestSnapshotForSpace(applied: applied, now: now)
        if scheduler.isCheckpointDue(now: now) { try checkpoint() }
        if scheduler.isDue(.compaction, now: now) { try compact() }
        if scheduler.isDue(.snapshot, now: now) { try writeSnapshot() }
    }

    private mutating func checkpoint() throws {
        scheduler.checkpointBegan(now: now, isNew: true)
        try reserve(delta, for: "a checkpoint")
        // Merges keep the runs within their space.
        let runByteCountMax = max(tree / 4 * 3, 64 << 20, min(3 * tree, scheduler.plan.runByteCountMax))
        store = (tree, min(store.used + delta, max(tree + runByteCountMax, store.used)))
        delta = 0
        log.checkpointed = log.all
        scheduler.checkpointWritten(
            StoreWork(byteCount: 0), slot: scheduler.checkpointSlot.next, deltaByteCount: 0, now: now)
        try survey()
    }

    private mutating func compact() throws {
        scheduler.began(.compaction, now: now)
        try reserve(min(store.packed, max(8 << 20, store.packed / 1_024)), for: "a compaction")
        let report = CompactionReport(formerByteCount: store.used, byteCount: store.packed)
        store.used = store.packed
        scheduler.stepDone(.compact, StoreWork(byteCount: 0, compaction: report), now: now)
        try survey()
    }

    private mutating func writeSnapshot() throws {
        scheduler.began(.snapshot, now: now)
        try reserve(store.packed, for: "a snapshot")
        let released = log.checkpointed / segment * segment
        history += (snapshot ?? 0) + released
        snapshot = store.packed
        log = (log.all - released, log.checkpointed - released)
        scheduler.snapshotWritten(slot: scheduler.checkpointSlot, now: now)
        try survey()
    }
}
