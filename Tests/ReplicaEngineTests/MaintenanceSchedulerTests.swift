import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestSupport
import Testing
import ZnodeTree

@testable import ReplicaEngine

private func tick(_ milliseconds: UInt64) -> Tick { Tick(rawValue: milliseconds) }

extension MaintenanceScheduler {
    fileprivate convenience init(replica: UInt8 = 1, used: Int = 0, packed: Int? = nil, budget: Int? = nil) {
        var options = EngineOptions()
        options.replica = ReplicaID(rawValue: replica)
        options.recoveryWindowByteCount = budget
        self.init(options)
        reset(
            StoreShape(used: used, packed: packed), checkpointSlot: Slot(rawValue: 9), snapshotSlot: .none, now: tick(0)
        )
        adopt(CapacityPlan(CapacitySurvey(store: shape, formerStoreByteCount: used), options))
    }

    fileprivate func adopt(_ space: DiskSpace) { adopt(CapacityPlan(CapacitySurvey(space: space), EngineOptions())) }

    fileprivate func changeBacklog(_ change: (inout MergeBacklog) -> Void) {
        var shape = shape
        change(&shape.backlog)
        note(shape)
    }

    func apply(_ commands: Int = 1, delta: Int = 1, loadedRowCount: Int = 0, nanoseconds: UInt64? = 1) {
        noteApplied(
            commands: commands, bytes: 170, loadedRowCount: loadedRowCount, deltaByteCount: delta,
            nanoseconds: nanoseconds)
    }

    func finishCheckpoint(_ work: StoreWork = StoreWork(byteCount: 0), at milliseconds: UInt64 = 1) {
        checkpointWritten(work, slot: checkpointSlot.next, deltaByteCount: 1, now: tick(milliseconds))
    }
}

extension StoreShape {
    init(used: Int, packed: Int? = nil) {
        self.init()
        usedByteCount = used
        packedByteCount = packed ?? used
    }
}

@Suite("The schedule of background jobs")
struct MaintenanceSchedulerTests {
    private let options = EngineOptions()
    private let failure = MaintenanceFailure("failed")

    @Test("the estimated replay time triggers a checkpoint, but only memory makes writers wait for it")
    func replayTime() {
        let scheduler = MaintenanceScheduler()
        scheduler.apply(nanoseconds: 90_000_000)
        #expect(!scheduler.isCheckpointDue(now: tick(1)))
        scheduler.apply(nanoseconds: 20_000_000)
        #expect(scheduler.isCheckpointDue(now: tick(1)) && !scheduler.mustWait)
        scheduler.checkpointBegan(now: tick(1), isNew: true)
        scheduler.apply(nanoseconds: 10_000_000_000)
        #expect(!scheduler.mustWait)
        scheduler.apply(delta: options.deltaByteCountMax)
        #expect(scheduler.mustWait && !scheduler.isOutOfMemory)
        scheduler.finishCheckpoint()
        #expect(!scheduler.mustWait && scheduler.isCheckpointDue(now: tick(2)))
    }

    @Test(
        "heavy writers wait only if they outpace a checkpoint, and before the others", arguments: [100_000, 24 << 20])
    func heavyWriters(frozen: Int) {
        let scheduler = MaintenanceScheduler()
        scheduler.apply(delta: frozen)
        scheduler.checkpointBegan(now: tick(1), isNew: true)
        scheduler.apply(delta: frozen + 1_000_000)
        #expect(scheduler.deltaRoomByteCount > 0)
        scheduler.apply(delta: frozen + 5_000_000)
        #expect(scheduler.deltaRoomByteCount < 0 && !scheduler.mustWait)
        scheduler.finishCheckpoint()
        #expect(scheduler.deltaRoomByteCount > options.deltaByteCountMax)
    }

    @Test("scattered writes to a huge store count with the page faults that their replay would cause")
    func pageFaults() {
        for (gibibytes, rowCount, isDue) in [(12, 20_000, true), (12, 20, false), (1, 20_000, false)] {
            let scheduler = MaintenanceScheduler(used: gibibytes << 30)
            scheduler.apply(20_000, loadedRowCount: rowCount, nanoseconds: 20_000_000)
            #expect(scheduler.isCheckpointDue(now: tick(1)) == isDue)
        }
    }

    @Test("unbatched writes count with their padded size, so that the log does not grow to gigabytes")
    func blocksOnDisk() {
        let scheduler = MaintenanceScheduler()
        var (count, checkpointed) = (0, 0)
        while !scheduler.isDue(.snapshot, now: tick(1)), count < 100_000 {
            count += 1
            scheduler.apply()
            scheduler.noteWrittenLog(byteCount: 4_096)
            guard scheduler.isCheckpointDue(now: tick(1)) else { continue }
            scheduler.checkpointBegan(now: tick(1), isNew: true)
            scheduler.finishCheckpoint()
            checkpointed = count
        }
        #expect(count * 4_096 == options.logByteCountPerSnapshot && checkpointed == count)
    }

