import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

/// The log waits out a transient shortage: reads continue, writes are refused meanwhile, and the log does not fail.
@Suite("Transient shortages")
struct ShortageTests {
    /// Writes up to 100 records, until one is refused. Returns the first slot that was not written.
    private func fillUp(_ log: DurableLog, from first: UInt64) -> UInt64 {
        var slot = first
        while slot < first + 100, (try? log.accept(slot, count: 5_000)) != nil {
            log.flush()
            while log.stepPreparer() {}
            slot += 1
        }
        return slot
    }

    private func expectAll(_ log: DurableLog, through last: UInt64) throws {
        for slot in 1...last {
            #expect(try log.bytes(slot)?.bytes == payload(slot, count: 5_000), "slot \(slot)")
        }
    }

    @Test(
        "the log waits out a lack of file descriptors or memory, and then continues",
        arguments: [Errno.tooManyOpenFiles, .tooManyOpenFilesInSystem, .noMemory])
    func descriptors(_ errno: Errno) throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        #expect(fillUp(log, from: 1) == 101)
        fixture.fileSystem.inject(
            [FileOperation.open, .create, .syncDirectory].map { FaultInjection($0, errno: errno, isPersistent: true) })
        let refused = fillUp(log, from: 101)
        #expect(refused < 201, "writes are refused before memory runs out")
        #expect(log.failure == nil && log.status.isShortOfSpace)
        try expectAll(log, through: refused - 1)
        fixture.fileSystem.inject()
        log.flush()
        #expect(log.durableSequence == log.lastSequence)
        while log.stepPreparer() {}
        #expect(!log.status.isShortOfSpace)
        #expect(fillUp(log, from: refused) == refused + 100)
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open().1
        #expect(recovered.accepted.count == Int(refused) + 99 && recovered.report.damages.isEmpty)
    }

    @Test(
        "running out of space within a prepared segment refuses writes without failing the log",
        arguments: [SyncMode.direct, .dataSync, .syncCall], [Errno.noSpace, .diskQuotaExceeded])
    func copyOnWrite(_ mode: SyncMode, _ errno: Errno) throws {
        for shortByteCount in [0, 4_096, 8_192, .max] {
            let fixture = try LogFixture(mode: mode)
            let (log, _) = try fixture.open()
            #expect(fillUp(log, from: 1) == 101)
            fixture.fileSystem.inject(
                FaultInjection(
                    .write, errno: errno, isPersistent: true, pathPart: "log-", shortByteCount: shortByteCount),
                FaultInjection(.create, errno: errno, isPersistent: true))
            let refused = fillUp(log, from: 101)
            #expect(refused == 102, "the record that met the full disk waits, and the next one is refused")
            #expect(log.failure == nil && log.status.isShortOfSpace && !log.hasRoom(forByteCount: 1))
            try expectAll(log, through: 101)
            // Acknowledged data survives, whatever a crash leaves of the failed attempts.
            for survival in [DiskImage.Survival.lost, .kept, .torn(sectors: 0x0F)] {
                let crashed = try LogFixture(fixture.fileSystem.image.crashed { _ in survival }, mode: mode)
                #expect(try crashed.open().1.accepted.count >= 100)
            }
            fixture.fileSystem.inject()
            log.flush()
            #expect(log.durableSequence == log.lastSequence && log.hasRoom(forByteCount: 5_000))
            #expect(fillUp(log, from: refused) == refused + 100)
            let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }, mode: mode).open().1
            #expect(recovered.accepted.count == 201 && recovered.report.damages.isEmpty)
        }
    }

    @Test("on a copy-on-write file system, a prepared segment is freed and later recreated")
    func givesRoom() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        #expect(fillUp(log, from: 1) == 101 && log.status.preparedCount == 2)
        let used = UInt64.max - (try fixture.fileSystem.freeByteCount(LogFixture.directory))
        fixture.fileSystem.inject(FaultInjection(.write, errno: .noSpace, isPersistent: true, pathPart: "log-"))
        #expect(fillUp(log, from: 101) == 102 && log.status.preparedCount == 1)
        fixture.fileSystem.inject()
        fixture.fileSystem.limit(toByteCount: used + 65_536)
        log.flush()
        #expect(log.durableSequence == log.lastSequence && !log.stepPreparer())
        #expect(log.status.preparedCount == 1 && log.status.isShortOfSpace)
        fixture.fileSystem.limit(toByteCount: .max)
        while log.stepPreparer() {}
        #expect(log.status.preparedCount == 2 && !log.status.isShortOfSpace)
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open().1
        #expect(recovered.accepted.count == 101)
    }

    @Test("a segment that cannot be started for lack of space is started later")
    func beginning() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        var slot: UInt64 = 1
        // Each segment's first group follows the segment header.
        fixture.fileSystem.inject(
            FaultInjection(
                .write, errno: .noSpace, isPersistent: true, pathPart: "log-0000000000000002", offsets: 4_096..<8_192))
        slot = fillUp(log, from: slot)
        #expect(log.failure == nil && slot < 20)
        fixture.fileSystem.inject()
        log.flush()
        #expect(fillUp(log, from: slot) == slot + 100)
        let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open().1
        #expect(recovered.accepted.count == Int(slot) + 99)
    }

    @Test("the log falls back to durable buffered writes if direct writes are rejected")
    func fallsBack() throws {
        for part in ["log-", ".new", "spare-"] {
            let fixture = try LogFixture()
            let (log, _) = try fixture.open()
            fixture.fileSystem.inject(FaultInjection(.write, errno: .invalidArgument, pathPart: part))
            #expect(fillUp(log, from: 1) == 101)
            #expect(log.failure == nil)
            #expect(log.status.syncMode == (part == "log-" ? .dataSync : .direct))
            let recovered = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }).open().1
            #expect(recovered.accepted.count == 100 && recovered.report.damages.isEmpty)
        }
    }

    @Test("a log opens without space for the probe, and accepts promises", arguments: [0, 5_000, 30_000])
    func opensWithoutProbe(_ byteCountLeft: UInt64) throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        #expect(fillUp(log, from: 1) == 101)
        var full = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost })
        full.options.syncMode = nil
        let used = try UInt64.max - full.fileSystem.freeByteCount(LogFixture.directory)
        full.fileSystem.limit(toByteCount: used + byteCountLeft)
        let (again, _) = try full.open()
        try expectAll(again, through: 100)
        let sequence = try again.append(promise: ballot(2))
        again.flush()
        #expect(again.durableSequence >= sequence)
        #expect(!(try full.fileSystem.list(LogFixture.directory).contains("log-probe")))
    }

    @Test("a full disk has space for the promises of many restarts")
    func startsWhileFull() throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 262_144
        fixture.fileSystem.limit(toByteCount: 2 * 262_144)
        var (log, _) = try fixture.open()
        var next = fillUp(log, from: 1)
        #expect(next < 100)
        // The reserve is an eighth of the segment. Each start uses two blocks: a mark and a promise.
        for round in 2...5 as ClosedRange<UInt64> {
            let options = fixture.options
            fixture = try LogFixture(fixture.fileSystem.image.crashed { _ in .lost })
            fixture.options = options
            fixture.fileSystem.limit(toByteCount: 2 * 262_144)
            (log, _) = try fixture.open()
            let sequence = try log.append(promise: ballot(round))
            log.flush()
            #expect(log.durableSequence >= sequence, "start \(round)")
            while log.stepPreparer() {}
            next = fillUp(log, from: next)
        }
    }
}
