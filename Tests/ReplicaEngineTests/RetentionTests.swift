import CoreTypes
import Testing

@testable import DurableLog
@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("Retention of the history")
struct RetentionTests {
    /// Slot `n` is written at time `n`, and has a segment of 10 bytes. Snapshots have 5 bytes.
    private func files(_ snapshots: [UInt64], logStart: UInt64 = 0, base: LogBase? = nil) -> HistoryFiles {
        let segments = (logStart..<(snapshots.last ?? 0)).map {
            LogExtent.Segment(lastSlot: Slot(rawValue: $0 + 1), byteCount: 10, isHistory: true)
        }
        return HistoryFiles(
            snapshots: snapshots.map { StoredSnapshot(slot: Slot(rawValue: $0), byteCount: 5, point: point($0)) },
            log: LogExtent(start: Slot(rawValue: logStart), segments: segments, base: base), origin: point(0))
    }

    private func point(_ slot: UInt64) -> HistoryPoint {
        HistoryPoint(
            slot: Slot(rawValue: slot), zxid: Zxid(rawValue: 2 * slot), time: WallClockTime(rawValue: Int64(slot)))
    }

    /// The start of the log, and the obsolete snapshots.
    private func plan(
        _ files: HistoryFiles, window: Int64 = 1_000, budget: Int = 100_000, count: Int = 1,
        shortage: RetentionPolicy.Shortage = .init()
    ) -> (UInt64, [UInt64]) {
        let newest = files.snapshots[0].slot
        let plan = RetentionPolicy(windowMilliseconds: window, byteCountMax: budget, snapshotCountKept: count)
            .plan(files, newest: newest, now: point(newest.rawValue).time, shortage: shortage)
        return (plan.logStart.rawValue, plan.obsoleteSnapshots.map(\.rawValue))
    }

    @Test("frequent snapshots neither shorten the window, nor pile up, nor keep it from advancing")
    func window() {
        var snapshots: [UInt64] = []
        var start: UInt64 = 0
        for now in UInt64(1)...200 {
            snapshots.append(now)
            let (next, obsolete) = plan(files(snapshots, logStart: start), window: 24, count: 3)
            start = next
            snapshots.removeAll(where: obsolete.contains)
            #expect(files(snapshots, logStart: start).window()?.start == point(start))
            #expect((min(now, 24)...48).contains(now - start) && (min(Int(now), 3)...5).contains(snapshots.count))
        }
    }

    @Test("the budget takes the oldest history, but no counted snapshot")
    func budget() {
        let files = files([10, 20, 30, 40])
        #expect(plan(files, budget: 210) == (20, [10]))
        #expect(plan(files, budget: 209) == (30, [10, 20]))
        #expect(plan(files, budget: 0, count: 3) == (40, [10]))
        #expect(plan(files, window: 0, count: 2) == (40, [10, 20]))
    }

    @Test("the budget does not take the state before a deletion, but the time and the writes do")
    func protectedState() {
        var policy = RetentionPolicy(windowMilliseconds: 1_000, byteCountMax: 50, snapshotCountKept: 1)
        func start(now: UInt64 = 40, _ shortage: RetentionPolicy.Shortage = .init()) -> UInt64 {
            policy.plan(files([10, 20, 30, 40]), newest: Slot(rawValue: 40), now: point(now).time, shortage: shortage)
                .logStart.rawValue
        }
        #expect(start() == 40)
        policy.protectedSlot = Slot(rawValue: 25)
        #expect(start() == 20 && start(now: 1_035) == 30 && start(.init(dataByteCount: 1_000)) == 40)
    }

    @Test(
        "a burst begins at the last peak",
        arguments: [
            ([1_000, 950, 901], nil), ([1_000, 1_000, 950, 951, 900], 1), ([10, 1_000, 0, 5, 0, 5, 0], 1),
            ([1_000, 0, 1_000, 800], 2), ([100, 0, 60, 0], 2),
        ] as [([UInt64], UInt64?)])
    func bursts(counts: [UInt64], protected: UInt64?) {
        var bursts = DeletionBursts(at: .none, znodeCount: counts[0])
        for (slot, count) in zip(UInt64(0)..., counts).dropFirst() {
            bursts.note(Slot(rawValue: slot), znodeCount: count, at: point(slot).time)
        }
        #expect(bursts.protectedSlot(since: 0)?.rawValue == protected && bursts.protectedSlot(since: 10) == nil)
    }

