import CoreTypes
import Testing
import ZnodeTree

@testable import ReplicaEngine

private let mebibyte = 1 << 20

@Suite("The capacity plan")
struct CapacityPlanTests {
    private func plan(
        pressure: Double = 8, memory: Int = 64 << 30, free: Int = 1 << 40, history: Int = 0, budget: Int = 1 << 40,
        doClientsNeedMemory: Bool = false
    ) -> CapacityPlan {
        var options = EngineOptions()
        options.memoryByteCount = memory
        options.recoveryWindowByteCount = budget
        let space = DiskSpace(freeByteCount: free, historyByteCount: history, segmentByteCount: 32 * mebibyte)
        return CapacityPlan(
            CapacitySurvey(space: space, pressure: pressure, doClientsNeedMemory: doClientsNeedMemory), options)
    }

    /// The limit of the deltas, the log of a snapshot, and the space of the runs.
    private func mebibytes(_ plan: CapacityPlan) -> [Int] {
        [plan.deltaByteCountMax, plan.snapshot.logByteCount, plan.runByteCountMax].map { $0 / mebibyte }
    }

    @Test("only a disk that is the bottleneck enlarges the deltas, the log and the runs")
    func growth() {
        #expect(mebibytes(plan(pressure: 1)) == [64, 256, 256])
        #expect(mebibytes(plan()) == [512, 2_048, 2_048])
        #expect(plan().checkpoint == (192 * mebibyte, 800_000_000, 1_024 * mebibyte))
    }

    @Test("growth takes only its share of the memory, and yields it to clients")
    func memory() {
        #expect(mebibytes(plan(memory: 3 << 30)) == [256, 1_024, 1_024])
        #expect(mebibytes(plan(memory: 0)) == [64, 256, 256])
        #expect(mebibytes(plan(doClientsNeedMemory: true)) == [64, 256, 256])
    }

    @Test("growth takes neither the reserve, nor the history, nor the window")
    func space() {
        #expect(mebibytes(plan(free: (2_048 + 96) * mebibyte, history: 1 << 40)) == [256, 512, 512])
        #expect(mebibytes(plan(free: 0, history: 1 << 40)) == [64, 256, 256])
        #expect(plan(budget: 2 << 30).snapshot.logByteCount == 1 << 30)
    }

    @Test("growth respects a stated size, a log on its own volume, and a disabled reserve")
    func restrictions() {
        var options = EngineOptions()
        options.memoryByteCount = 64 << 30
        options.recoveryWindowByteCount = 1 << 40
        var space = DiskSpace(freeByteCount: 96 * mebibyte, logFreeByteCount: 1 << 40, segmentByteCount: 32 * mebibyte)
        space.releasableByteCount = 2 << 30
        #expect(mebibytes(CapacityPlan(CapacitySurvey(space: space, pressure: 8), options)) == [64, 2_048, 256])
        space.freeByteCount = 1 << 40
        options.grownByteCountMax = options.logByteCountPerSnapshot
        #expect(mebibytes(CapacityPlan(CapacitySurvey(space: space, pressure: 8), options)) == [512, 256, 256])
        (options.grownByteCountMax, options.reservesDiskSpace) = (.max, false)
        #expect(mebibytes(CapacityPlan(CapacitySurvey(space: space, pressure: 8), options)) == [64, 256, 256])
    }

    @Test("after a replay of grown deltas, writers have room for half as much during the first checkpoint")
    func resumed() {
        var options = EngineOptions()
        options.memoryByteCount = 64 << 30
        let scheduler = MaintenanceScheduler(options)
        scheduler.resume(after: ReplayReport(), deltaByteCount: 300 * mebibyte, isCut: true, writtenByteCount: 0)
        scheduler.checkpointBegan(now: Tick(rawValue: 1), isNew: false)
        #expect(scheduler.deltaRoomByteCount == 146 * mebibyte)
    }

    @Test("the deltas' own space counts as spare, so that they do not shrink their limit by growing")
    func ownSpace() {
        var options = EngineOptions()
        options.memoryByteCount = 64 << 30
        let space = DiskSpace(
            freeByteCount: (2_048 + 96) * mebibyte, segmentByteCount: 32 * mebibyte, deltaByteCount: 128 * mebibyte)
        #expect(CapacityPlan(CapacitySurvey(space: space, pressure: 8), options).deltaByteCountMax == 256 * mebibyte)
        options.logByteCountPerSnapshot = 1 << 30
        #expect(CapacityPlan(CapacitySurvey(), options).runByteCountMax == 256 * mebibyte)
    }

    @Test("the history's budget holds two stores and two snapshots, within a quarter of the volume")
    func historyBudget() {
        var options = EngineOptions()
        options.recoveryWindowByteCountMin = 0
        func budget(volume: Int?) -> Int {
            let survey = CapacitySurvey(
                logVolumeByteCount: volume.map { $0 * mebibyte }, store: StoreShape(used: 1 << 30),
                largestSnapshotByteCount: 512 * mebibyte)
            return CapacityPlan(survey, options).historyByteCountMax / mebibyte
        }
        #expect([nil, 4_096, 64].map(budget) == [3_072, 1_024, 16])
        options.keepsStateBeforeDeletions = true
        #expect(budget(volume: 64) == 64)
    }

