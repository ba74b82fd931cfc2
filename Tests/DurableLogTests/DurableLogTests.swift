import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("The log")
struct DurableLogTests {
    @Test("accepted proposals are recovered and readable across segments, in any order")
    func roundTrip() throws {
        let fixture = try LogFixture()
        let (log, first) = try fixture.open()
        #expect(first.report.isNew)
        #expect(first.accepted.isEmpty)
        for slot in 1...300 as ClosedRange<UInt64> {
            try log.accept(slot)
            if slot % 3 == 0 { log.flush() }
        }
        log.flush()
        #expect(log.status.segmentCount > 3)
        for slot in 1...300 as ClosedRange<UInt64> { #expect(try log.bytes(slot)?.bytes == payload(slot)) }
        let reopened = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost })
        let (again, recovered) = try reopened.open(firstSlotNeeded: 200)
        #expect(recovered.accepted.map(\.slot.rawValue) == Array(200...300))
        #expect(recovered.identity == first.identity)
        #expect(recovered.report.scannedSegmentCount < recovered.report.segmentCount)
        for slot in (1...300 as ClosedRange<UInt64>).reversed() {
            #expect(try again.bytes(slot)?.bytes == payload(slot))
        }
        #expect(try again.bytes(301) == nil)
        #expect(try again.bytes(0) == nil)
    }

    @Test("on a slow disk, one sync carries several times the usual group size")
    func largerGroups() throws {
        func groupCount(syncMilliseconds: UInt64) throws -> UInt64 {
            var fixture = try LogFixture()
            fixture.options.segmentByteCount = 1 << 20
            fixture.options.groupByteCountMax = 16_384
            fixture.options.steppedSyncMilliseconds = syncMilliseconds
            let (log, _) = try fixture.open()
            let before = log.status.groupCount
            for slot in 1...40 as ClosedRange<UInt64> { try log.accept(slot, count: 5_000) }
            log.flush()
            let (again, _) = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open()
            for slot in 1...40 as ClosedRange<UInt64> {
                #expect(try again.bytes(slot)?.bytes == payload(slot, count: 5_000))
            }
            return UInt64(log.status.groupCount - before)
        }
        #expect(try groupCount(syncMilliseconds: 1) == 14)
        #expect(try groupCount(syncMilliseconds: 700) == 1)
    }

    @Test("a record is durable when its group is, and not before; sequences count records")
    func sequences() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        let first = try log.accept(1)
        let second = try log.append(promise: ballot(4))
        #expect(first.rawValue == 1 && second.rawValue == 2)
        #expect(log.durableSequence == .none)
        #expect(!log.stepWriter())
        log.submit()
        let third = try log.accept(2, 4)
        #expect(log.stepWriter())
        #expect(log.durableSequence == third)
        #expect(!log.stepWriter())
        #expect(log.status.groupCount == 2 && log.status.recordCount == 2)
    }

    @Test("the appending thread writes a due group itself")
    func submitAndWrite() throws {
        let (log, _) = try LogFixture().open()
        while log.stepPreparer() {}
        let first = try log.accept(1)
        let isWritten = log.submitAndWrite()
        #expect(isWritten && log.durableSequence == first)
        let isWrittenAgain = log.submitAndWrite()
        #expect(!isWrittenAgain)
    }

    @Test("a slot's highest ballot wins in any order, and a chosen record overrides it")
    func highestBallot() throws {
        var fixture = try LogFixture(policy: .cluster)
        fixture.options.segmentByteCount = 65_536
        let (log, _) = try fixture.open()
        try log.accept(5, 1)
        try log.accept(3, 2)
        log.flush()
        try log.accept(5, 2)
        log.flush()
        let chosen = payload(3, 1)
        _ = try log.append(chosen: Slot(rawValue: 3), ballot: ballot(1), payload: chosen.span.bytes)
        log.flush()
        #expect(try log.bytes(5)?.bytes == payload(5, 2))
        #expect(try log.bytes(3)?.bytes == chosen)
        let (again, recovered) = try LogFixture(fixture.fileSystem.image, policy: .cluster).open()
        #expect(recovered.accepted.map(\.slot.rawValue) == [3, 5])
        #expect(recovered.accepted.map(\.ballot.round) == [1, 2])
        #expect(recovered.accepted.map(\.isChosen) == [true, false])
        #expect(recovered.promised == ballot(2))
        #expect(try again.bytes(5)?.bytes == payload(5, 2))
        #expect(try again.bytes(3)?.bytes == chosen)
    }

    @Test("pending records can be read before they are durable")
    func readsPending() throws {
        let (log, _) = try LogFixture().open()
        try log.accept(1)
        #expect(try log.bytes(1)?.bytes == payload(1))
        log.flush()
        try log.accept(1, 2)
        #expect(try log.bytes(1)?.bytes == payload(1, 2))
        #expect(try log.bytes(1)?.entry.ballot == ballot(2))
    }

    @Test("promise, membership, base and chosen slot outlive every segment that they were written to")
    func restated() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        _ = try log.append(promise: ballot(7))
        _ = try log.append(membership: [UInt8]([1, 2, 3]).span.bytes)
        _ = try log.append(base: LogBase(slot: Slot(rawValue: 4), description: [7, 7]))
        for slot in 5...200 as ClosedRange<UInt64> {
            try log.accept(slot, 7, count: 3_000)
            log.flush()
            while log.stepPreparer() {}
        }
        _ = try log.append(chosenThrough: Slot(rawValue: 150))
        log.stepMark()
        log.retire(checkpoint: Slot(rawValue: 190), snapshot: Slot(rawValue: 190))
        while log.stepPreparer() {}
        #expect(log.status.segmentCount < 4)
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open(firstSlotNeeded: 191).1
        #expect(recovered.promised == ballot(7))
        #expect(recovered.membership == [1, 2, 3])
        #expect(recovered.base == LogBase(slot: Slot(rawValue: 4), description: [7, 7]))
        #expect(recovered.chosenThrough == Slot(rawValue: 150))
        #expect(recovered.accepted.map(\.slot.rawValue) == Array(191...200))
    }

    @Test("marking a slot as chosen costs no write; the next group or mark carries it")
    func lazyChosen() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try log.append(chosenThrough: Slot(rawValue: 3))
        log.flush()
        #expect(try fixture.inspect().chosenThrough == .none)
        #expect(log.stepMark())
        #expect(try fixture.inspect().chosenThrough == Slot(rawValue: 3))
        #expect(!log.stepMark())
        let urgent = try log.append(chosenThrough: Slot(rawValue: 4), isUrgent: true)
        log.flush()
        #expect(log.durableSequence == urgent)
        #expect(try fixture.inspect().chosenThrough == Slot(rawValue: 4))
    }

    @Test("a group does not report a slot as chosen before that slot's record is written")
    func chosenBehindItsRecord() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        let longest = fixture.options.usualRecordByteCountMax
        try log.accept(1, count: longest)
        try log.accept(2, count: longest)
        try log.append(chosenThrough: Slot(rawValue: 2))
        log.submit()
        #expect(log.stepWriter())
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open().1
        #expect(recovered.accepted.map(\.slot.rawValue) == [1])
        #expect(recovered.chosenThrough == .none)
        log.flush()
        let whole = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open().1
        #expect(whole.chosenThrough == Slot(rawValue: 2))
    }

    @Test(
        "a record longer than a segment gets an oversized segment", arguments: [1, 4_000, 40_000, 1_000_000])
    func longRecords(surplus: Int) throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        let long = fixture.options.usualRecordByteCountMax + surplus
        try log.accept(1, count: fixture.options.usualRecordByteCountMax)
        try log.accept(2)
        try log.accept(3, count: long)
        _ = try log.append(promise: ballot(7))
        try log.accept(4, 7)
        try log.accept(5, 7, count: long)
        try log.accept(6, 7)
        log.flush()
        #expect(log.durableSequence == log.lastSequence)
        #expect(try log.bytes(3)?.bytes == payload(3, count: long))
        let (again, recovered) = try LogFixture(fixture.fileSystem.image).open()
        #expect(recovered.accepted.map(\.slot.rawValue) == [1, 2, 3, 4, 5, 6])
        #expect(try again.bytes(5)?.bytes == payload(5, 7, count: long))
        try again.accept(7, 7)
        again.flush()
        // Later segments are of the usual size again.
        for slot in UInt64(8)..<20 { try again.accept(slot, 7, count: fixture.options.usualRecordByteCountMax) }
        again.flush()
        again.retire(checkpoint: Slot(rawValue: 19), snapshot: Slot(rawValue: 19))
        while again.stepPreparer() {}
        #expect(again.status.segmentByteCount % 65_536 == 0 && again.status.segmentCount < 20)
    }

    @Test("an oversized record that does not fit on the disk is refused before it blocks other records")
    func longRecordsWithoutRoom() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        fixture.fileSystem.limit(toByteCount: 1_200_000)
        #expect(log.hasRoom(forByteCount: 60_000, longest: 40_000))
        #expect(!log.hasRoom(forByteCount: 2_000_000, longest: 2_000_000))
    }

    @Test("an empty payload is a payload")
    func emptyPayload() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try log.accept(1, count: 0)
        log.flush()
        #expect(try log.bytes(1)?.entry.state == .whole)
        #expect(try fixture.inspect().accepted.first?.byteCount == 0)
    }

    @Test("a clean stop is seen, and opening after it writes no segment")
    func cleanStop() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try log.accept(1)
        log.flush()
        log.stepMark(isCleanStop: true)
        log.close()
        #expect(throws: LogRefusal.closed) { try log.accept(2) }
        fixture.fileSystem.record(true)
        let (_, recovered) = try fixture.open()
        #expect(recovered.report.wasCleanStop)
        #expect(fixture.fileSystem.calls.allSatisfy { $0.operation != .write || $0.path.stem == "durable-position" })
        let (_, crashed) = try LogFixture(fixture.fileSystem.image).open()
        #expect(crashed.report.wasCleanStop)
    }

    @Test("a failed write is permanent and is reported")
    func failure() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        try log.accept(1)
        log.flush()
        fixture.fileSystem.inject(FaultInjection(.write, errno: .ioError))
        let second = try log.accept(2)
        log.flush()
        #expect(log.durableSequence < second)
        #expect(log.failure?.description.contains("Input/output error") == true)
        #expect(throws: LogRefusal.failed) { try log.accept(3) }
        #expect(throws: LogRefusal.failed) { _ = try log.append(promise: ballot(9)) }
        let writes = fixture.fileSystem.callCount(.write)
        log.flush()
        log.stepMark()
        #expect(!log.stepPreparer())
        #expect(fixture.fileSystem.callCount(.write) == writes)
    }

    @Test("a mode without syncs is reported as unsafe by status and by the next opening")
    func unsafeMode() throws {
        let fixture = try LogFixture(mode: .unsafeNoSync)
        let (log, _) = try fixture.open()
        try log.accept(1)
        log.flush()
        #expect(log.status.isUnsafeNoSync)
        #expect(log.status.syncMode.rawValue.contains("UNSAFE"))
        #expect(fixture.fileSystem.callCount(.sync) == 0)
        #expect(fixture.fileSystem.callCount(.syncDirectory) == 0)
        let report = try LogFixture(fixture.fileSystem.image).open().1.report
        #expect(report.wasUnsafeNoSync && report.summary.contains("UNSAFE"))
    }

    @Test("the probe finds every mode of a file system, and removes its file")
    func probe() throws {
        var fixture = try LogFixture()
        fixture.options.syncMode = nil
        let (log, _) = try fixture.open()
        #expect(log.status.probe.map(\.mode) == [.direct, .dataSync, .syncCall])
        #expect(!(try fixture.fileSystem.list(LogFixture.directory).contains { $0.contains("probe") }))
        func result(_ mode: SyncMode, _ time: UInt64) -> SyncModeProbe.Result {
            SyncModeProbe.Result(mode: mode, medianNanoseconds: time * 3, bestNanoseconds: time)
        }
        #expect(SyncModeProbe.choose([result(.direct, 119), result(.syncCall, 100)]) == .direct)
        #expect(SyncModeProbe.choose([result(.direct, 130), result(.dataSync, 100)]) == .dataSync)
        let lucky = SyncModeProbe.Result(mode: .dataSync, medianNanoseconds: 390, bestNanoseconds: 70)
        #expect(SyncModeProbe.choose([result(.direct, 130), lucky]) == .direct)
        #expect(SyncModeProbe.choose([result(.syncCall, 100)]) == .syncCall)
        #expect(SyncModeProbe.choose([]) == .direct)
    }

    @Test("the probe keeps the preferred mode after a few slow writes, but not if it stays slower")
    func probeGoesOn() throws {
        /// Simulates a preferred mode whose first `slowCount` writes take twice as long as the others.
        func outcome(slowCount: Int, nanoseconds: UInt64 = 100_000) throws -> (SyncMode, roundCount: Int) {
            var count = 0
            let results = try SyncModeProbe.compare { index in
                if index == 0 { count += 1 }
                return index == 0 && count <= slowCount ? 2 * nanoseconds : nanoseconds
            }
            return (SyncModeProbe.choose(results), count)
        }
        #expect(try outcome(slowCount: 0) == (.direct, 6))
        #expect(try outcome(slowCount: 20) == (.direct, 21))
        #expect(try outcome(slowCount: .max) == (.dataSync, 64))
        #expect(try outcome(slowCount: .max, nanoseconds: 50_000_000) == (.dataSync, 2))
    }

    @Test("the probe skips a mode that the file system rejects")
    func probeRefused() throws {
        var fixture = try LogFixture()
        fixture.options.syncMode = nil
        fixture.fileSystem.inject(FaultInjection(.open, errno: .invalidArgument, pathPart: "probe"))
        let (log, _) = try fixture.open()
        #expect(log.status.probe.map(\.mode) == [.dataSync, .syncCall])
    }

    @Test("invalid options are rejected", arguments: [4096, 65_537, 1 << 31])
    func options(segmentByteCount: Int) throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = segmentByteCount
        let error = #expect(throws: LogError.self) { _ = try fixture.open() }
        #expect(error?.description.contains("segmentByteCount") == true)
    }
}
