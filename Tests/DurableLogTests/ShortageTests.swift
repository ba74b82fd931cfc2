import CoreTypes
import PosixIO
import SystemPackage
import Testing

@testable import DurableLog

/// What the system has not got for the moment is waited for: reads go on, writes are refused meanwhile, and nothing ends.
@Suite("What passes")
struct ShortageTests {
    /// Writes until a record is refused; gives the number of the first slot that was not taken.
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
        "without a descriptor or memory the log waits, and goes on when there is one",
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
        "a prepared segment that the file system has no room to write to refuses writes, and ends nothing",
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
            // Whatever a crash leaves of the attempts: what was acknowledged is there.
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

    @Test("where prepared segments have no room of their own, one is given up, and made again when there is plenty")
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

    @Test("a segment that cannot be begun for lack of room is begun later")
    func beginning() throws {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        var slot: UInt64 = 1
        // The first group of each segment stands behind its header.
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

    @Test("a file system that takes no direct write after all is written to through its cache, durably")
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

    @Test("a log opens on a disk without room for the probe, and takes promises", arguments: [0, 5_000, 30_000])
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

    @Test("on a full disk there is room for the promises of many starts, whatever filled the log")
    func startsWhileFull() throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 262_144
        fixture.fileSystem.limit(toByteCount: 2 * 262_144)
        var (log, _) = try fixture.open()
        var next = fillUp(log, from: 1)
        #expect(next < 100)
        // An eighth of the segment, and a start takes two blocks: its mark and its promise.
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
