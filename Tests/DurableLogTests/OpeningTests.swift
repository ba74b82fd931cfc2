import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Opening a directory")
struct OpeningTests {
    /// A log of forty slots over several segments.
    private func make() throws -> LogFixture {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        for slot in 1...40 as ClosedRange<UInt64> {
            try log.accept(slot, count: 5_000)
            log.flush()
        }
        while log.stepPreparer() {}
        return try LogFixture(fixture.fileSystem.image)
    }

    private func path(_ ordinal: UInt64) -> FilePath {
        LogFixture.directory.appending(SegmentName.log(ordinal).string)
    }

    @Test("a log is created in an empty directory only if the caller allows it")
    func mayCreate() throws {
        var fixture = try LogFixture()
        fixture.options.mayCreate = false
        #expect(throws: LogError.missing(directory: LogFixture.directory)) { _ = try fixture.open() }
        #expect(throws: LogError.missing(directory: LogFixture.directory)) { _ = try fixture.inspect() }
        #expect(try fixture.fileSystem.list(LogFixture.directory).isEmpty)
    }

    @Test("a log of another cluster or incarnation is refused, naming both")
    func identity() throws {
        var random = SplitMix64(seed: 5)
        let mine = LogIdentity(using: &random)
        let other = LogIdentity(using: &random)
        let fixture = try LogFixture()
        #expect(try fixture.open(identity: mine).1.identity == mine)
        let again = try LogFixture(fixture.fileSystem.image)
        let error = #expect(throws: LogError.self) { _ = try again.open(identity: other) }
        #expect(error?.description.contains(mine.clusterID.value.description) == true)
        #expect(error?.description.contains(other.incarnation.value.description) == true)
        #expect(try again.open(identity: mine).1.identity == mine)
    }