    @Test("untimed commands count with the average time of measured ones, or as zero before any measurement")
    func untimed() {
        let scheduler = MaintenanceScheduler()
        scheduler.apply(1_000, nanoseconds: nil)
        scheduler.apply(10, nanoseconds: 20_000)
        scheduler.apply(1_000, nanoseconds: nil)
        #expect(scheduler.load.activeReplayNanoseconds == 2_020_000)
    }

    @Test(
        "a failed or cancelled checkpoint is retried, bounds the deltas, and is followed by another",
        arguments: [false, true])
    func failedCheckpoint(isCancelled: Bool) {
        let scheduler = MaintenanceScheduler()
        scheduler.checkpointBegan(now: tick(1), isNew: true)
        scheduler.ended(.checkpoint, failure: isCancelled ? .cancelled : failure, now: tick(1))
        #expect(!scheduler.isCheckpointDue(now: tick(2_000)) && scheduler.isCheckpointDue(now: tick(2_001)))
        #expect(!scheduler.isStuck)
        scheduler.apply(delta: options.deltaByteCountMax)
        #expect(scheduler.isStuck != isCancelled && scheduler.mustWait == isCancelled)
        scheduler.checkpointBegan(now: tick(2_001), isNew: false)
        scheduler.finishCheckpoint()
        #expect(!scheduler.isStuck && scheduler.isCheckpointDue(now: tick(2_002)))
    }

    @Test("writers advance with the steps before a checkpoint, and with the checkpoint")
    func throttle() {
        let scheduler = MaintenanceScheduler()
        let frozen = options.deltaByteCountCheckpoint
        scheduler.apply(delta: frozen)
        scheduler.checkpointBegan(now: tick(1), isNew: true)
        var percent = 0
        func write(at fraction: Double) -> Int {
            scheduler.noteCheckpointProgress(fraction: fraction)
            while !scheduler.mustWait {
                percent += 1
                let byteCount = frozen + options.deltaByteCountMax / 2 * percent / 100
                scheduler.apply(delta: byteCount)
            }
            return percent
        }
        scheduler.changeBacklog { $0.overdueByteCount = 2 * frozen }
        scheduler.stepPrecedesCheckpoint(byteCount: frozen)
        #expect([0, 0.5, 1].map(write) == [25, 35, 44])
        scheduler.checkpointWriteBegan()
        #expect([0, 0.5, 1].map(write) == [44, 72, 100])
    }

    @Test(
        "replicas with the same writes start their jobs at different times", arguments: [Job.checkpoint, .snapshot],
        [false, true])
    func staggered(job: Job, bySize: Bool) {
        let percents = (1...6).map { (replica: UInt8) in
            let scheduler = MaintenanceScheduler(replica: replica, used: 100 << 25)
            return (1...100).first { (percent: Int) in
                var now = tick(1)
                switch (job, bySize) {
                case (.snapshot, true): scheduler.noteWrittenLog(byteCount: 1 << 25)
                case (.snapshot, false): now = tick(options.snapshotIntervalMilliseconds / 100 * UInt64(percent))
                case (_, true): scheduler.apply(delta: (options.deltaByteCountCheckpoint / 100 + 1) * percent)
                case (_, false): scheduler.apply(nanoseconds: options.replayMillisecondsCheckpoint * 10_000)
                }
                return scheduler.isDue(job, now: now)
            }
        }
        #expect(percents == [100, 94, 88, 82, 76, 100])
    }

    @Test("a store that grows faster than its log gets a snapshot")
    func boundsLog() {
        let scheduler = MaintenanceScheduler(used: 2 << 30)
        scheduler.adopt(
            CapacityPlan(CapacitySurvey(store: StoreShape(used: 5 << 30), formerStoreByteCount: 2 << 30), options))
        scheduler.noteWrittenLog(byteCount: 3 << 29)
        #expect(!scheduler.isDue(.snapshot, now: tick(1)))
        scheduler.noteWrittenLog(byteCount: 1 << 29)
        #expect(scheduler.isDue(.snapshot, now: tick(2)))
    }

    @Test("each job keeps its own error until its retry succeeds", arguments: Job.allCases.dropFirst())
    func ownError(job: Job) {
        let (scheduler, retry) = (MaintenanceScheduler(), job.retryMilliseconds)
        scheduler.ended(job, failure: failure, now: tick(0))
        scheduler.finishCheckpoint()
        #expect(Job.allCases.filter { scheduler[$0].lastFailure != nil } == [job])
        #expect(!scheduler.isDue(job, now: tick(retry - 1)) && scheduler.isDue(job, now: tick(retry)))
        scheduler.ended(job, now: tick(retry))
        #expect(scheduler[job].lastFailure == nil && !scheduler.isDue(job, now: tick(retry)))
    }

