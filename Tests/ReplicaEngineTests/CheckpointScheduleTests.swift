import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Checkpoint and snapshot scheduling")
struct CheckpointScheduleTests {
    private let options = EngineOptions()
    private func tick(_ milliseconds: UInt64) -> Tick { Tick(rawValue: milliseconds) }
    private let second: UInt64 = 1_000_000_000

    @Test("the estimated replay time triggers a checkpoint, and writers wait when as much again accumulates")
    func replayTime() {
        var schedule = CheckpointSchedule()
        schedule.noteApplied(commands: 1, bytes: 1, deltaByteCount: 1, nanoseconds: 90_000_000)
        #expect(!schedule.isCheckpointDue(now: tick(1), options: options))
        schedule.noteApplied(commands: 1, bytes: 1, deltaByteCount: 1, nanoseconds: 20_000_000)
        #expect(schedule.isCheckpointDue(now: tick(1), options: options))
        #expect(!schedule.mustWait(options))
        schedule.checkpointBegan(now: tick(1), isNew: true)
        schedule.noteApplied(commands: 1, bytes: 1, deltaByteCount: 1, nanoseconds: 101_000_000)
        #expect(schedule.mustWait(options))
        schedule.checkpointEnded(slot: Slot(rawValue: 2), deltaByteCount: 1)
        #expect(!schedule.mustWait(options) && schedule.isCheckpointDue(now: tick(2), options: options))
    }

    @Test("scattered writes to a huge store count with the page faults that their replay would cause")
    func pageFaults() {
        func isDue(storeByteCount: Int, loadedRowCount: Int) -> Bool {
            var schedule = CheckpointSchedule()
            schedule.noteStore(byteCount: storeByteCount, allowsRuns: true)
            schedule.noteLoaded(rowCount: loadedRowCount)
            schedule.noteApplied(commands: 20_000, bytes: 1, deltaByteCount: 1, nanoseconds: 20_000_000)
            return schedule.isCheckpointDue(now: tick(1), options: options)
        }
        #expect(isDue(storeByteCount: 12 << 30, loadedRowCount: 20_000))
        #expect(!isDue(storeByteCount: 12 << 30, loadedRowCount: 20))
        #expect(!isDue(storeByteCount: 1 << 30, loadedRowCount: 20_000))
    }

    @Test("unbatched writes count with their padded size, so that the log does not grow to gigabytes")
    func blocksOnDisk() {
        var (schedule, count) = (CheckpointSchedule(), 0)
        while !schedule.isSnapshotDue(now: tick(1), storeByteCount: 0, options: options), count < 100_000 {
            count += 1
            schedule.noteApplied(commands: 1, bytes: 170, deltaByteCount: 1, nanoseconds: 1)
            schedule.noteWritten(byteCount: 4_096)
            guard schedule.isCheckpointDue(now: tick(1), options: options) else { continue }
            schedule.checkpointBegan(now: tick(1), isNew: true)
            schedule.checkpointEnded(slot: Slot(rawValue: UInt64(count)), deltaByteCount: 1)
        }
        #expect(count * 4_096 == options.logByteCountPerSnapshot && schedule.checkpointSlot.rawValue == count)
    }

    @Test("prefetched commands count with the average time of measured ones, or as zero before any measurement")
    func prefetched() {
        var schedule = CheckpointSchedule()
        schedule.noteApplied(commands: 1_000, bytes: 1, deltaByteCount: 1, nanoseconds: nil)
        #expect(schedule.activeReplayNanoseconds == 0)
        schedule.noteApplied(commands: 10, bytes: 1, deltaByteCount: 1, nanoseconds: 20_000)
        schedule.noteApplied(commands: 1_000, bytes: 1, deltaByteCount: 1, nanoseconds: nil)
        #expect(schedule.activeReplayNanoseconds == 2_020_000)
        for _ in 0..<100 { schedule.noteApplied(commands: 2, bytes: 1, deltaByteCount: 1, nanoseconds: 20_000) }
        schedule.checkpointBegan(now: tick(1), isNew: true)
        schedule.noteApplied(commands: 1_000, bytes: 1, deltaByteCount: 1, nanoseconds: nil)
        #expect((9_900_000...10_000_000).contains(schedule.activeReplayNanoseconds))
        schedule.noteApplied(commands: 0, bytes: 1, deltaByteCount: 1, nanoseconds: 1)
    }

