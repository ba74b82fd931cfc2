import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import DurableLog

/// A log with slot 1 acknowledged, and with groups in flight that hold one slot each from slot 2 on.
private struct Flight {
    let fixture: LogFixture
    let log: DurableLog
    let acknowledged: LogSequence
    private let byteCounts: [Int]

    /// - Parameter byteCounts: the payload size of each group; 0 stands for a promise, in a group without records.
    init(_ byteCounts: [Int], policy: RecoveryPolicy = .alone, mode: SyncMode = .syncCall) throws {
        self.byteCounts = byteCounts
        fixture = try LogFixture(mode: mode, policy: policy)
        (log, _) = try fixture.open()
        log.allowOverlap()
        _ = try log.append(membership: [UInt8]([1, 2, 3]).span.bytes)
        acknowledged = try log.accept(1, count: 100)
        log.flush()
        log.stepPosition()
        while log.stepPreparer() {}
        var slot: UInt64 = 1
        for byteCount in byteCounts {
            if byteCount == 0 {
                _ = try log.append(promise: ballot(1))
            } else {
                slot += 1
                try log.accept(slot, count: byteCount)
            }
            log.submit()
            try #require(log.stepIssue())
        }
    }

    /// The payload of each slot from 1.
    var payloads: [[UInt8]] {
        ([100] + byteCounts.filter { $0 > 0 }).enumerated().map { payload(UInt64($0 + 1), count: $1) }
    }

    /// Writes the groups. Returns a disk with all their blocks in its cache, and with the earlier durable position.
    func unsyncedImage() throws -> (image: DiskImage, groups: [LogMap.Group]) {
        let cached = MemoryFileSystem(image: fixture.fileSystem.image.crashed { _ in .kept })
        log.flush()
        let groups = Array(try map(fixture.fileSystem).groups.suffix(byteCounts.count))
        for group in groups {
            let range = Int(group.bytes.lowerBound)..<Int(group.bytes.upperBound)
            let bytes = Array(fixture.fileSystem.image.bytes(of: group.path)[range])
            try cached.open(group.path, .write).write(bytes.span.bytes, at: group.bytes.lowerBound)
        }
        return (cached.image, groups)
    }
}

private func map(_ fileSystem: MemoryFileSystem) throws -> LogMap {
    try LogMap(fileSystem: fileSystem, directory: LogFixture.directory)
}

private func powerFailure(of fixture: LogFixture) throws -> LogFixture {
    try LogFixture(fixture.fileSystem.image.crashed { _ in .lost }, mode: .syncCall, policy: fixture.options.policy)
}

@Suite("Overlapping syncs")
struct OverlapTests {
    private static let shapes = [[5_000, 100, 9_000, 100], [100, 0, 5_000, 0], [0, 100, 100, 5_000]]

    @Test("a group is acknowledged only after all earlier ones, and is readable meanwhile")
    func order() throws {
        let flight = try Flight([100, 100, 100])
        let log = flight.log
        #expect(log.stepWriter(skipping: 2) && log.stepWriter(skipping: 1))
        #expect(log.durableSequence == flight.acknowledged)
        #expect(try flight.fixture.inspect().report.cut?.slots == 2...4)
        for slot in 1...4 { #expect(try log.bytes(UInt64(slot))?.bytes == flight.payloads[slot - 1]) }
        #expect(log.stepWriter())
        #expect(log.durableSequence == log.lastSequence && log.status.overlapCount == 2)
        #expect(try flight.fixture.inspect().accepted.count == 4)
    }

    @Test("overlap needs permission, and excludes state, another segment and a fifth group")
    func limits() throws {
        let (held, _) = try LogFixture().open()
        for slot in 1...2 as ClosedRange<UInt64> {
            try held.accept(slot)
            held.submit()
            #expect(held.stepIssue() == (slot == 1))
        }
        func overlaps(_ byteCounts: [Int], _ append: (DurableLog) throws -> LogSequence) throws -> Bool {
            let log = try Flight(byteCounts).log
            _ = try append(log)
            log.submit()
            return log.stepIssue()
        }
        #expect(try overlaps([100, 100, 100]) { try $0.accept(9) })
        #expect(try overlaps([100, 100, 100, 100]) { try $0.accept(9) } == false)
        #expect(try overlaps([100]) { try $0.append(membership: [UInt8]([4]).span.bytes) } == false)
        #expect(try overlaps([30_000]) { try $0.accept(9, count: 30_000) } == false)

        let log = try Flight([]).log
        _ = try log.append(membership: [UInt8]([4]).span.bytes)
        log.submit()
        #expect(log.stepIssue())
        try log.accept(2)
        log.submit()
        #expect(!log.stepIssue())
    }

    @Test("no group overlaps while 256 KiB wait for a sync", arguments: [50_000, 70_000])
    func backlog(byteCount: Int) throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 1_048_576
        let (log, _) = try fixture.open()
        log.allowOverlap()
        try log.accept(1, count: 200_000)
        log.submit()
        #expect(log.stepIssue())
        try log.accept(2, count: byteCount)
        log.submit()
        #expect(log.stepIssue() == (byteCount == 50_000))
    }

