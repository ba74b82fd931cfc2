import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Retention and space")
struct SpaceTests {
    private func fill(_ log: DurableLog, _ slots: ClosedRange<UInt64>) throws {
        for slot in slots {
            try log.accept(slot, count: 5_000)
            log.flush()
            while log.stepPreparer() {}
        }
    }

    @Test("a new segment's zeros are synced in small pieces, so that the writer's syncs do not flush them")
    func zerosInPieces() throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 1 << 20
        let (log, _) = try fixture.open()
        try fill(log, 1...1)
        fixture.fileSystem.record(true)
        try fill(log, 2...150)
        var (unsynced, most) = (0, 0)
        for call in fixture.fileSystem.calls where call.path.extension == "new" {
            unsynced = call.operation == .write ? unsynced + call.byteCount : 0
            most = max(most, unsynced)
        }
        #expect(most == 128 << 10)
    }

    @Test("the extent has the real size of small spares, and that of the segments that are not prepared yet")
    func extentOfGrowingLog() throws {
        var fixture = try LogFixture()
        fixture.options.segmentDoublingCount = 2
        let (log, _) = try fixture.open()
        try fill(log, 1...200)
        let obsoleteByteCount = log.extent.byteCount(after: .none, through: Slot(rawValue: 200))
        log.retire(checkpoint: Slot(rawValue: 200), snapshot: Slot(rawValue: 200))
        repeat { #expect(log.extent.spareByteCount <= obsoleteByteCount) } while log.stepPreparer()
        #expect(log.extent.unpreparedByteCount == 0)
        for slot in 201...300 as ClosedRange<UInt64> where log.status.preparedCount == 2 {
            try log.accept(slot, count: 5_000)
            log.flush()
        }
        #expect(log.extent.unpreparedByteCount == log.segmentByteCount)
    }

    @Test(
        "segments are recycled when checkpoint and snapshot have both passed them, and slots stay readable until then")
    func recycles() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try fill(log, 1...60)
        let before = log.status
        log.retire(checkpoint: Slot(rawValue: 50), snapshot: .none)
        while log.stepPreparer() {}
        #expect(log.status.segmentCount == before.segmentCount)
        #expect(try log.bytes(1)?.bytes == payload(1, count: 5_000))
        log.retire(checkpoint: Slot(rawValue: 50), snapshot: Slot(rawValue: 30))
        while log.stepPreparer() {}
        #expect(log.status.segmentCount < before.segmentCount)
        #expect(try log.bytes(1) == nil)
        #expect(try log.bytes(31)?.bytes == payload(31, count: 5_000))
        try fill(log, 61...100)
        #expect(log.status.recycledSegmentCount > 0)
        for slot in 31...100 as ClosedRange<UInt64> {
            #expect(try log.bytes(slot)?.bytes == payload(slot, count: 5_000))
        }
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open(firstSlotNeeded: 51).1
        #expect(recovered.accepted.map(\.slot.rawValue) == Array(51...100))
    }

    @Test("a clean stop is recorded wherever the last group ends, even if no further segment is prepared")
    func cleanStop() throws {
        for count in 1...40 as ClosedRange<UInt64> {
            let fixture = try LogFixture()
            let (log, _) = try fixture.open()
            for slot in 1...count {
                try log.accept(slot)
                log.submit()
                log.stepWriter()
            }
            #expect(log.stepMark(isCleanStop: true))
            #expect(try LogFixture(fixture.fileSystem.image).open().1.report.wasCleanStop, "after \(count) groups")
        }
    }

    @Test("a segment with a corrupt first group still bounds the slots before it")
    func damagedFirstGroup() throws {
        let fixture = try LogFixture(policy: .cluster)
        let (log, _) = try fixture.open()
        try fill(log, 1...30)
        _ = log.stepMark()
        var image = fixture.fileSystem.image
        let files = try LogFiles(MemoryFileSystem(image: image), LogFixture.directory, isSyncing: false)
        for segment in files.segments[1...2] {
            image.damage(segment.path, at: Layout.firstGroupOffset + 9, flipping: 1)
        }
        let (reopened, recovered) = try LogFixture(image, policy: .cluster).open()
        // The first group restates the state, and holds no proposal.
        #expect(recovered.accepted.allSatisfy { $0.state == .whole } && recovered.report.damages.count == 2)
        // If the second segment had no bound, the first would be retired too early.
        reopened.retire(checkpoint: Slot(rawValue: 3), snapshot: Slot(rawValue: 3))
        while reopened.stepPreparer() {}
        for slot in 4...30 as ClosedRange<UInt64> {
            #expect(try reopened.bytes(slot)?.bytes == payload(slot, count: 5_000), "slot \(slot)")
        }
        reopened.retire(checkpoint: Slot(rawValue: 30), snapshot: Slot(rawValue: 30))
        while reopened.stepPreparer() {}
        #expect(reopened.status.segmentCount == 1)
    }

    @Test("no slot precedes the very first segment, even if its first group is corrupt")
    func damagedFirstGroupOfAll() throws {
        let fixture = try LogFixture(policy: .cluster)
        let (log, _) = try fixture.open()
        try fill(log, 1...4)
        _ = log.stepMark()
        var image = fixture.fileSystem.image
        let files = try LogFiles(MemoryFileSystem(image: image), LogFixture.directory, isSyncing: false)
        image.damage(files.segments[0].path, at: Layout.firstGroupOffset + 9, flipping: 1)
        let (reopened, _) = try LogFixture(image, policy: .cluster).open()
        #expect(reopened.firstRetainedSlot == Slot(rawValue: 1))
    }

    @Test("the number of files stays bounded however long the log runs, and spares beyond the bound are removed")
    func bounded() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        for round in 0..<12 as Range<UInt64> {
            try fill(log, (round * 20 + 1)...(round * 20 + 20))
            let slot = Slot(rawValue: round * 20 + 15)
            log.retire(checkpoint: slot, snapshot: slot)
            while log.stepPreparer() {}
        }
        #expect(try fixture.fileSystem.list(LogFixture.directory).count < 10)
        #expect(log.status.spareCount <= 2)
        #expect(log.status.recycledSegmentCount > log.status.createdSegmentCount)
    }

    @Test("surplus segments are removed gradually")
    func gradual() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try fill(log, 1...100)
        log.retire(checkpoint: Slot(rawValue: 95), snapshot: Slot(rawValue: 95))
        while log.stepPreparer() {}
        #expect(fixture.fileSystem.gradualRemovalCount > 0)
    }

    @Test("a tail is kept for peers")
    func tail() throws {
        var fixture = try LogFixture()
        fixture.options.retainedTailByteCount = 3 * 65_536
        let (log, _) = try fixture.open()
        try fill(log, 1...80)
        log.retire(checkpoint: Slot(rawValue: 80), snapshot: Slot(rawValue: 80))
        while log.stepPreparer() {}
        #expect(log.status.segmentCount == 4 || log.status.segmentCount == 5)
        // Six slots of this size fit into a segment; the last one has begun with slot 79.
        for slot in 61...80 as ClosedRange<UInt64> {
            #expect(try log.bytes(slot)?.bytes == payload(slot, count: 5_000))
        }
        #expect(try log.bytes(60) == nil)
    }

    @Test("data from a segment's earlier generation is never mistaken for current groups")
    func generations() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try fill(log, 1...40)
        log.retire(checkpoint: Slot(rawValue: 36), snapshot: Slot(rawValue: 36))
        while log.stepPreparer() {}
        try fill(log, 41...43)
        #expect(log.status.recycledSegmentCount > 0)
        // Recycled segments are full of groups from earlier generations.
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open(firstSlotNeeded: 37).1
        #expect(recovered.accepted.map(\.slot.rawValue) == Array(37...43))
        #expect(recovered.report.cut == nil)
    }

    @Test("a full disk refuses proposals, reserves a segment for promises, and resumes once space is free")
    func fullDisk() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try fill(log, 1...3)
        fixture.fileSystem.limit(toByteCount: 3 * 65_536)
        var slot: UInt64 = 4
        var refusal: LogRefusal?
        while refusal == nil, slot < 100 {
            do {
                try log.accept(slot, count: 5_000)
                log.flush()
                while log.stepPreparer() {}
                slot += 1
            } catch {
                refusal = error
            }
        }
        #expect(refusal == .noSpace)
        #expect(!log.hasRoom(forByteCount: 5_000))
        #expect(log.status.isShortOfSpace && log.status.preparedCount == 1)
        #expect(log.failure == nil)
        // Promises and chosen slots still succeed, as long as they fit in the rest of the segment and the reserve.
        for round in 2...14 as ClosedRange<UInt64> {
            let sequence = try log.append(promise: ballot(round))
            _ = try log.append(chosenThrough: Slot(rawValue: slot - 1), isUrgent: true)
            log.flush()
            #expect(log.durableSequence > sequence)
        }
        let crashed = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).inspect()
        #expect(crashed.promised == ballot(14))
        #expect(crashed.accepted.count == Int(slot) - 1)
        fixture.fileSystem.limit(toByteCount: .max)
        while log.stepPreparer() {}
        #expect(!log.status.isShortOfSpace)
        try log.accept(slot, 14, count: 5_000)
        log.flush()
        #expect(try log.bytes(slot)?.bytes == payload(slot, 14, count: 5_000))
    }

    @Test("a segment that ran out of space while being created leaves no file")
    func noRest() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        fixture.fileSystem.inject(FaultInjection(.write, errno: .noSpace, pathPart: ".new", shortByteCount: 8192))
        #expect(!log.stepPreparer())
        #expect(log.status.isShortOfSpace && log.failure == nil)
        #expect(!(try fixture.fileSystem.list(LogFixture.directory).contains { $0.hasSuffix(".new") }))
        #expect(log.stepPreparer())
        #expect(!log.status.isShortOfSpace)
    }

    @Test("opening fails with the reason if the first segment does not fit on the disk")
    func noFirstSegment() throws {
        let fixture = try LogFixture()
        fixture.fileSystem.limit(toByteCount: 10_000)
        let error = #expect(throws: LogError.self) { _ = try fixture.open() }
        #expect(error?.description.contains("free space") == true)
    }

    @Test("a log opens on a full disk, and its records are readable")
    func opensFull() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try fill(log, 1...20)
        let full = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost })
        full.fileSystem.limit(toByteCount: 1)
        let (again, recovered) = try full.open()
        #expect(recovered.accepted.count == 20)
        #expect(try again.bytes(20)?.bytes == payload(20, count: 5_000))
    }

    @Test("segments stay small on a tight disk, also across a restart")
    func tightDisk() throws {
        var fixture = try LogFixture()
        fixture.options.segmentDoublingCount = 4
        for slots in [1...30, 31...60] as [ClosedRange<UInt64>] {
            let (log, _) = try fixture.open()
            _ = log.limit(to: LogBudget(optionalSegmentCount: 2, mayGrow: true, keepsUnarchived: true))
            for slot in slots {
                try log.accept(slot, count: slot == 40 ? 100_000 : 30_000)
                log.flush()
                while log.stepPreparer() {}
            }
            #expect(log.segmentByteCount == 65_536)
            log.close()
        }
        #expect(try fixture.inspect().accepted.count { $0.state == .whole } == 60)
    }

    @Test("a backlog on a slow disk gets segments of the grown size at once, and survives a restart")
    func backlog() throws {
        var fixture = try LogFixture()
        fixture.options.segmentDoublingCount = 4
        fixture.options.steppedSyncMilliseconds = 700
        let (log, _) = try fixture.open()
        for slot in 1...200 as ClosedRange<UInt64> {
            try log.accept(slot, count: 5_000)
            guard slot.isMultiple(of: 20) else { continue }
            repeat {
                log.flush()
                while log.stepPreparer() {}
            } while log.waitingByteCount > 0
        }
        #expect(log.status.segmentCount <= 5)
        var restarted = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost })
        restarted.options = fixture.options
        let (again, _) = try restarted.open()
        for slot in 201...260 as ClosedRange<UInt64> {
            try again.accept(slot, count: 5_000)
            again.flush()
            while again.stepPreparer() {}
        }
        for slot in 1...260 as ClosedRange<UInt64> {
            #expect(try again.bytes(slot)?.bytes == payload(slot, count: 5_000))
        }
    }

    @Test(
        "a backlog on a slow disk skips the rest of a segment, and survives a crash", arguments: [1, 700] as [UInt64])
    func skippedRest(syncMilliseconds: UInt64) throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 1 << 20
        fixture.options.groupByteCountMax = 65_536
        fixture.options.steppedSyncMilliseconds = syncMilliseconds
        let (log, _) = try fixture.open()
        func write(_ slots: ClosedRange<UInt64>) throws {
            for slot in slots { try log.accept(slot, count: 20_000) }
            log.flush()
            while log.stepPreparer() {}
        }
        try write(1...45)
        let before = log.status.groupCount
        try write(46...65)
        // The new segment's first group, and one for the whole backlog.
        #expect((log.status.groupCount - before == 2) == (syncMilliseconds == 700))
        #expect(log.waitingByteCount == 0 && log.status.segmentCount == 2)
        let (again, _) = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open()
        for slot in 1...65 as ClosedRange<UInt64> {
            #expect(try again.bytes(slot)?.bytes == payload(slot, count: 20_000))
        }
    }

    @Test("a long backlog on a slow disk fills its segments")
    func longBacklog() throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 1 << 20
        fixture.options.groupByteCountMax = 32_768
        fixture.options.steppedSyncMilliseconds = 700
        let (log, _) = try fixture.open()
        for slot in 1...400 as ClosedRange<UInt64> { try log.accept(slot, count: 10_000) }
        log.submit()
        while log.stepWriter() { while log.stepPreparer() {} }
        #expect(log.waitingByteCount == 0 && log.status.segmentCount <= 5)
    }

    @Test("small segments grow only for large groups, and closing prepares small ones again", arguments: [100, 30_000])
    func smallSegments(byteCount: Int) throws {
        var fixture = try LogFixture()
        fixture.options.growSegments(to: 8 << 20)
        fixture.options.segmentCountPerDoubling = 16
        fixture.options.trimsOnClose = true
        let (log, _) = try fixture.open()
        for slot in 1...600 as ClosedRange<UInt64> {
            try log.accept(slot, count: byteCount)
            log.flush()
            while log.stepPreparer() {}
        }
        #expect(log.segmentByteCount == (byteCount == 100 ? 512 << 10 : 4 << 20))
        log.close()
        let (again, recovered) = try fixture.open()
        #expect(again.segmentByteCount == 512 << 10 && again.status.preparedCount == 2)
        #expect(recovered.accepted.count { $0.state == .whole } == 600)
    }

    @Test("the limits grow with the segments")
    func growth() throws {
        var fixture = try LogFixture()
        fixture.options.segmentDoublingCount = 1
        let (log, _) = try fixture.open()
        let room = log.sessionsRoomByteCount
        func byteCount(_ slot: UInt64) -> Int { slot < 8 ? 30_000 : 100_000 }
        for slot in 1...110 as ClosedRange<UInt64> {
            try log.accept(slot, count: byteCount(slot))
            log.flush()
            while log.stepPreparer() {}
        }
        #expect(log.sessionsRoomByteCount == 2 * room)
        for slot in 1...110 as ClosedRange<UInt64> { #expect(try log.bytes(slot)?.bytes.count == byteCount(slot)) }
    }
}
