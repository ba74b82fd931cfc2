internal import CoreTypes
internal import DurableLog
internal import PosixIO
internal import SystemPackage
internal import ZnodeTree

/// Takes the `CapacitySurvey`, and hands its plan to the scheduler, the store, the log and the history.
final class CapacityKeeper {
    private let options: EngineOptions
    private let time: DriverClock
    private let directory: DataDirectory
    private let log: DurableLog
    private let store: any EngineStore
    private let gateways: Gateways
    private let slots: Slots
    private let records: RecordLog
    private let scheduler: MaintenanceScheduler
    private let receiver: SnapshotReceiver
    private let history: HistoryKeeper

    private var pressure: DiskPressure
    private var dataDemand = SpaceDemand()
    private var logDemand = SpaceDemand()
    private var dueTick = Tick(rawValue: 0)
    /// The totals at the last measurement.
    private var logByteCount: UInt64 = 0
    private var jobFailureCount = 0
    private var availableByteCount = Int.max
    /// The total size of the applied proposals that the plan includes.
    private(set) var appliedByteCount = 0
    private var segmentByteCount = 0
    private var hasReleasedLog = false
    /// Whether history has yielded space since the last snapshot began, too late for that one to use it.
    private var hasYieldedToSnapshot = false
    /// Whether a write was refused for lack of space since the last measurement.
    private var hasRefused = false
    private var hasRefusedOverwrite = false

    init(
        state: EngineState, records: RecordLog, scheduler: MaintenanceScheduler, receiver: SnapshotReceiver,
        history: HistoryKeeper
    ) {
        time = state.time
        slots = state.slots
        self.records = records
        self.scheduler = scheduler
        self.receiver = receiver
        self.history = history
        options = state.parts.options
        directory = state.parts.directory
        log = state.parts.log
        store = state.parts.store
        gateways = state.gateways
        pressure = DiskPressure(now: time.now, diskNanoseconds: scheduler.shape.diskNanoseconds)
        scheduler.adopt(CapacityPlan(survey(DiskSpace(segmentByteCount: log.segmentByteCount)), options))
    }

    var fullerDirectory: FilePath {
        scheduler.plan.space.headroom < scheduler.plan.space.dataHeadroom ? directory.logPath : directory.path
    }

    func noteRefusal() { hasRefused = true }

    func noteRefusedOverwrite() { hasRefusedOverwrite = true }

    /// - Returns: whether the plan is outdated.
    func checkpointWritten() -> Bool {
        let former = pressure.factor
        pressure.note(diskNanoseconds: scheduler.shape.diskNanoseconds, endsCheckpoint: true, now: time.now)
        return pressure.factor != former
    }

    func isDue(logByteCount written: UInt64) -> Bool {
        time.now >= dueTick || written - logByteCount > segmentByteCount / 32
    }

    /// - Parameters:
    ///   - temporaryByteCount: the size of the snapshot that is being written.
    ///   - isFreeingTables: whether the store is removing the tables that it has replaced.
    func update(temporaryByteCount: Int, isFreeingTables: Bool) {
        dueTick = time.now.adding(milliseconds: 250)
        appliedByteCount = slots.pending.appliedByteCount
        segmentByteCount = log.segmentByteCount
        var space = measure()
        space.hasRefusedOverwrite = exchange(&hasRefusedOverwrite, with: false)
        let isRemoving = history.isRemoving || scheduler[.snapshot].isRunning || isFreeingTables
        let retiredByteCount = scheduler.isStorePinned ? 0 : scheduler.shape.retiredByteCount
        space.add(
            temporaryByteCount: temporaryByteCount + retiredByteCount,
            availableByteCountMax: isRemoving ? availableByteCount : .max)
        availableByteCount = space.freeByteCount + space.historyByteCount
        pressure.note(diskNanoseconds: scheduler.shape.diskNanoseconds, endsCheckpoint: false, now: time.now)
        let plan = CapacityPlan(survey(space), options)
        scheduler.adopt(plan)
        store.allowRuns(byteCount: plan.runByteCountMax)
        let hasNewBudget = log.limit(to: plan.space.logBudget(beside: scheduler.jobNeedingSpace))
        if hasNewBudget || !hasReleasedLog, !receiver.isInstalling {
            hasReleasedLog = true
            records.release(checkpoint: scheduler.checkpointSlot, snapshot: scheduler.snapshotSlot)
        }
        if history.trim(shortage(space)) {
            dataDemand.paid(now: time.now)
            logDemand.paid(now: time.now)
            hasYieldedToSnapshot =
                scheduler[.snapshot].isRunning || scheduler[.snapshot].lastFailure?.isOutOfSpace == true
        }
        if dataDemand.hasRefused, !scheduler[.snapshot].isRunning, exchange(&hasYieldedToSnapshot, with: false) {
            scheduler.retry(.snapshot, by: time.now.adding(milliseconds: SpaceDemand.settlingMilliseconds))
        }
        let isIdleShortage =
            max(space.dataDeficit, space.logDeficit) > 0 && !dataDemand.hasWriters && !logDemand.hasWriters
        if !isIdleShortage { scheduler.requestSnapshotForSpace(applied: slots.applied, now: time.now) }
    }

