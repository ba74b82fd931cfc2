import CoreTypes
import PosixIO
import Synchronization
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import DurableLog

@Suite("Packed history")
struct PackingTests {
    private var fixture: LogFixture
    private var disk: MemoryFileSystem { fixture.fileSystem }
    /// A segment holds about 45 unbatched writes, so these fill two and start the third.
    private let slots: ClosedRange<UInt64> = 1...100

    init() throws {
        fixture = try LogFixture()
        fixture.options.segmentByteCount = 3 * PackedHeader.chunkByteCount
    }

    private func path(_ name: SegmentName) -> FilePath { LogFixture.directory.appending(name.string) }

    private func packedCount(_ disk: MemoryFileSystem) -> Int { disk.image.paths.count { $0.extension == "packed" } }

    /// Writes one group per slot, and turns the full segments into history.
    private func write(_ slots: ClosedRange<UInt64>, to log: DurableLog, byteCount: Int? = nil) throws {
        for slot in slots {
            try log.accept(slot, count: byteCount)
            log.flush()
            while log.stepPreparer() {}
        }
        log.retain(checkpoint: Slot(rawValue: slots.upperBound), snapshot: Slot(rawValue: slots.upperBound))
    }

    private func openWithHistory() throws -> DurableLog {
        let (log, _) = try fixture.open()
        try write(slots, to: log)
        return log
    }

    private func pack(_ log: DurableLog) {
        log.packHistory()
        while log.stepPreparer() {}
    }

    private func expectAll(_ slots: ClosedRange<UInt64>, in log: DurableLog) throws {
        #expect(try slots.allSatisfy { try log.bytes($0)?.bytes == payload($0) })
    }

    /// Opens another disk, and checks that it has every slot and can finish packing.
    private func expectRecovery(from image: DiskImage) throws {
        var restarted = try LogFixture(image)
        restarted.options = fixture.options
        let (log, recovered) = try restarted.open()
        #expect(recovered.report.damages.isEmpty && recovered.accepted.count { $0.state == .whole } == slots.count)
        try write(101...150, to: log)
        pack(log)
        let names = try restarted.fileSystem.list(LogFixture.directory)
        #expect(packedCount(restarted.fileSystem) == 3 && !names.contains { $0.hasSuffix(".new") })
        #expect(names.count { $0.hasPrefix("log-") } == SegmentName.ordinals(in: names).count)
        #expect(try restarted.inspect().accepted.count { $0.state == .whole } == 150)
    }

