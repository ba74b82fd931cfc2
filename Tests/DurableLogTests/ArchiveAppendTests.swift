import CoreTypes
import PosixIO
import Synchronization
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Appends to the archive")
struct ArchiveAppendTests {
    private var fixture: LogFixture
    private let log: DurableLog
    private let folder: FilePath

    init() throws {
        fixture = try LogFixture()
        fixture.options.segmentByteCount = 1 << 18
        fixture.options.archive = "/archive"
        for directory in ["/archive", "/empty"] as [FilePath] { try fixture.fileSystem.createDirectory(directory) }
        let opened = try fixture.open()
        log = opened.0
        folder = LogArchive("/archive", opened.1.identity.incarnation, fileSystem: fixture.fileSystem).folder
    }

    private func write(_ slots: ClosedRange<UInt64>) throws {
        for slot in slots {
            try log.accept(slot, count: 5_000)
            log.flush()
            while log.stepPreparer() {}
        }
    }

    private func lastArchivedSlot(_ fileSystem: MemoryFileSystem) throws -> UInt64 {
        let found = try StoppedLog(
            fileSystem: fileSystem, directory: "/empty", policy: .alone, firstSlotNeeded: .none, archive: folder
        ).recovered
        #expect(found.report.damages.isEmpty && found.report.cut == nil)
        return found.highestSlot.rawValue
    }

    private var trafficByteCount: Int {
        fixture.fileSystem.calls.filter { $0.path.starts(with: folder) }.reduce(0) { $0 + $1.byteCount }
    }

    @Test("the traffic follows the new data")
    func traffic() throws {
        try write(1...20)
        log.stepArchiver()
        try write(21...21)
        fixture.fileSystem.record(true)
        log.stepArchiver()
        #expect((8_192..<9_000).contains(trafficByteCount))
        #expect(try lastArchivedSlot(fixture.fileSystem) == 21)
    }

    @Test("a start neither syncs the history nor compares it with the archive")
    func longHistory() throws {
        try write(1...600)
        log.stepArchiver()
        log.close()
        fixture.fileSystem.record(true)
        let (again, _) = try fixture.open(firstSlotNeeded: 601)
        #expect(again.status.segmentCount >= 20 && fixture.fileSystem.calls.count { $0.operation == .sync } < 10)
        again.stepArchiver()
        #expect(trafficByteCount < 4 << 18)
    }

    @Test("a crash leaves all of an append or none, and the next run completes it")
    func crashes() throws {
        try write(1...2)
        log.stepArchiver()
        try write(3...6)
        let images = Mutex<[DiskImage]>([])
        fixture.fileSystem.observe { _, image in images.withLock { $0.append(image) } }
        log.stepArchiver()
        fixture.fileSystem.observe(nil)
        var random = SplitMix64(seed: 1)
        var found: Set<UInt64> = []
        for image in images.withLock({ $0 }) {
            for _ in 0..<8 {
                var next = try LogFixture(image.crashed { _ in random.next() % 2 == 0 ? .lost : .kept })
                next.options = fixture.options
                found.insert(try lastArchivedSlot(next.fileSystem))
                try next.open().0.stepArchiver()
                #expect(try lastArchivedSlot(next.fileSystem) == 6 && next.fileSystem.list(folder).count == 1)
            }
        }
        #expect(found == [2, 6])
    }

    @Test("the end marker has the golden bytes, and means nothing in the log itself")
    func marker() throws {
        try write(1...4)
        let file = try fixture.fileSystem.open("/log/log-0000000000000001", .write)
        try ArchivedSegment.mark(file, end: 0x3000)
        #expect(
            try file.read(byteCountMax: 16, at: 512) == [
                0x41, 0x45, 0x4E, 0x44, 0x00, 0x30, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x56, 0x6F, 0x83, 0xA9,
            ])
        log.stepArchiver()
        #expect(try fixture.inspect().highestSlot.rawValue == 4 && lastArchivedSlot(fixture.fileSystem) == 4)
    }
}