    @Test("a long pause ends a burst, whose record has a fixed format")
    func burstRecord() {
        var bursts = DeletionBursts(at: .none, znodeCount: 1_000)
        for (slot, count, time) in [(1, 500, 1), (2, 400, 600_001), (3, 350, 1_200_002)] as [(UInt64, UInt64, Int64)] {
            bursts.note(Slot(rawValue: slot), znodeCount: count, at: WallClockTime(rawValue: time))
        }
        #expect(bursts.text == "0 600 600001\n2 50 1200002\n2 400 1200002 3 350\n")
        #expect(
            DeletionBursts(at: .none, znodeCount: 0, text: bursts.text).protectedSlot(since: 600_001)?.rawValue == 2)
    }

    @Test("a decline that was never regained hides no later burst")
    func burstAfterPurge() {
        var bursts = DeletionBursts(at: .none, znodeCount: 1_000)
        for (slot, count, time) in [(1, 100, 1), (2, 500, 900_000), (3, 110, 900_001)] as [(UInt64, UInt64, Int64)] {
            bursts.note(Slot(rawValue: slot), znodeCount: count, at: WallClockTime(rawValue: time))
        }
        #expect(bursts.protectedSlot(since: 1_000)?.rawValue == 2)
    }

    @Test("a burst continues across restarts, however small its batches are")
    func burstAcrossRestarts() {
        var text = ""
        for slot in 1...19 as ClosedRange<UInt64> {
            var bursts = DeletionBursts(at: Slot(rawValue: slot - 1), znodeCount: 1_050 - 50 * slot, text: text)
            bursts.note(Slot(rawValue: slot), znodeCount: 1_000 - 50 * slot, at: WallClockTime(rawValue: Int64(slot)))
            text = bursts.text
        }
        #expect(text == "0 950 19\n0 1000 19 19 50\n")
    }

    @Test("a server's defaults replace its own earlier settings, but not those of a program")
    func retentionOwners() {
        func feed(of record: inout RetentionRecord, _ owner: RetentionRecord.Owner, stating time: UInt64? = nil)
            -> UInt64
        {
            var options = EngineOptions()
            options.retentionOwner = owner
            options.feedRetentionMilliseconds = time ?? 0
            if time != nil { options.statedRetention = [.feedMilliseconds] }
            record.exchange(with: &options)
            return options.feedRetentionMilliseconds
        }
        var record = RetentionRecord()
        #expect(feed(of: &record, .server, stating: 5) == 5)
        #expect(feed(of: &record, .program) == 5)
        #expect(feed(of: &record, .server) == 0)
        #expect(feed(of: &record, .program, stating: 7) == 7)
        #expect(feed(of: &record, .server) == 7)
        #expect(feed(of: &record, .server, stating: 0) == 0)
    }

    @Test("the retention record has a fixed format")
    func retentionRecord() {
        var options = EngineOptions()
        options.retentionOwner = .server
        var record = RetentionRecord()
        record.exchange(with: &options)
        let text = """
            aviary-retention 1
            set-by server
            window-ms 86400000
            window-bytes-min 4294967296
            snapshots 3
            feed-ms 0
            feed-bytes 1073741824
            crc32c 55f9f8ee

            """
        #expect(record.text == text && RetentionRecord(parsing: text) == record)
        #expect(RetentionRecord(parsing: text.replacing("864", with: "865")) == nil)
    }

    @Test("the log for peers is not charged when a full disk turns it into history")
    func tail() {
        let all = files([10, 20, 30, 40])
        var log = all.log
        log.tailStart = Slot(rawValue: 20)
        #expect(plan(HistoryFiles(snapshots: all.snapshots, log: log, origin: point(0)), budget: 215) == (0, []))
    }

    @Test("a shortage takes only what it needs, from its own volume, and never the newest snapshot")
    func shortage() {
        let files = files([10, 20, 30, 40], logStart: 20)
        #expect(plan(files, count: 9, shortage: .init(dataByteCount: 5)) == (20, [10]))
        #expect(plan(files, count: 9, shortage: .init(dataByteCount: 100)) == (30, [10, 20]))
        #expect(plan(files, count: 9, shortage: .init(logByteCount: 100)) == (30, []))
        #expect(plan(files, count: 9, shortage: .init(dataByteCount: .max)) == (40, [10, 20, 30]))
    }

    @Test("a gap has the golden bytes, and keeps the snapshot that ends it")
    func gap() {
        let base = HistoryGaps(nil).base(installing: Slot(rawValue: 20), after: point(12))
        #expect(base.description == [1, 0, 0, 0] + [0, 12, 24, 12, 20].flatMap { [UInt8($0), 0, 0, 0, 0, 0, 0, 0] })
        let files = files([10, 20, 30, 40], base: base)
        #expect(files.window() == RecoveryWindow(start: point(0), gaps: [.init(start: point(12), end: point(20))]))
        #expect(plan(files) == (0, [10, 30]))
    }

    @Test("the window begins after the gaps that are not recorded")
    func unknownGaps() {
        var base = LogBase(slot: Slot(rawValue: 20), description: [])
        #expect(files([10, 20, 30], base: base).window() == RecoveryWindow(start: point(20)))
        for slot in UInt64(21)...86 {
            base = HistoryGaps(base).base(installing: Slot(rawValue: slot), after: point(slot - 1))
        }
        #expect(HistoryGaps(base).floor.rawValue == 22 && HistoryGaps(base).gaps.count == 64)
    }

    @Test("a full disk takes history only for writes")
    func demand() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity, at seconds: UInt64) -> Int {
            demand.note(activity, free: 0, deficit: 500 << 20, now: Tick(rawValue: seconds * 1_000))
        }
        let failure = SpaceDemand.Activity(hasJobFailed: true, isJobFailing: true)
        #expect(note(.init(writtenByteCount: 9 << 20), at: 0) == 0)
        #expect(note(failure, at: 1_000) == 0)
        #expect(note(.init(writtenByteCount: 1 << 19), at: 1_001) == 0)
        #expect(note(.init(writtenByteCount: 1 << 19), at: 1_002) == 4 << 20)
        #expect(note(.init(awaitedByteCount: 32 << 20), at: 1_003) == 32 << 20)
        #expect(note(failure, at: 1_030) == 0)
        #expect(note(failure, at: 1_031) == 1)
    }
}