    @Test("a write that fails for no known reason causes one scrub", arguments: [Job.checkpoint, .merge])
    func unexplainedFailure(job: Job) {
        let scheduler = MaintenanceScheduler()
        let causesScrub = [MaintenanceFailure("full", isOutOfSpace: true), .cancelled, failure, failure].map {
            scheduler.scheduleScrub(at: tick(1_000))
            scheduler.ended(job, failure: $0, now: tick(1))
            return scheduler.isDue(.scrub, now: tick(1))
        }
        #expect(causesScrub == [false, false, true, false])
    }

    @Test("time alone starts no merge, and one that is only paid for waits for a snapshot")
    func unowedMerge() {
        let scheduler = MaintenanceScheduler()
        let merges = { scheduler.nextStep(now: tick(86_400_000))?.step == .merge }
        scheduler.changeBacklog { $0.runCount = 1 }
        #expect(!merges())
        scheduler.changeBacklog { $0.isPaid = true }
        #expect(merges())
        scheduler.began(.snapshot, now: tick(1))
        #expect(!merges())
        scheduler.changeBacklog { $0.isOwed = true }
        #expect(merges())
    }

    @Test("a large store takes its snapshots early if that keeps the window", arguments: [(4, 2), (1, 6)])
    func snapshotsFitBudget(budgetGibibytes: Int, logGibibytes: Int) {
        let scheduler = MaintenanceScheduler(used: 6 << 30, budget: budgetGibibytes << 30)
        let due = (1...9).first { (_: Int) in
            scheduler.noteWrittenLog(byteCount: 1 << 30)
            return scheduler.isDue(.snapshot, now: tick(1))
        }
        #expect(due == logGibibytes)
    }

    @Test("a merge and a compaction get their shares although checkpoints leave no gap", arguments: 1...20)
    func shares(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let (scheduler, now, size) = (MaintenanceScheduler(used: 1 << 30), tick(1), 1 << 30)
        scheduler.request(.compaction, after: .none)
        var (written, copied) = (0, 0)
        while copied < size, written < size {
            while scheduler.isStepOverdue(now: now), let step = scheduler.nextStep(now: now)?.step {
                if step == .compact {
                    if copied == 0 { scheduler.began(.compaction, now: now) }
                    copied += 1 << 20
                } else {
                    scheduler.changeBacklog { $0.overdueByteCount -= 1 << 20 }
                }
                scheduler.stepDone(step, StoreWork(byteCount: 1 << 20), now: now)
            }
            let byteCount = Int.random(in: 1...Int(seed) + 4, using: &random) << 20
            scheduler.changeBacklog { $0.isOwed = true }
            scheduler.changeBacklog { $0.overdueByteCount += byteCount }
            scheduler.finishCheckpoint(StoreWork(byteCount: byteCount))
            written += byteCount
            #expect(scheduler.shape.backlog.overdueByteCount == byteCount)
        }
        #expect(written < size / 5 * 3)
    }

    @Test(
        "a long read slows down the writer while it lags, and a scrub first hurries", arguments: [Job.snapshot, .scrub])
    func longRead(job: Job) {
        let scheduler = MaintenanceScheduler()
        let rest = { scheduler.restFactor(isOwed: true) }
        scheduler.began(job, now: tick(1))
        scheduler.note(job, doneByteCount: 0, pinsStore: true)
        scheduler.finishCheckpoint(StoreWork(byteCount: 9 << 20))
        #expect(rest() == 0 && scheduler.isScrubHurried == (job == .scrub))
        scheduler.stepDone(.merge, StoreWork(byteCount: 9 << 20), now: tick(1))
        #expect(rest() == 4)
        scheduler.note(job, doneByteCount: 100 << 20, pinsStore: true)
        #expect(rest() == 0 && !scheduler.isScrubHurried)
        scheduler.note(job, doneByteCount: 0, pinsStore: false)
        #expect(rest() == 0)
    }

