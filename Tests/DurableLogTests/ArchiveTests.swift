import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Archive of the log")
struct ArchiveTests {
    private static let place: FilePath = "/log/archive"

    private func makeFixture(withPlace: Bool = true) throws -> LogFixture {
        var fixture = try LogFixture()
        if withPlace { try fixture.fileSystem.createDirectory(Self.place) }
        fixture.options.archive = Self.place
        return fixture
    }

    /// Writes slots, and retires the segments before each one.
    private func write(_ slots: ClosedRange<UInt64>, _ log: DurableLog) throws {
        for slot in slots {
            try log.accept(slot, count: 5_000)
            log.flush()
            log.retire(checkpoint: Slot(rawValue: slot), snapshot: Slot(rawValue: slot))
            while log.stepPreparer() {}
        }
    }

    @Test("every slot ever written can be read, a few segments at a time")
    func everySlotStays() throws {
        let fixture = try makeFixture()
        let (log, recovered) = try fixture.open()
        try write(1...200, log)
        #expect(log.firstRetainedSlot > Slot(rawValue: 100))
        let folder = LogArchive(Self.place, recovered.identity.incarnation, fileSystem: fixture.fileSystem).folder
        var next: UInt64 = 1
        var pieceCount = 0
        while next <= 200 {
            let piece = try StoppedLog(
                fileSystem: fixture.fileSystem, directory: LogFixture.directory, policy: .alone,
                firstSlotNeeded: Slot(rawValue: next), archive: folder, segmentCountMax: 3)
            pieceCount += 1
            let (reader, bytes) = (piece.makeReader(), ByteBuilder())
            try #require(piece.recovered.highestSlot.rawValue >= next)
            while next <= piece.recovered.highestSlot.rawValue {
                bytes.removeAll()
                _ = try reader.read(Slot(rawValue: next), into: bytes)
                #expect([UInt8](copying: bytes.bytes) == payload(next, count: 5_000))
                next += 1
            }
            #expect(piece.hasMore == (next <= 200))
        }
        #expect(pieceCount > 4)
    }

    @Test("a segment that cannot be archived stays in the log and is archived later")
    func archiveIsAway() throws {
        let fixture = try makeFixture()
        // A file blocks the archive directory's path.
        try fixture.fileSystem.remove(Self.place)
        _ = try fixture.fileSystem.open(Self.place, [.write, .create])
        let (log, recovered) = try fixture.open()
        try write(1...60, log)
        #expect(log.status.archiveFailure != nil)
        #expect(
            try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false).segments[0].header.ordinal == 1)
        try fixture.fileSystem.remove(Self.place)
        try fixture.fileSystem.createDirectory(Self.place)
        try write(61...62, log)
        #expect(log.status.archiveFailure == nil)
        let folder = LogArchive(Self.place, recovered.identity.incarnation, fileSystem: fixture.fileSystem).folder
        let all = try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false, archive: folder)
        #expect(all.segments[0].path == folder.appending("log-0000000000000001"))
        #expect(try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false).segments[0].header.ordinal > 1)
    }

    @Test("a full segment is archived while still live, and again if the log later continued in it")
    func fullSegments() throws {
        let fixture = try makeFixture()
        let (log, recovered) = try fixture.open()
        for slot in UInt64(1)...60 {
            try log.accept(slot, count: 5_000)
            log.flush()
            while log.stepPreparer() {}
        }
        #expect(log.firstRetainedSlot == Slot(rawValue: 1))
        let count = log.status.segmentCount
        try #require(count > 3)
        let folder = LogArchive(Self.place, recovered.identity.incarnation, fileSystem: fixture.fileSystem).folder
        let names = (1..<count).map { "log-000000000000000\($0)" }
        #expect(try fixture.fileSystem.list(folder) == names)
        log.close()

        // Make the archived copy look as it did before the log continued in the segment.
        let (archived, original) = (folder.appending(names[1]), LogFixture.directory.appending(names[1]))
        let file = try fixture.fileSystem.open(archived, .write)
        try file.write([UInt8](repeating: 0, count: 4_096).span.bytes, at: 40_960)
        let (again, _) = try fixture.open()
        while again.stepPreparer() {}
        #expect(try fixture.fileSystem.list(folder) == (names + [names[1] + ".former"]).sorted())
        #expect(try bytes(archived, fixture) == bytes(original, fixture))
    }

    @Test("the archive has every durable slot after each synchronization, also from recycled files")
    func activeSegment() throws {
        let fixture = try makeFixture()
        let (log, recovered) = try fixture.open()
        let archive = LogArchive(Self.place, recovered.identity.incarnation, fileSystem: fixture.fileSystem)
        for slot in UInt64(1)...40 {
            try write(slot...slot, log)
            #expect(log.status.archiveLagMilliseconds > 0)
            log.stepArchiver()
            #expect(log.status.archiveLagMilliseconds == 0)
            let found = try DurableLog.inspect(
                fileSystem: fixture.fileSystem, directory: archive.folder, policy: .alone, firstSlotNeeded: .none)
            #expect(found.accepted.map(\.slot.rawValue) == Array(1...slot) && found.report.damages.isEmpty)
        }
        #expect(log.status.recycledSegmentCount > 0)
        #expect(try fixture.fileSystem.list(archive.folder).allSatisfy { !$0.contains(".") })
    }

    private func bytes(_ path: FilePath, _ fixture: LogFixture) throws -> [UInt8] {
        let file = try fixture.fileSystem.open(path, [])
        let buffer = AlignedBuffer(byteCount: Int(try file.byteCount()))
        var span = buffer.mutableBytes(0..<buffer.byteCount)
        #expect(try file.read(into: &span, at: 0) == buffer.byteCount)
        return [UInt8](copying: buffer.bytes(0..<buffer.byteCount))
    }
}
