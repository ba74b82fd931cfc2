import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import Testing

@testable import DurableLog

/// Checks that readers and recovery agree about lost groups.
@Suite("Lost groups")
struct LostGroupTests {
    @Test("a record that a lost group may have superseded reads as uncertain, whenever it is scanned")
    func superseded() throws {
        let fixture = try LogFixture(policy: .cluster)
        let (log, _) = try fixture.open()
        for slot in 1...4 as ClosedRange<UInt64> { try log.accept(slot) }
        log.flush()
        for slot in 3...4 as ClosedRange<UInt64> { try log.accept(slot, 2) }
        log.flush()
        for slot in 5...12 as ClosedRange<UInt64> {
            try log.accept(slot, 2, count: 12_000)
            log.flush()
        }
        let files = try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false)
        let scan = try SegmentScan.of(files.segments[0].file, files.segments[0].header)
        let lost = try #require(
            scan.groups.first { $0.header.summary.highestSlot.rawValue == 4 && $0.header.promised == ballot(2) })
        var image = fixture.fileSystem.image
        image.damage(scan.path, at: lost.header.offset, flipping: 1)
        for firstSlotNeeded in [1, 12] as [UInt64] {
            let (again, _) = try LogFixture(image, policy: .cluster).open(firstSlotNeeded: firstSlotNeeded)
            for slot in 1...12 as ClosedRange<UInt64> {
                let read = try #require(try again.bytes(slot))
                #expect(read.entry.state == (slot == 3 || slot == 4 ? .uncertain : .whole), "slot \(slot)")
                #expect(read.bytes == payload(slot, slot < 5 ? 1 : 2, count: slot < 5 ? nil : 12_000))
            }
        }
    }

    @Test("readers agree with recovery that slots chosen before lost groups are intact")
    func chosenBeforeLostGroups() throws {
        let fixture = try LogFixture(policy: .cluster)
        let (log, _) = try fixture.open()
        for slot in 1...4 as ClosedRange<UInt64> { try log.accept(slot) }
        _ = try log.append(chosenThrough: Slot(rawValue: 4))
        log.flush()
        for slot in 5...14 as ClosedRange<UInt64> {
            try log.accept(slot, 2, count: 12_000)
            log.flush()
        }
        let files = try LogFiles(fixture.fileSystem, LogFixture.directory, isSyncing: false)
        for (segment, lost) in [(0, 3...4), (1, 0...0), (1, 0...1)] {
            let scan = try SegmentScan.of(files.segments[segment].file, files.segments[segment].header)
            var image = fixture.fileSystem.image
            for group in scan.groups[lost] { image.damage(scan.path, at: group.header.offset, flipping: 1) }
            let (again, recovered) = try LogFixture(image, policy: .cluster).open()
            #expect(recovered.accepted.prefix(4).allSatisfy { $0.state == .whole })
            for entry in recovered.accepted where entry.state == .whole {
                #expect(try again.bytes(entry.slot.rawValue)?.entry == entry, "segment \(segment), groups \(lost)")
            }
        }
    }
}
