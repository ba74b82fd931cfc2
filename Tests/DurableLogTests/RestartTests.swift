import CoreTypes
import PosixIO
import Synchronization
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

/// A process exits, another opens the log, and only then does the machine lose power. The second process must rely only
/// on data that is on disk, not just in the page cache.
@Suite("A restart, then a loss of power")
struct RestartTests {
    @Test(
        "data that a failed sync left only in memory is not treated as durable",
        arguments: [SyncMode.dataSync, .syncCall, .direct], RecoveryPolicy.allCases)
    func failedSync(_ mode: SyncMode, _ policy: RecoveryPolicy) throws {
        let first = try LogFixture(mode: mode, policy: policy)
        let (log, _) = try first.open()
        for slot in 1...3 as ClosedRange<UInt64> {
            try log.accept(slot)
            log.flush()
        }
        let fails = mode == .syncCall ? FileOperation.sync : .write
        first.fileSystem.inject(FaultInjection(fails, errno: .ioError, pathPart: "log-", shortByteCount: .max))
        try log.accept(4, count: 9_000)
        log.flush()
        #expect(log.failure != nil)
        let second = try LogFixture(first.fileSystem.image, mode: mode, policy: policy)
        let (again, believed) = try second.open()
        #expect(believed.accepted.count >= 3)
        let next = believed.highestSlot.rawValue + 1
        try again.accept(next, 2)
        again.flush()
        let third = try LogFixture(second.fileSystem.image.crashed { _ in .lost }, mode: mode, policy: policy)
        let recovered = try third.open().1
        #expect(recovered.accepted.map(\.slot.rawValue) == Array(1...next))
        #expect(recovered.accepted.allSatisfy { $0.state == .whole } && recovered.report.damages.isEmpty)
    }

    @Test("file names created just before a kill are synced before recovery relies on them")
    func names() throws {
        let moments = Mutex<[DiskImage]>([])
        let first = try LogFixture()
        let (log, _) = try first.open()
        first.fileSystem.observe { call, image in
            if call.operation == .syncDirectory { moments.withLock { $0.append(image) } }
        }
        for slot in 1...40 as ClosedRange<UInt64> {
            try log.accept(slot, count: 5_000)
            log.flush()
            while log.stepPreparer() {}
            if slot == 30 {
                log.retire(checkpoint: Slot(rawValue: 20), snapshot: Slot(rawValue: 20))
                while log.stepPreparer() {}
            }
        }
        first.fileSystem.observe(nil)
        let images = moments.withLock { $0 }
        #expect(images.count > 5)
        for image in images {
            let second = try LogFixture(image)
            let (again, believed) = try second.open(firstSlotNeeded: 21)
            let next = max(believed.highestSlot.rawValue, 20) + 1
            for slot in next..<(next + 10) {
                try again.accept(slot, 2, count: 5_000)
                again.flush()
                let third = try LogFixture(second.fileSystem.image.crashed { _ in .lost })
                #expect(try third.open(firstSlotNeeded: 21).1.highestSlot.rawValue == slot)
            }
        }
    }
}
