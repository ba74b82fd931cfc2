import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Copies of a log that share an archive")
struct ArchiveClaimTests {
    private var fixture: LogFixture
    private let original: DurableLog
    private let archive: LogArchive

    private var fileSystem: MemoryFileSystem { fixture.fileSystem }

    init() throws {
        fixture = try LogFixture()
        fixture.options.archive = "/archive"
        for directory in ["/archive", "/copy", "/empty"] as [FilePath] {
            try fixture.fileSystem.createDirectory(directory)
        }
        let opened = try fixture.open()
        original = opened.0
        archive = LogArchive("/archive", opened.1.identity.incarnation, fileSystem: fixture.fileSystem)
    }

    private func write(_ slots: ClosedRange<UInt64>, round: UInt64 = 1, to log: DurableLog) throws {
        for slot in slots {
            try log.accept(slot, round, count: 5_000)
            log.flush()
            while log.stepPreparer() {}
        }
        log.stepArchiver()
    }

    private func contents(of directory: FilePath) throws -> [String: [UInt8]] {
        let names = try fileSystem.list(directory).filter { $0.hasPrefix("log-0") }
        let files = try names.map { try fileSystem.readFile(directory.appending($0), byteCountMax: 1 << 20) }
        return Dictionary(uniqueKeysWithValues: zip(names, files))
    }

    /// Copies only the segments, so that the copy does not know where the log has ended.
    private func copyLog() throws {
        for (name, bytes) in try contents(of: LogFixture.directory) {
            try fileSystem.replaceFile(FilePath("/copy").appending(name), with: bytes.span.bytes)
        }
    }

    private func openCopy(policy: RecoveryPolicy = .alone) throws -> DurableLog {
        var options = fixture.options
        options.policy = policy
        options.randomSeed = 2
        return try DurableLog.open(
            fileSystem: fileSystem, directory: "/copy", options: options, identity: nil,
            firstSlotNeeded: Slot(rawValue: 1),
            onProgress: {}
        ).0
    }

    private func corruptCopy(of slot: UInt64) throws {
        let start = Array(payload(slot, count: 5_000).prefix(16))
        for (name, bytes) in try contents(of: "/copy") {
            guard let range = bytes.firstRange(of: start) else { continue }
            let file = try fileSystem.open(FilePath("/copy").appending(name), .write)
            try file.write([~start[0]].span.bytes, at: UInt64(range.lowerBound))
        }
    }

    /// The ballot round of each archived slot.
    private func archivedRounds() throws -> [UInt64] {
        let found = try StoppedLog(
            fileSystem: fileSystem, directory: "/empty", policy: .alone, firstSlotNeeded: .none, archive: archive.folder
        ).recovered
        #expect(found.report.damages.isEmpty)
        return found.accepted.map(\.ballot.round)
    }

    @Test("a copy is refused while its original runs, even if it has everything that is archived")
    func whileRunning() throws {
        try write(1...2, to: original)
        try copyLog()
        let copy = try openCopy()
        try write(3...20, round: 2, to: copy)
        #expect(copy.status.archiveFailure == "\(ArchiveRefusal.inUse(archive.folder))")
        try write(3...4, to: original)
        #expect(try original.status.archiveFailure == nil && archivedRounds() == [1, 1, 1, 1])
    }

    @Test(
        "an older copy changes nothing while its original is stopped, and does not keep it out",
        arguments: [4, 20] as [UInt64], [2, 3, 40] as [UInt64])
    func whileStopped(originalEnd: UInt64, copyEnd: UInt64) throws {
        try write(1...2, to: original)
        try copyLog()
        try write(3...originalEnd, to: original)
        original.close()
        let before = try contents(of: archive.folder)
        var copy = try openCopy()
        copy.stepArchiver()
        if copyEnd > 2 { try write(3...copyEnd, round: 2, to: copy) }
        // A new process compares the histories again.
        copy.close()
        copy = try openCopy()
        copy.stepArchiver()
        #expect(copy.status.archiveFailure == "\(ArchiveRefusal.otherHistory(archive.folder))")
        #expect(try contents(of: archive.folder) == before)
        let again = try fixture.open().0
        again.stepArchiver()
        #expect(again.status.archiveFailure == nil)
    }