    @Test("a missing segment between two others is reported by name")
    func missingSegment() throws {
        let fixture = try make()
        var image = fixture.fileSystem.image
        image.lose(path(3))
        for policy in RecoveryPolicy.allCases {
            #expect(throws: LogError.missingSegment(path: path(3))) {
                _ = try LogFixture(image, policy: policy).open()
            }
        }
    }

    @Test("a standalone log detects removed first segments by their missing slots")
    func missingSlots() throws {
        let fixture = try make()
        var image = fixture.fileSystem.image
        image.lose(path(1))
        let error = #expect(throws: LogError.self) { _ = try LogFixture(image).open() }
        guard case .missingSlots(_, let first, _) = error else { return #expect(Bool(false), "\(error as Any)") }
        #expect(first.rawValue == 1)
        #expect(try LogFixture(image).open(firstSlotNeeded: 30).1.accepted.count == 11)
    }

    @Test("a segment of a later version is refused, naming the version")
    func newerVersion() throws {
        let fixture = try make()
        let header = SegmentHeader(
            ordinal: 9_999, generation: .none, segmentByteCount: 65_536,
            identity: LogIdentity(clusterID: ClusterID(.none), incarnation: Incarnation(.none)))
        let block = AlignedBuffer(byteCount: 4096)
        header.encode(into: block)
        block.store(littleEndian: UInt32(2), at: 12)
        block.store(littleEndian: crcOf(block, 12..<128), at: 8)
        try fixture.fileSystem.open(path(1), .write).write(block.bytes(0..<4096), at: 0)
        #expect(throws: LogError.newerVersion(path: path(1), version: 2)) { _ = try fixture.open() }
    }

    @Test("a file of the wrong size is refused")
    func wrongSize() throws {
        let fixture = try make()
        try fixture.fileSystem.open(path(2), .write).resize(to: 61_440)
        let error = #expect(throws: LogError.self) { _ = try fixture.open() }
        #expect(error?.description.contains("size") == true)
    }

    @Test("an unreadable block counts as corruption, never as the end of the log")
    func unreadable() throws {
        let fixture = try make()
        let last = try fixture.fileSystem.list(LogFixture.directory).filter { $0.hasPrefix("log-") }.count
        // Test a group in the middle, and then the block after the last group.
        fixture.fileSystem.inject(
            FaultInjection(.read, errno: .ioError, isPersistent: true, pathPart: path(2).string, offsets: 8192..<8193))
        #expect(throws: LogError.self) { _ = try fixture.inspect() }
        let cluster = try LogFixture(fixture.fileSystem.image, policy: .cluster)
        cluster.fileSystem.inject(
            FaultInjection(.read, errno: .ioError, isPersistent: true, pathPart: path(2).string, offsets: 8192..<8193))
        let recovered = try cluster.inspect()
        #expect(recovered.accepted.filter { $0.state == .faulty }.count == 1)
        let files = try LogFiles(cluster.fileSystem, LogFixture.directory, isSyncing: false)
        var recovery = LogRecovery(
            policy: .alone, firstSlotNeeded: Slot(rawValue: 1), identity: recovered.identity)
        fixture.fileSystem.inject()
        try recovery.run(try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false))
        let end = recovery.position
        let endPath = try #require(end.segment?.path)
        #expect(files.segments.count == last)
        for policy in RecoveryPolicy.allCases {
            let broken = try LogFixture(fixture.fileSystem.image, policy: policy)
            broken.fileSystem.inject(
                FaultInjection(
                    .read, errno: .ioError, isPersistent: true, pathPart: endPath.string,
                    offsets: end.offset..<(end.offset + 1)))
            #expect(throws: LogError.self) { _ = try broken.inspect() }
            // No group can follow a block that was never written, so nothing is lost.
            broken.fileSystem.inject(
                FaultInjection(
                    .read, errno: .ioError, isPersistent: true, pathPart: endPath.string,
                    offsets: (end.offset + 4_096)..<(end.offset + 4_097)))
            #expect(throws: Never.self) { _ = try broken.inspect() }
            // After any other block, the unreadable one may hold the proof of a durable group.
            let noise = [UInt8](repeating: 0x5A, count: 4_096)
            try broken.fileSystem.open(endPath, .write).write(noise.span.bytes, at: end.offset)
            #expect(throws: LogError.self) { _ = try broken.inspect() }
        }
    }

    @Test("an unreadable first block of the next segment may hide the next group")
    func unreadableNextSegment() throws {
        for policy in RecoveryPolicy.allCases {
            let fixture = try LogFixture(policy: policy)
            let (log, _) = try fixture.open()
            var slot: UInt64 = 0
            repeat {
                slot += 1
                try log.accept(slot, count: 9_000)
                log.flush()
                while log.stepPreparer() {}
            } while log.status.segmentCount < 2
            // Destroy the following group, so that nothing proves that the first one existed.
            let second = try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false).segments[1]
            let scan = try SegmentScan.of(second.file, second.header)
            #expect(scan.groups.count == 2)
            let zeros = [UInt8](repeating: 0, count: 4_096)
            try fixture.fileSystem.open(second.path, .write).write(zeros.span.bytes, at: scan.groups[1].header.offset)
            fixture.fileSystem.inject(
                FaultInjection(
                    .read, errno: .ioError, isPersistent: true, pathPart: path(2).string,
                    offsets: Layout.firstGroupOffset..<(Layout.firstGroupOffset + 1)))
            #expect(throws: LogError.self) { _ = try fixture.inspect() }
        }
    }

    @Test("segments of another size are readable, and new segments have the configured size")
    func otherSize() throws {
        var fixture = try make()
        fixture.options.segmentByteCount = 131_072
        let (log, recovered) = try fixture.open()
        #expect(recovered.accepted.count == 40)
        for slot in 41...80 as ClosedRange<UInt64> {
            try log.accept(slot, count: 5_000)
            log.flush()
        }
        while log.stepPreparer() {}
        for slot in 1...80 as ClosedRange<UInt64> { #expect(try log.bytes(slot)?.bytes == payload(slot, count: 5_000)) }
        let sizes = fixture.fileSystem.image.paths.filter { $0.string.contains("log-") }
            .compactMap { fixture.fileSystem.image.byteCount(of: $0) }
        #expect(sizes.first == 65_536 && sizes.last == 131_072)
    }

    @Test("unrelated files are left untouched")
    func foreignFiles() throws {
        let fixture = try make()
        for name in ["notes.txt", "log-1", "log-00000000000000zz", "cut-0000000000000001"] {
            _ = try fixture.fileSystem.open(LogFixture.directory.appending(name), [.write, .create])
        }
        let (log, recovered) = try fixture.open()
        #expect(recovered.accepted.count == 40)
        while log.stepPreparer() {}
        #expect(try fixture.fileSystem.list(LogFixture.directory).contains("cut-0000000000000001"))
        #expect(try fixture.fileSystem.list(LogFixture.directory).contains("notes.txt"))
    }

    @Test("inspecting changes nothing")
    func inspecting() throws {
        let fixture = try make()
        fixture.fileSystem.record(true)
        #expect(try fixture.inspect().accepted.count == 40)
        let changing: [FileOperation] = [.create, .write, .sync, .rename, .remove, .resize, .allocate, .syncDirectory]
        #expect(!fixture.fileSystem.calls.contains { changing.contains($0.operation) })
    }

    @Test("every recovered segment is synced before anything is written")
    func syncsFirst() throws {
        let fixture = try make()
        fixture.fileSystem.record(true)
        _ = try fixture.open()
        let calls = fixture.fileSystem.calls.prefix { $0.operation != .write }
        let synced = Set(calls.filter { $0.operation == .sync }.map(\.path))
        let read = calls.filter { $0.operation == .read && $0.path.stem != "durable-position" }
        #expect(synced.count > 3 && synced == Set(read.map(\.path)))
        #expect(calls.contains { $0.operation == .syncDirectory })
    }
}

func crcOf(_ buffer: AlignedBuffer, _ range: Range<Int>) -> UInt32 {
    let copy = [UInt8](copying: buffer.bytes(range))
    return checksum(copy)
}