    @Test("on a tight disk, the jobs that free space start early and one at a time, and the log leaves them room")
    func tightDisk() {
        let scheduler = MaintenanceScheduler(used: 1_400 << 20, packed: 1_000 << 20)
        var space = DiskSpace(
            freeByteCount: 3_000 << 20, segmentByteCount: 32 << 20, copyByteCount: 1_125 << 20,
            releasableByteCount: 64 << 20, newestSnapshotByteCount: 1_000 << 20)
        let due = { [Job.compaction, .snapshot].filter { scheduler.isDue($0, now: tick(9_000)) } }
        scheduler.adopt(space)
        scheduler.requestSnapshotForSpace(applied: scheduler.checkpointSlot, now: tick(1))
        #expect(due() == [] && space.logBudget(beside: .snapshot).mayGrow)
        space.freeByteCount = 1_150 << 20
        scheduler.adopt(space)
        scheduler.requestSnapshotForSpace(applied: scheduler.checkpointSlot, now: tick(1))
        #expect(due() == [.compaction, .snapshot] && space.isLow)
        scheduler.began(.snapshot, now: tick(1))
        #expect(
            due() == []
                && space.logBudget(beside: .snapshot)
                    == LogBudget(optionalSegmentCount: 0, mayGrow: false, keepsUnarchived: false)
        )
        // A compaction needs room only for its steps.
        #expect(space.logBudget(beside: .compaction).mayGrow)
    }

    @Test("overwrites do not take the space of the segments that the log has postponed")
    func overdueSegments() {
        var space = DiskSpace(
            freeByteCount: 132 << 20, segmentByteCount: 16 << 20, copyByteCount: 110 << 20,
            newestSnapshotByteCount: 98 << 20)
        #expect(space.room(for: .overwrite) > 0)
        space.overdueLogByteCount = 32 << 20
        #expect(space.room(for: .overwrite) < 0 && space.room(for: .small) < 0)
    }

    @Test("no class of writes takes the space of the next snapshot", arguments: WriteClass.allCases)
    func snapshotRoom(writeClass: WriteClass) {
        for megabytes in 0...300 {
            let space = DiskSpace(freeByteCount: megabytes << 20, segmentByteCount: 8 << 20, copyByteCount: 110 << 20)
            let room = space.room(for: writeClass)
            #expect(room < 0 || space.freeByteCount - room >= space.copyByteCount)
        }
    }

    @Test("a small gain starts a compaction once an overwrite is refused, even if a smaller one would fit")
    func refusedOverwrite() {
        let scheduler = MaintenanceScheduler(used: 108 << 20, packed: 100 << 20)
        var space = DiskSpace(freeByteCount: 132 << 20, segmentByteCount: 16 << 20, copyByteCount: 112 << 20)
        scheduler.adopt(space)
        #expect(space.room(for: .overwrite) == 0 && !scheduler.isDue(.compaction, now: tick(9_000)))
        space.hasRefusedOverwrite = true
        scheduler.adopt(space)
        #expect(scheduler.isDue(.compaction, now: tick(9_000)))
    }

    @Test("a full tree leaves room for overwrites, although its next snapshot releases none of the active segment")
    func activeSegment() {
        var space = DiskSpace(
            freeByteCount: 200 << 20, segmentByteCount: 16 << 20, copyByteCount: 84 << 20, deltaByteCount: 24 << 20)
        space.freeByteCount -= space.headroom
        // The last creates and the delta reach the store. Those creates and the active segment enlarge the snapshot.
        let last = space.room(for: .growth) / 3
        let growth = exchange(&space.deltaByteCount, with: 0) + last
        space.copyByteCount += growth + growth / 8
        space.freeByteCount -= growth + last + space.segmentByteCount
        #expect(space.room(for: .overwrite) >= 3 << 20)
    }

    @Test("the tree does not take the space of the segments that the log is about to prepare")
    func unpreparedSegments() {
        var space = DiskSpace(freeByteCount: 166 << 20, segmentByteCount: 16 << 20, copyByteCount: 110 << 20)
        #expect(space.room(for: .growth) > 0)
        space.unpreparedLogByteCount = 32 << 20
        #expect(space.room(for: .growth) < 0 && space.room(for: .overwrite) > 0)
    }

    @Test("a file that a job has just removed does not count twice", arguments: [(0, 94), (94, 0)])
    func removedFile(temporary: Int, history: Int) {
        var space = DiskSpace(freeByteCount: 120, historyByteCount: history)
        space.add(temporaryByteCount: temporary, availableByteCountMax: 125)
        #expect(space.freeByteCount + space.historyByteCount == 125)
    }

    @Test("the scrub's record has the golden bytes, and an invalid one is ignored")
    func scrubRecord() throws {
        let (scratch, now) = (try ScratchDirectory("scrub-record"), WallClockTime(rawValue: 1_767_225_600_000))
        let record = DeadlineRecord("next-scrub", in: scratch.path, RealFileSystem())
        try scratch.write(Array("a longer line of other text\n".utf8), to: "next-scrub")
        #expect(record.delay(at: now) == nil)
        record.write(delay: 86_400_000, at: now)
        #expect(try scratch.read("next-scrub") == Array("1767312000000\n".utf8))
        #expect(record.delay(at: now) == 86_400_000 && record.delay(at: WallClockTime(rawValue: .max)) == 0)
    }
}