    @Test("a failed checkpoint is retried with the same delta, and another one follows for later changes")
    func failure() {
        var schedule = CheckpointSchedule()
        schedule.noteApplied(commands: 5, bytes: 1, deltaByteCount: 1, nanoseconds: second)
        schedule.checkpointBegan(now: tick(1), isNew: true)
        schedule.checkpointFailed(retry: tick(2_001))
        #expect(!schedule.isCheckpointDue(now: tick(2_000), options: options))
        #expect(!schedule.isStuck(options))
        schedule.noteApplied(commands: 5, bytes: 1, deltaByteCount: options.deltaByteCountMax, nanoseconds: 1)
        #expect(schedule.isStuck(options))
        schedule.checkpointBegan(now: tick(2_001), isNew: false)
        schedule.checkpointEnded(slot: Slot(rawValue: 1), deltaByteCount: 1)
        #expect(!schedule.isStuck(options))
        #expect(schedule.isCheckpointDue(now: tick(2_002), options: options))
    }

    @Test("a large store limits the pages changed per checkpoint; a small store may be copied completely")
    func pages() {
        let most = Limits.pagesPerCheckpointMax
        let cases = [
            (pages: most, commands: Int.max), (pages: 2 * most, commands: most * 13 / 10),
            (pages: 1_000 * most, commands: most),
        ]
        for (pages, commands) in cases {
            var schedule = CheckpointSchedule()
            schedule.noteStore(byteCount: pages * 4_096, allowsRuns: false)
            schedule.noteApplied(
                commands: min(commands - 1, options.commandsPerCheckpointMax - 1), bytes: 1, deltaByteCount: 1,
                nanoseconds: 1)
            #expect(!schedule.isCheckpointDue(now: tick(1), options: options))
            // In a store of twice the page limit, these commands change more pages than a checkpoint should copy.
            schedule.noteApplied(commands: most / 10, bytes: 1, deltaByteCount: 1, nanoseconds: 1)
            #expect(schedule.isCheckpointDue(now: tick(1), options: options))
        }
    }

    @Test("both halves of a split replay are checkpointed, and the first writers wait for neither")
    func cutReplay() {
        var schedule = CheckpointSchedule()
        schedule.noteReplayed(commands: 9, nanoseconds: second, deltaByteCount: 1, isCut: true)
        #expect(schedule.isCheckpointDue(now: tick(1), options: options))
        schedule.checkpointBegan(now: tick(1), isNew: false)
        schedule.noteApplied(commands: 1, bytes: 1, deltaByteCount: 1, nanoseconds: 1)
        #expect(!schedule.mustWait(options))
        schedule.checkpointEnded(slot: Slot(rawValue: 5), deltaByteCount: 1)
        #expect(schedule.isCheckpointDue(now: tick(2), options: options))
        schedule.checkpointBegan(now: tick(2), isNew: true)
        #expect(!schedule.mustWait(options))
        schedule.checkpointEnded(slot: Slot(rawValue: 9), deltaByteCount: 1)
        #expect(!schedule.isCheckpointDue(now: tick(3), options: options))
    }

    @Test("while a checkpoint waits for the merge, each merge step lets writers continue a little")
    func held() {
        var schedule = CheckpointSchedule()
        schedule.checkpointBegan(now: tick(1), isNew: true)
        var counts: [Int] = []
        for step in [0, 1, 2, 3, nil] {
            schedule.heldStepCount = step
            var count = 0
            while !schedule.mustWait(options) {
                schedule.noteApplied(commands: 1, bytes: 1, deltaByteCount: 1, nanoseconds: 1_000_000)
                count += 1
            }
            counts.append(count)
        }
        #expect(counts == [15, 5, 5, 5, 70])
    }