    @Test("a moved log continues its archive, and the one that was left behind reports that it cannot")
    func moved() throws {
        try write(1...2, to: original)
        original.close()
        try copyLog()
        let copy = try openCopy()
        try write(3...4, round: 2, to: copy)
        #expect(copy.status.archiveFailure == nil)
        copy.close()
        let left = try fixture.open().0
        try write(3...5, to: left)
        #expect(try left.status.archiveFailure != nil && archivedRounds() == [1, 1, 2, 2])
    }

    @Test("without locks, the process that appends second is refused")
    func withoutLocks() throws {
        fileSystem.inject(FaultInjection(.lock, errno: .noLocks, isPersistent: true))
        try write(1...2, to: original)
        try copyLog()
        let copy = try openCopy()
        copy.stepArchiver()
        #expect(copy.status.archiveFailure == nil)
        try write(3...3, round: 2, to: copy)
        try write(3...4, to: original)
        #expect(original.status.archiveFailure == "\(ArchiveRefusal.otherHistory(archive.folder))")
        #expect(try archivedRounds() == [1, 1, 2])
    }

    @Test("a corrupt record does not replace its archived copy, and later groups are appended")
    func corruptRecord() throws {
        try write(1...3, to: original)
        original.close()
        try copyLog()
        try corruptCopy(of: 2)
        let log = try openCopy(policy: .cluster)
        log.stepArchiver()
        try write(4...12, to: log)
        #expect(try log.status.archiveFailure == nil && archivedRounds().count == 12)
    }

    @Test("the archive follows a recovery that has cut the last group", arguments: 2...9 as ClosedRange<UInt64>)
    func cut(last: UInt64) throws {
        try write(1...last, to: original)
        try copyLog()
        original.close()
        try corruptCopy(of: last)
        let log = try openCopy()
        try write(last...last + 1, round: 2, to: log)
        #expect(log.status.archiveFailure == nil)
        #expect(try archivedRounds() == [UInt64](repeating: 1, count: Int(last) - 1) + [2, 2])
    }

    @Test("a copy with a torn last group does not hide the later writes of its original")
    func tornCopy() throws {
        try write(1...2, to: original)
        try copyLog()
        try write(3...4, to: original)
        original.close()
        try corruptCopy(of: 2)
        let copy = try openCopy()
        try write(2...3, round: 2, to: copy)
        #expect(copy.status.archiveFailure == "\(ArchiveRefusal.otherHistory(archive.folder))")
        #expect(try archivedRounds() == [1, 1, 1, 1])
    }

    @Test("a log that has lost only marks continues its archive")
    func lostMarks() throws {
        try write(1...2, to: original)
        try copyLog()
        for isCleanStop in [false, true] { original.stepMark(isCleanStop: isCleanStop) }
        original.stepArchiver()
        original.close()
        let log = try openCopy()
        try write(3...4, round: 2, to: log)
        #expect(try log.status.archiveFailure == nil && archivedRounds() == [1, 1, 2, 2])
    }

    @Test("later archived segments make way only for a log that skips the numbers of their groups")
    func lostSegments() throws {
        try write(1...2, to: original)
        try copyLog()
        try write(3...20, to: original)
        original.close()
        _ = try DurableLog.startSegment(
            fileSystem: fileSystem, directory: "/copy", options: fixture.options, after: Slot(rawValue: 2))
        let files = try LogFiles(fileSystem, "/copy", isSyncing: false).segments
        func claim(continuingWith group: UInt64) throws {
            let log = zip(files, [1, group]).map {
                LiveSegment(header: $0.header, file: $0.file, highestSlotBefore: .none, firstGroup: $1, index: nil)
            }
            var claim = ArchiveClaim(archive, logDirectory: "/copy", fileSystem: fileSystem)
            try claim.take(log: { log }, onRead: {})
            #expect(try archive.keep(log[0], from: nil, to: log[0].groupsEnd) { true })
        }
        let before = try contents(of: archive.folder)
        #expect(throws: ArchiveRefusal.otherHistory(archive.folder)) { try claim(continuingWith: 20) }
        try claim(continuingWith: 100)
        let first = SegmentName.log(1).string
        #expect(try archive.ordinals() == [1] && contents(of: archive.folder)[first] == before[first])
        #expect(try contents(of: archive.folder).count == before.count)
    }
}