    @Test("a packed segment has the same bytes, and takes a tenth of the space")
    func contents() throws {
        let log = try openWithHistory()
        let original = disk.image.bytes(of: path(.log(1)))
        let before = (
            recovered: try fixture.inspect(), byteCount: log.extent.historyByteCount(through: Slot(rawValue: 100))
        )
        while log.stepPreparer() {}
        #expect(packedCount(disk) == 0)
        pack(log)
        #expect(log.status.packedSegmentCount == 2 && log.status.spareCount == 2)
        #expect(10 * log.extent.historyByteCount(through: Slot(rawValue: 100)) < before.byteCount)
        let file = try SegmentFile(1, in: LogFixture.directory, disk)
        #expect(try file.isPacked && file.read(byteCountMax: 1 << 20, at: 0) == original)
        #expect(try file.read(byteCountMax: 70_000, at: 65_001) == Array(original[65_001..<135_001]))
        #expect(try fixture.inspect().accepted == before.recovered.accepted)
        #expect(try DurableLog.owner(fileSystem: disk, directory: LogFixture.directory) == before.recovered.identity)
        try expectAll(slots, in: log)
        let scrub = log.makeScrub()
        while let finding = try scrub.step() { #expect(finding.damages.isEmpty) }
        let sizes = log.extent.segments.map(\.byteCount)
        log.close()
        #expect(try fixture.open(firstSlotNeeded: 101).0.extent.segments.map(\.byteCount) == sizes)
    }

    @Test("a log that keeps its history recycles its files, and removes the packed ones with the history")
    func recycling() throws {
        let log = try openWithHistory()
        pack(log)
        let createdCount = log.status.createdSegmentCount
        for start in stride(from: 101 as UInt64, to: 500, by: 50) {
            try write(start...start + 49, to: log)
            pack(log)
        }
        #expect(log.status.createdSegmentCount == createdCount && packedCount(disk) == 11)
        try expectAll(1...500, in: log)
        log.discardHistory(through: Slot(rawValue: 500))
        while log.stepPreparer() {}
        #expect(packedCount(disk) == 0 && log.failure == nil)
    }

    @Test("only groups of less than two blocks are packed, compressible or not", arguments: [3_800, 4_000])
    func padding(byteCount: Int) throws {
        let (log, _) = try fixture.open()
        var random = SplitMix64(seed: 1)
        let bytes = (0..<100).map { _ in (0..<byteCount).map { _ in UInt8(truncatingIfNeeded: random.next()) } }
        for (slot, value) in zip(slots, bytes) {
            _ = try log.append(accepted: Slot(rawValue: slot), ballot: ballot(1), payload: value.span.bytes)
            log.flush()
        }
        try write(101...101, to: log)
        pack(log)
        #expect(packedCount(disk) == (byteCount == 3_800 ? 2 : 0))
        #expect(try slots.map { try log.bytes($0)?.bytes } == bytes)
    }

    @Test("a tool's reader follows a segment that is packed and recycled meanwhile")
    func otherProcess() throws {
        let log = try openWithHistory()
        let tool = try StoppedLog(
            fileSystem: disk, directory: LogFixture.directory, policy: .alone, firstSlotNeeded: .none)
        pack(log)
        try write(101...300, to: log)
        #expect(log.status.recycledSegmentCount == 2 && !tool.segments[0].isRetired(in: disk))
        var payloads: [[UInt8]] = []
        _ = try tool.forEachRecord(in: 0) { _, bytes in
            payloads.append([UInt8](copying: bytes))
            return true
        }
        #expect(payloads == (1...44).map { payload($0) })
    }

    @Test("a segment is packed only after it is archived, and a later archive gets its original bytes")
    mutating func archive() throws {
        let first = try openWithHistory()
        let original = disk.image.bytes(of: path(.log(1)))
        pack(first)
        first.close()
        fixture.options.archive = "/archive"
        try disk.createDirectory("/archive")
        disk.inject(FaultInjection(.write, errno: .ioError, isPersistent: true, pathPart: "/archive"))
        let (log, recovered) = try fixture.open()
        try write(101...150, to: log)
        pack(log)
        #expect(packedCount(disk) == 2)
        disk.inject([])
        pack(log)
        let archive = LogArchive("/archive", recovered.identity.incarnation, fileSystem: disk)
        #expect(packedCount(disk) == 3 && disk.image.bytes(of: archive.path(of: 1)) == original)
    }

    @Test("packing waits while the disk is nearly full")
    func budget() throws {
        let log = try openWithHistory()
        _ = log.limit(to: LogBudget(optionalSegmentCount: 0, mayGrow: true, keepsUnarchived: true))
        pack(log)
        #expect(packedCount(disk) == 0)
        _ = log.limit(to: .unlimited)
        pack(log)
        #expect(packedCount(disk) == 2)
    }

    @Test("a crash at any step of packing loses nothing")
    func crash() throws {
        let log = try openWithHistory()
        let images = Mutex<[DiskImage]>([])
        disk.observe { _, image in images.withLock { $0.append(image) } }
        pack(log)
        disk.observe(nil)
        var count = 0
        for (number, image) in images.withLock({ $0 }).enumerated() {
            for crashed in crashes(of: image, seed: UInt64(number), seededCount: 2) {
                count += 1
                try expectRecovery(from: crashed)
            }
        }
        #expect(count > 20)
    }

    @Test(
        "a failure of any call loses nothing, and a full disk only delays packing",
        arguments: [FileOperation.open, .create, .read, .write, .sync, .rename, .syncDirectory],
        [Errno.noSpace, .ioError])
    func failure(operation: FileOperation, errno: Errno) throws {
        try openWithHistory().close()
        for ordinal in 1... {
            var trial = try LogFixture(disk.image)
            trial.options = fixture.options
            let (log, _) = try trial.open()
            log.retain(checkpoint: Slot(rawValue: 100), snapshot: Slot(rawValue: 100))
            let callCount = trial.fileSystem.callCount(operation)
            trial.fileSystem.inject(FaultInjection(operation, ordinal: ordinal, errno: errno))
            pack(log)
            if trial.fileSystem.callCount(operation) - callCount < ordinal { break }
            try expectAll(slots, in: log)
            try expectRecovery(from: trial.fileSystem.image.crashed { _ in .lost })
            #expect(log.failure == nil || operation == .syncDirectory && errno == .ioError)
            guard errno == .noSpace, operation != .read else { continue }
            pack(log)
            #expect(log.status.packedSegmentCount == 2 && log.status.spareCount == 2 && !log.hasShortage)
        }
    }

    @Test("a copy that cannot be read back does not replace its segment")
    func verification() throws {
        let log = try openWithHistory()
        disk.inject(FaultInjection(.read, errno: .ioError, isPersistent: true, pathPart: ".new", offsets: 40..<41))
        pack(log)
        #expect(packedCount(disk) == 0 && log.failure == nil)
        #expect(log.takePackingFailure()?.errno == .ioError && log.takePackingFailure() == nil)
        try expectAll(slots, in: log)
    }

    @Test("a segment with a corrupt header stays repairable")
    func corruptSource() throws {
        let log = try openWithHistory()
        disk.change { $0.damage(path(.log(1)), at: 20, flipping: 1) }
        pack(log)
        #expect(
            try packedCount(disk) == 1
                && DurableLog.restoreHeaders(fileSystem: disk, directory: LogFixture.directory) == 1)
    }

