import CoreTypes
import DurableLog
import PosixIO
import SnapshotFile
import SystemPackage
import TestSupport
import Testing

@testable import ReplicaDirectory
@testable import ReplicaEngine

@Suite("Retention of the archive")
struct ArchiveRetentionTests {
    @Test("history is removed only before a verified snapshot that is older than the retention")
    func retention() throws {
        let (scratch, fileSystem) = (try ScratchDirectory("retention"), RealFileSystem())
        defer { withExtendedLifetime(scratch) {} }
        let place = scratch.path.appending("archive")
        var options = EngineOptions()
        (options.log.archive, options.log.segmentByteCount) = (place, 8 * 1_048_576)
        let client = try RealClient(scratch.path.appending("data").string, options)
        for number in 0..<40 {
            client.create("/n\(number)", data: [UInt8](repeating: 1, count: 500_000))
            if number == 20 { try client.snapshot() }
        }
        let (directory, slot) = (client.engine.directory, client.engine.maintenance.scheduler.snapshotSlot)
        let archive = LogArchive(place, client.engine.identity.incarnation, fileSystem: fileSystem)
        try client.engine.close()

        let day: Int64 = 86_400_000
        func files(afterDays days: Int64) throws -> [String] {
            let archiver = SnapshotArchiver(
                identity: directory.identityCopyPath, snapshots: directory.snapshots, lastSlot: slot,
                retentionMilliseconds: UInt64(7 * day),
                wallClock: { WallClockTime(rawValue: WallClock.now.rawValue + days * day) })
            try archiver.update(archive, logStart: .none, snapshot: slot) { true }
            return try fileSystem.list(archive.folder)
        }
        let all = try fileSystem.list(archive.folder)
        #expect(try files(afterDays: 6) == all)

        let snapshot = SnapshotDirectory(archive.folder, fileSystem: fileSystem).path(of: slot)
        var bytes = try fileSystem.readFile(snapshot, byteCountMax: 1 << 24)
        func flip() throws {
            bytes[bytes.count / 2] ^= 1
            let contents = bytes
            try fileSystem.replaceFile(snapshot, with: contents.span.bytes)
        }
        try flip()
        #expect(throws: SnapshotError.self) { try files(afterDays: 8) }
        #expect(try fileSystem.list(archive.folder) == all)
        try flip()

        #expect(Set(all).subtracting(try files(afterDays: 8)) == ["log-0000000000000001"])
        let log = try DurableLog.inspect(
            fileSystem: fileSystem, directory: archive.folder, policy: .alone, firstSlotNeeded: slot.next)
        #expect(log.accepted.map(\.slot.rawValue) == Array(slot.next.rawValue...client.engine.appliedSlot.rawValue))
    }
}