    @Test(
        "replicas with the same writes take their snapshots at different times, and none later than a standalone server"
    )
    func staggersSnapshots() {
        func firstPercent(of replica: UInt8, bySize: Bool) -> Int? {
            var schedule = CheckpointSchedule()
            schedule.stagger(for: ReplicaID(rawValue: replica))
            schedule.installed(slot: Slot(rawValue: 1), now: tick(0))
            schedule.checkpointSlot = Slot(rawValue: 9)
            return (1...100).first { percent in
                if bySize { schedule.noteWritten(byteCount: 1 << 25) }
                let now = tick(bySize ? 1 : options.snapshotIntervalMilliseconds / 100 * UInt64(percent))
                return schedule.isSnapshotDue(now: now, storeByteCount: 100 << 25, options: options)
            }
        }
        #expect((1...6).map { firstPercent(of: $0, bySize: true) } == [100, 94, 88, 82, 76, 100])
        #expect((1...6).map { firstPercent(of: $0, bySize: false) } == [100, 94, 88, 82, 76, 100])
    }

    @Test("replicas with the same writes begin their checkpoints at different times", arguments: [false, true])
    func staggersCheckpoints(bySize: Bool) {
        let percents = (1...6).map { (replica: UInt8) in
            var schedule = CheckpointSchedule()
            schedule.stagger(for: ReplicaID(rawValue: replica))
            return (1...100).first { percent in
                let byteCount = bySize ? (options.deltaByteCountCheckpoint / 100 + 1) * percent : 1
                let nanoseconds = bySize ? 1 : options.replayMillisecondsCheckpoint * 10_000
                schedule.noteApplied(commands: 1, bytes: 1, deltaByteCount: byteCount, nanoseconds: nanoseconds)
                return schedule.isCheckpointDue(now: tick(1), options: options)
            }
        }
        #expect(percents == [100, 94, 88, 82, 76, 100])
    }

    @Test("a store that grows faster than its log gets a snapshot, and so does a log from earlier process runs")
    func boundsLog() {
        var schedule = CheckpointSchedule()
        schedule.checkpointSlot = Slot(rawValue: 9)
        schedule.formerStoreByteCount = 2 << 30
        schedule.noteRetained(byteCount: 1 << 30)
        schedule.noteWritten(byteCount: 1 << 29)
        #expect(!schedule.isSnapshotDue(now: tick(1), storeByteCount: 4 << 30, options: options))
        schedule.noteWritten(byteCount: 1 << 29)
        #expect(schedule.isSnapshotDue(now: tick(2), storeByteCount: 5 << 30, options: options))
    }

    @Test("exported snapshots do not postpone scheduled ones, and a failed snapshot is retried")
    func snapshots() {
        var schedule = CheckpointSchedule()
        schedule.checkpointSlot = Slot(rawValue: 9)
        let day = options.snapshotIntervalMilliseconds
        schedule.snapshotBegan(now: tick(day - 1), isOwn: false)
        schedule.snapshotEnded()
        #expect(schedule.isSnapshotDue(now: tick(day), storeByteCount: 0, options: options))
        schedule.snapshotBegan(now: tick(day), isOwn: true)
        #expect(!schedule.isSnapshotDue(now: tick(2 * day), storeByteCount: 0, options: options))
        schedule.snapshotEnded(retry: tick(day + 60_000))
        #expect(!schedule.isSnapshotDue(now: tick(day + 59_999), storeByteCount: 0, options: options))
        #expect(schedule.isSnapshotDue(now: tick(day + 60_000), storeByteCount: 0, options: options))
        schedule.snapshotBegan(now: tick(day + 60_000), isOwn: true)
        schedule.snapshotEnded(slot: Slot(rawValue: 9))
        #expect(!schedule.isSnapshotDue(now: tick(9 * day), storeByteCount: 0, options: options))
    }
}