    @Test("corruption anywhere in a packed file is reported with its name, and returns no wrong bytes")
    func corruption() throws {
        pack(try openWithHistory())
        let packed = path(.packed(1))
        let byteCount = try #require(disk.image.byteCount(of: packed))
        var images = (Array(0..<72) + stride(from: 72, to: byteCount, by: 211)).map { offset in
            var image = disk.image
            image.damage(packed, at: offset, flipping: 0x41)
            return image
        }
        for length in [0, 30, byteCount / 2, byteCount - 1] {
            let short = MemoryFileSystem(image: disk.image)
            try short.open(packed, .write).resize(to: length)
            images.append(short.image)
        }
        for image in images {
            do throws(LogError) {
                let log = try StoppedLog(
                    fileSystem: MemoryFileSystem(image: image), directory: LogFixture.directory, policy: .alone,
                    firstSlotNeeded: .none)
                // LZ4 can encode the same bytes in several ways.
                #expect(log.recovered.accepted.count { $0.state == .whole } == slots.count)
            } catch {
                guard case .damaged = error else { throw error }
                #expect(error.description.contains(packed.string), "\(error)")
            }
        }
    }

    @Test("a corrupt chunk is archived as zeros, and does not replace an intact archived copy")
    func archiving() throws {
        let log = try openWithHistory()
        let original = disk.image.bytes(of: path(.log(1)))
        pack(log)
        let segment = try #require(log.shared.locked { log.shared.catalog.live.first })
        try disk.createDirectory("/archives")
        let intact = LogArchive("/archives/intact", segment.header.identity.incarnation, fileSystem: disk)
        let later = LogArchive("/archives/later", segment.header.identity.incarnation, fileSystem: disk)
        #expect(try intact.keep(segment, from: nil, to: segment.groupsEnd) { true })
        let middle = try #require(try PackedChunk(1, of: disk.open(path(.packed(1)), [])))
        disk.change { $0.damage(path(.packed(1)), at: middle.offset + 10, flipping: 1) }
        for archive in [intact, later] { #expect(try archive.keep(segment, from: nil, to: segment.groupsEnd) { true }) }
        var expected = original
        expected.replaceSubrange(65_536..<131_072, with: repeatElement(0, count: 65_536))
        #expect(
            disk.image.bytes(of: intact.path(of: 1)) == original && disk.image.bytes(of: later.path(of: 1)) == expected)
    }

    @Test("a log that has lost the segments after a packed one continues in a new segment")
    mutating func packedEnd() throws {
        let first = try openWithHistory()
        pack(first)
        first.close()
        let packed = disk.image.bytes(of: path(.packed(2)))
        disk.change { image in
            for path in image.paths where path.extension != "packed" { image.lose(path) }
        }
        let (log, recovered) = try fixture.open()
        try write(recovered.highestSlot.next.rawValue...100, to: log)
        try expectAll(slots, in: log)
        #expect(disk.image.bytes(of: path(.packed(2))) == packed)
    }

    @Test("readers get every slot while the threads pack and recycle segments")
    mutating func threads() throws {
        fixture.options.runsOwnThreads = true
        let (log, _) = try fixture.open()
        let pause = WakeSignal()
        for slot in 1...400 as ClosedRange<UInt64> {
            let sequence = try log.accept(slot)
            log.submit()
            while log.durableSequence < sequence { _ = pause.wait(nanoseconds: 50_000) }
            log.retain(checkpoint: Slot(rawValue: slot), snapshot: Slot(rawValue: slot))
            log.packHistory()
            try expectAll(max(slot, 51) - 50...max(slot, 46) - 45, in: log)
        }
        while log.status.packedSegmentCount < 8 { _ = pause.wait(nanoseconds: 1_000_000) }
        try expectAll(1...400, in: log)
        log.close()
    }
}
