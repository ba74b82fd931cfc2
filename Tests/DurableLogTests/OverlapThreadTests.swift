import CoreTypes
import PosixIO
import Synchronization
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Overlapping syncs on the log's threads", .timeLimit(.minutes(2)))
struct OverlapThreadTests {
    private let disk = SlowFileSystem()
    private let wake = WakeSignal()

    private func open(markDelayMilliseconds: UInt64 = 600_000) throws -> (DurableLog, RecoveredLog) {
        try disk.createDirectory("/log")
        var options = LogOptions()
        options.segmentByteCount = 262_144
        options.syncMode = .dataSync
        options.markDelayMilliseconds = markDelayMilliseconds
        let (log, recovered) = try DurableLog.open(
            fileSystem: disk, directory: "/log", options: options, firstSlotNeeded: Slot(rawValue: 1),
            onProgress: { [wake] in wake.signal() })
        log.allowOverlap()
        return (log, recovered)
    }

    private func wait(until isDone: () -> Bool) { while !isDone() { _ = WakeSignal().wait(nanoseconds: 200_000) } }

    @Test(
        "later groups are synced while the first hangs, and share its fate", arguments: [nil, Errno.ioError, .noSpace])
    func hungSync(errno: Errno?) throws {
        let (log, _) = try open()
        disk.holdsFirst.store(true, ordering: .releasing)
        disk.startedCount.store(0, ordering: .relaxed)
        let syncCount = log.status.syncTime.count
        for slot in 1...4 {
            try log.accept(UInt64(slot))
            log.submit()
            wait { disk.startedCount.load(ordering: .relaxed) == slot }
        }
        wait { log.status.syncTime.count == syncCount + 3 }
        let last = try log.accept(5)
        log.submit()
        #expect(log.durableSequence == .none && disk.startedCount.load(ordering: .relaxed) == 4)

        if let errno { disk.base.inject(FaultInjection(.write, errno: errno, pathPart: "log-0000000000000001")) }
        disk.holdsFirst.store(false, ordering: .releasing)
        while log.durableSequence < last, log.failure == nil { wake.wait() }
        #expect(log.durableSequence == (errno == .ioError ? .none : last))
        #expect(disk.startedCount.load(ordering: .relaxed) == (errno == .ioError ? 4 : errno == nil ? 5 : 9))
        #expect(disk.sharedFileCount.load(ordering: .relaxed) == 0)
        log.close()
    }

    @Test("no wake-up is lost among groups, marks and new segments", arguments: [1, 2] as [UInt64])
    func irregularWrites(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (log, _) = try open(markDelayMilliseconds: 0)
        for slot in 1...400 as ClosedRange<UInt64> {
            let sequence = try log.accept(slot)
            log.submit()
            if random.next() % 8 == 0 { while log.durableSequence < sequence { wake.wait() } }
            _ = WakeSignal().wait(nanoseconds: random.next() % 8 == 0 ? 2_500_000 : random.next() % 800_000)
        }
        log.close()
        #expect(log.status.overlapCount > 0 && disk.sharedFileCount.load(ordering: .relaxed) == 0)
        let (again, recovered) = try open()
        #expect(recovered.report.wasCleanStop && recovered.report.damages.isEmpty)
        for slot in 1...400 as ClosedRange<UInt64> { #expect(try again.bytes(slot)?.bytes == payload(slot)) }
        again.close()
    }
}