    @Test("a standalone log keeps a prefix after a crash with any subset of the blocks", arguments: shapes)
    func standaloneCrashes(shape: [Int]) throws {
        let flight = try Flight(shape)
        let (image, _) = try flight.unsyncedImage()
        var counts = Set<Int>()
        for crashed in crashes(of: image, seed: 1) {
            let fixture = try LogFixture(crashed, mode: .syncCall)
            let (log, recovered) = try fixture.open()
            let count = recovered.accepted.count
            counts.insert(count)
            #expect(recovered.accepted.map(\.slot.rawValue) == Array(1...UInt64(count)))
            #expect(recovered.membership == [1, 2, 3] && !recovered.isMembershipUncertain)
            // The truncated slots get other values, which their old groups must never replace.
            while log.stepPreparer() {}
            try log.accept(UInt64(count + 1), 2, count: 50)
            log.flush()
            let (again, repeated) = try powerFailure(of: fixture).open()
            #expect(repeated.accepted.count == count + 1 && repeated.report.cut == nil)
            let expected = flight.payloads.prefix(count) + [payload(UInt64(count + 1), 2, count: 50)]
            #expect(try (1...UInt64(count + 1)).map { try again.bytes($0)?.bytes } == Array(expected))
        }
        #expect(counts == Set(1...flight.payloads.count))
    }

    @Test("a member keeps every intact record after such a crash, and reports the others as torn", arguments: shapes)
    func memberCrashes(shape: [Int]) throws {
        let flight = try Flight(shape, policy: .cluster)
        let (image, _) = try flight.unsyncedImage()
        var tornCount = 0
        for crashed in crashes(of: image, seed: 1) {
            let fixture = try LogFixture(crashed, mode: .syncCall, policy: .cluster)
            let intact = try map(fixture.fileSystem).groups.flatMap(\.records).filter(\.isWhole).map(\.slot)
            let (log, recovered) = try fixture.open()
            let torn = recovered.accepted.filter { $0.state != .whole }
            tornCount += torn.count
            #expect(recovered.accepted.map(\.slot.rawValue) == Array(1...recovered.highestSlot.rawValue))
            #expect(recovered.accepted.filter { $0.state == .whole }.map(\.slot) == intact)
            #expect(torn.allSatisfy(\.isTorn) && !recovered.isMembershipUncertain && !recovered.mayMissRecords)

            // Later groups do not turn the tear into corruption.
            log.allowOverlap()
            for _ in 0..<2 {
                _ = try log.append(promise: ballot(2))
                log.submit()
                #expect(log.stepIssue())
            }
            log.flush()
            log.stepPosition()
            let later = try powerFailure(of: fixture).inspect()
            #expect(later.accepted == recovered.accepted)
            #expect(later.report.damages.allSatisfy { $0.description.hasSuffix(" torn") })

            while log.stepPreparer() {}
            for entry in torn { try log.accept(entry.slot.rawValue, 2) }
            log.flush()
            #expect(try fixture.inspect().accepted.allSatisfy { $0.state == .whole })
            let scrub = log.makeScrub()
            while let finding = try scrub.step() { #expect(finding.damages.isEmpty) }
        }
        #expect(tornCount > 10)
    }

    @Test("a reader of a running server's log takes no group in flight for a fault", arguments: RecoveryPolicy.allCases)
    func liveLog(policy: RecoveryPolicy) throws {
        let (image, _) = try Flight([5_000, 100, 5_000], policy: policy).unsyncedImage()
        for state in crashes(of: image, seed: 1) {
            let live = try StoppedLog(
                fileSystem: MemoryFileSystem(image: state), directory: LogFixture.directory, policy: policy,
                firstSlotNeeded: .none, isLive: true)
            #expect(live.recovered.report.damages.isEmpty && live.recovered.report.cut == nil)
            #expect(
                live.recovered.accepted.map(\.state)
                    == Array(repeating: .whole, count: Int(live.recovered.highestSlot.rawValue)))
            #expect(try live.forEachRecord(in: 0) { record, _ in !record.isDamaged } && live.skipped.isEmpty)
        }
    }