    @Test("a window of at least two segments makes snapshots up to four times as frequent")
    func windowStep() {
        #expect(
            [64, 63].map { plan(pressure: 1, budget: $0 * mebibyte).snapshot.logByteCount / mebibyte } == [32, 256])
        var options = EngineOptions()
        options.recoveryWindowByteCount = 1 << 30
        let sizes = [2_048, 2_052].map { size in
            let survey = CapacitySurvey(store: StoreShape(used: size * mebibyte), formerStoreByteCount: .max)
            return CapacityPlan(survey, options).snapshot.logByteCount / mebibyte
        }
        #expect(sizes == [512, 2_052])
    }

    @Test("writers get their capacity evenly while a compaction holds a checkpoint")
    func compactionPace() {
        let scheduler = MaintenanceScheduler(EngineOptions())
        let now = Tick(rawValue: 1)
        scheduler.began(.compaction, now: now)
        scheduler.checkpointWritten(StoreWork(byteCount: 96 * mebibyte), slot: .none, deltaByteCount: 0, now: now)
        scheduler.apply(delta: 24 * mebibyte)
        scheduler.checkpointBegan(now: now, isNew: true)
        var rooms = [scheduler.deltaRoomByteCount]
        while scheduler.isStepOverdue(now: now) {
            scheduler.stepPrecedesCheckpoint(byteCount: 8 * mebibyte)
            scheduler.noteCheckpointProgress(fraction: 1)
            scheduler.stepDone(.compact, StoreWork(byteCount: 8 * mebibyte), now: now)
            rooms.append(scheduler.deltaRoomByteCount)
        }
        let released = zip(rooms.dropFirst(), rooms).map(-)
        #expect(released.count == 20 && released[19] > released[0] * 3 / 4)
    }

    @Test("runs that the plan has allowed start no compaction until the pressure ends")
    func grownRuns() {
        var options = EngineOptions()
        options.memoryByteCount = 64 << 30
        let scheduler = MaintenanceScheduler(options)
        let store = StoreShape(used: 3 << 30, packed: 1 << 30)
        scheduler.note(store)
        for pressure in [8.0, 1] {
            let space = DiskSpace(freeByteCount: 1_900 * mebibyte, segmentByteCount: 32 * mebibyte)
            scheduler.adopt(CapacityPlan(CapacitySurvey(space: space, store: store, pressure: pressure), options))
            #expect(scheduler.isDue(.compaction, now: Tick(rawValue: 1)) == (pressure == 1))
        }
    }

    @Test("the pressure rises while checkpoints mostly wait for the disk, and ends with the load")
    func pressure() {
        var pressure = DiskPressure(now: Tick(rawValue: 0))
        var (milliseconds, waited) = (UInt64(0), UInt64(0))
        func pass(_ elapsed: UInt64, percent: UInt64, endsCheckpoint: Bool = true) -> Double {
            milliseconds += elapsed
            waited += elapsed * percent * 10_000
            pressure.note(diskNanoseconds: waited, endsCheckpoint: endsCheckpoint, now: Tick(rawValue: milliseconds))
            return pressure.factor
        }
        #expect([50, 51, 13, 90, 90, 10].map { pass(1_000, percent: $0) } == [1, 4, 4, 8, 8, 6.4])
        #expect(pass(999, percent: 0) == 6.4 && pass(59_000, percent: 0, endsCheckpoint: false) == 6.4)
        #expect(pass(1, percent: 0, endsCheckpoint: false) == 1)
    }

    @Test("deltas return their memory within two checkpoints, and no writer stops for that")
    func shrinking() {
        let scheduler = MaintenanceScheduler(EngineOptions())
        scheduler.adopt(plan())
        scheduler.apply(delta: 150 * mebibyte)
        #expect(!scheduler.isCheckpointDue(now: Tick(rawValue: 1)))
        scheduler.adopt(plan(doClientsNeedMemory: true))
        #expect(scheduler.isCheckpointDue(now: Tick(rawValue: 1)) && !scheduler.isOutOfMemory)
        var throttle = WriteThrottle(deltaByteCountMax: 512)
        throttle.freeze(byteCount: 150, plannedByteCountMax: 64)
        #expect(throttle.deltaByteCountMax == 182)
        for frozen in [150, 32] {
            scheduler.apply(delta: frozen * mebibyte)
            scheduler.checkpointBegan(now: Tick(rawValue: 1), isNew: true)
            #expect(!scheduler.mustWait && !scheduler.isOutOfMemory)
            scheduler.checkpointWriteBegan()
            scheduler.noteCheckpointProgress(fraction: 1)
            scheduler.apply(delta: (frozen + 32) * mebibyte)
            #expect(scheduler.mustWait)
            scheduler.finishCheckpoint()
        }
        scheduler.apply(delta: 96 * mebibyte)
        #expect(scheduler.isOutOfMemory)
    }

    @Test("from every state that writes reach, deletes lead back to health", arguments: 1...60)
    func deletesLeadOut(seed: UInt64) throws {
        var model = CapacityModel(seed: seed)
        try model.fill()
        try model.delete()
        #expect(model.scheduler.plan.space.room(for: .growth) > 0)
    }
}
