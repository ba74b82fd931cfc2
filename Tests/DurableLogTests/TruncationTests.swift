import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

@Suite("Truncated segments")
struct TruncationTests {
    @Test("at every length, a lost slot is reported and an intact one is kept", arguments: [UInt64(1), 2])
    func everyLength(ordinal: UInt64) throws {
        var losslessCount = 0
        for byteCount in stride(from: UInt64(0), to: 65_536, by: 2_048) {
            let fixture = try LogFixture()
            let (log, _) = try fixture.open()
            for slot in UInt64(1)...9 {
                try log.accept(slot, count: 5_000)
                log.flush()
                while log.stepPreparer() {}
            }
            log.stepMark()
            log.close()
            let path = LogFixture.directory.appending(SegmentName.log(ordinal).string)
            let intact = try slots(fixture) { $0.path != path || $0.offset + 5_032 <= byteCount }
            try fixture.fileSystem.open(path, .write).resize(to: byteCount)

            #expect(throws: LogError.self) { try fixture.open() }
            #expect(try slots(fixture) { !$0.isDamaged } == intact, "\(byteCount)")
            let found = try salvage(fixture).recovered
            #expect(found.lostEnd != nil || found.highestSlot.rawValue == 9, "\(byteCount)")
            _ = try DurableLog.restoreHeaders(fileSystem: fixture.fileSystem, directory: LogFixture.directory)
            guard let (_, reopened) = try? fixture.open() else { continue }
            losslessCount += 1
            #expect(reopened.accepted.count { $0.state == .whole } == 9, "\(byteCount)")
        }
        #expect(losslessCount > 0)
    }

    private func salvage(_ fixture: LogFixture) throws -> StoppedLog {
        try StoppedLog(
            fileSystem: fixture.fileSystem, directory: LogFixture.directory, policy: .cluster, firstSlotNeeded: .none,
            tolerance: .salvaging)
    }

    private func slots(_ fixture: LogFixture, where isIncluded: (StoppedLog.WrittenRecord) -> Bool) throws -> [Slot] {
        let log = try salvage(fixture)
        var found: [Slot] = []
        for place in log.segments.indices {
            _ = try log.forEachRecord(in: place) { record, _ in
                if isIncluded(record) { found.append(record.slot) }
                return true
            }
        }
        return found
    }
}