    @Test(
        "a reader of a running log reports corruption, also without syncs",
        arguments: [SyncMode.syncCall, .unsafeNoSync])
    func liveCorruption(mode: SyncMode) throws {
        let flight = try Flight([100], mode: mode)
        flight.log.flush()
        let record = try #require(try map(flight.fixture.fileSystem).groups.flatMap(\.records).first)
        let fileSystem = flight.fixture.fileSystem
        let path = try map(fileSystem).segments[0].path
        fileSystem.change { $0.damage(path, at: record.bytes.lowerBound, flipping: 1) }
        let audit = try LogAudit(
            fileSystem: fileSystem, directory: LogFixture.directory, policy: .cluster, isLive: true)
        #expect(audit.recovered.report.damages.map(\.part) == [.payload(Slot(rawValue: 1))])
    }

    @Test("a reader of a stopped member's log reports a gap until its slots are replaced")
    func replacedGap() throws {
        let flight = try Flight([100, 100], policy: .cluster)
        #expect(flight.log.stepWriter(skipping: 1))
        let fixture = try powerFailure(of: flight.fixture)
        func loss() throws -> LogDamage? {
            let stopped = try StoppedLog(
                fileSystem: fixture.fileSystem, directory: LogFixture.directory, policy: .cluster,
                firstSlotNeeded: .none)
            _ = try stopped.forEachRecord(in: 0) { _, _ in true }
            return stopped.skipped[0]
        }
        #expect(try loss()?.wasDurable == false)
        let (log, _) = try fixture.open()
        try log.accept(2, 2)
        log.flush()
        #expect(try loss() == nil)
    }

    @Test("the loss of an acknowledged group that was overlapped is corruption", arguments: [false, true])
    func corruption(isProvenByMark: Bool) throws {
        let flight = try Flight([100, 100, 100])
        flight.log.flush()
        let group = try #require(try map(flight.fixture.fileSystem).groups.first { $0.highestSlot.rawValue == 2 })
        if isProvenByMark { flight.log.stepMark() }
        var image = flight.fixture.fileSystem.image
        for path in image.paths where isProvenByMark && path.string.contains("position") { image.lose(path) }
        image.damage(group.path, at: group.header.lowerBound, flipping: 1)
        #expect(throws: LogError.self) { try LogFixture(image).open() }
        let (log, recovered) = try LogFixture(image, policy: .cluster).open()
        #expect(recovered.accepted.map(\.state) == [.whole, .faulty, .whole, .whole])
        #expect(!recovered.accepted[1].isTorn)
        #expect(try log.makeScrub().step()?.damages.count == 1)
    }

    @Test("an unreadable group is not taken for a torn one", arguments: RecoveryPolicy.allCases)
    func unreadable(policy: RecoveryPolicy) throws {
        let (cached, groups) = try Flight([100, 100], policy: policy).unsyncedImage()
        var image = cached.crashed { _ in .kept }
        image.makeUnreadable(groups[0].path, at: groups[0].bytes.lowerBound)
        #expect(throws: LogError.self) { try LogFixture(image, policy: policy).open() }
    }

    @Test("a failed sync fails every group in flight, and the next start syncs what it finds of them")
    func failure() throws {
        for failing in 0..<3 {
            let flight = try Flight([100, 100, 100])
            let log = flight.log
            let fileSystem = flight.fixture.fileSystem
            if failing < 2 { #expect(log.stepWriter(skipping: 2)) }
            fileSystem.inject(FaultInjection(.sync, errno: .ioError, pathPart: "log-0"))
            #expect(!log.stepWriter(skipping: failing) && !log.stepWriter())
            #expect(log.failure != nil && log.durableSequence == flight.acknowledged)

            // The kernel still serves the pages whose sync failed.
            let restarted = try LogFixture(fileSystem.image, mode: .syncCall, policy: .cluster)
            let (_, recovered) = try restarted.open()
            #expect(recovered.highestSlot.rawValue == 4)
            #expect(try powerFailure(of: restarted).inspect().accepted == recovered.accepted)
        }
    }

    @Test("after a lack of space, every group in flight is written again")
    func shortage() throws {
        let flight = try Flight([100, 5_000, 100])
        let log = flight.log
        let fileSystem = flight.fixture.fileSystem
        #expect(log.stepWriter(skipping: 2))
        fileSystem.inject(FaultInjection(.sync, errno: .noSpace, isPersistent: true, pathPart: "log-0"))
        #expect(!log.stepWriter(skipping: 1) && log.status.isShortOfSpace)
        _ = try log.append(promise: ballot(2))
        log.submit()
        #expect(!log.stepIssue() && log.durableSequence == flight.acknowledged)
        fileSystem.inject([])
        var writeCount = 0
        while log.stepWriter() { writeCount += 1 }
        #expect(writeCount == 4 && log.durableSequence == log.lastSequence)
        let (again, recovered) = try powerFailure(of: flight.fixture).open()
        #expect(recovered.promised == ballot(2) && recovered.report.damages.isEmpty)
        #expect(try (1...4).map { try again.bytes($0)?.bytes } == flight.payloads)
    }
}