    private func survey(_ space: DiskSpace) -> CapacitySurvey {
        CapacitySurvey(
            space: space, logVolumeByteCount: directory.fileSystem.volumeByteCount(directory.logPath),
            store: scheduler.shape, formerStoreByteCount: scheduler.formerStoreByteCount,
            largestSnapshotByteCount: history.snapshots.map(\.byteCount).max() ?? 0, pressure: pressure.factor,
            doClientsNeedMemory: gateways.all.contains { $0.needsMemory })
    }

    private func measure() -> DiskSpace {
        func freeByteCount(_ path: FilePath) -> Int {
            min(Int(clamping: (try? directory.fileSystem.freeByteCount(path)) ?? .max), DiskSpace.unlimited)
        }
        let shape = scheduler.shape
        let extent = log.extent
        let free = freeByteCount(directory.path)
        var space = DiskSpace(
            freeByteCount: free,
            volumeByteCount: directory.fileSystem.volumeByteCount(directory.path) ?? 0,
            segmentByteCount: segmentByteCount, copyByteCount: options.reservesDiskSpace ? shape.copyByteCountMax : 0,
            deltaByteCount: scheduler.load.deltaByteCount,
            releasableByteCount: extent.byteCount(after: scheduler.snapshotSlot, through: slots.applied),
            newestSnapshotByteCount: history.snapshots.first?.byteCount)
        if scheduler[.compaction].isRunning || scheduler[.compaction].lastFailure?.isOutOfSpace == true {
            space.compaction = (shape.usedByteCount - shape.packedByteCount, shape.unmergedByteCount)
        }
        if options.logDirectory != nil {
            // Volumes with the same free space are one, or share a pool. It can change between the measurements.
            let logFree = freeByteCount(directory.logPath)
            let distance = max(abs(freeByteCount(directory.path) - free), 65_536)
            if abs(logFree - free) > distance { space.logFreeByteCount = logFree }
        }
        if space.logFreeByteCount == nil {
            space.unpreparedLogByteCount = extent.unpreparedByteCount
            space.overdueLogByteCount = extent.overdueByteCount
        }
        let sizes = history.byteCounts
        space.logHistoryByteCount = sizes.log + extent.spareByteCount
        space.historyByteCount = sizes.snapshots + (space.logFreeByteCount == nil ? space.logHistoryByteCount : 0)
        return space
    }

    /// The space that history must yield now.
    private func shortage(_ space: DiskSpace) -> RetentionPolicy.Shortage {
        let written = log.writtenByteCount
        var ofLog = SpaceDemand.Activity(
            writtenByteCount: Int(written - exchange(&logByteCount, with: written)),
            hasRefused: exchange(&hasRefused, with: false))
        var ofData = ofLog
        if ofLog.hasRefused && log.hasShortage
            || !log.hasRoom(forByteCount: log.sessionsRoomByteCount + segmentByteCount / 4)
        {
            ofLog.awaitedByteCount = space.byteCountForSegment(beside: scheduler.jobNeedingSpace)
        }
        // The engine also probes the log while no client writes.
        let wantedByteCount = log.takeWantedByteCount()
        if ofLog.hasRefused { ofLog.awaitedByteCount = max(ofLog.awaitedByteCount, wantedByteCount) }
        let failureCount = scheduler.spaceFailureCount
        ofData.hasJobFailed = exchange(&jobFailureCount, with: failureCount) != failureCount
        let failing = Job.allCases.filter { scheduler[$0].lastFailure?.isOutOfSpace == true }
        let obsoleteByteCount = scheduler.shape.usedByteCount - scheduler.shape.packedByteCount
        ofData.isJobFailing = !failing.isEmpty
        ofData.reliefByteCount =
            failing.map { space.reliefByteCount(for: $0, obsoleteByteCount: obsoleteByteCount) }.max() ?? 0
        if scheduler.isStuck, ofData.isJobFailing { ofData.awaitedByteCount = space.reserveByteCount }
        if let byteCount = receiver.takeLackingByteCount() { ofData.awaitedByteCount = byteCount }
        if space.logFreeByteCount == nil {
            ofData.awaitedByteCount = max(ofData.awaitedByteCount, ofLog.awaitedByteCount)
        }
        return RetentionPolicy.Shortage(
            dataByteCount: dataDemand.note(
                ofData, free: space.freeByteCount, deficit: space.dataDeficit, now: time.now),
            logByteCount: space.logFreeByteCount.map {
                logDemand.note(ofLog, free: $0, deficit: space.logDeficit, now: time.now)
            })
    }
}
