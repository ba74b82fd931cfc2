import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import DurableLog

@Suite("The audit of a whole log")
struct LogAuditTests {
    /// Writes about 20 segments, with gaps and with later copies of slots.
    private func write(_ random: inout SplitMix64, policy: RecoveryPolicy, packs: Bool) throws -> LogFixture {
        let fixture = try LogFixture(policy: policy)
        let (log, _) = try fixture.open()
        for slot in 1...240 as ClosedRange<UInt64> {
            if policy == .alone || Int.random(in: 0..<20, using: &random) > 0 { try log.accept(slot) }
            log.flush()
            if policy == .cluster, Int.random(in: 0..<5, using: &random) == 0 {
                try log.accept(max(slot, 6) - UInt64.random(in: 1...5, using: &random))
                log.flush()
            }
            _ = try log.append(chosenThrough: Slot(rawValue: max(slot, 6) - 6))
            while log.stepPreparer() {}
        }
        log.retain(checkpoint: Slot(rawValue: 200), snapshot: Slot(rawValue: 200))
        if packs { log.packHistory() }
        while log.stepPreparer() {}
        log.close()
        return fixture
    }

    private func audit(_ fixture: LogFixture) throws(LogError) -> LogAudit {
        try LogAudit(
            fileSystem: fixture.fileSystem, directory: LogFixture.directory, policy: fixture.options.policy,
            windowSegmentCount: 3)
    }

    @Test("windows find what one recovery of the whole log finds", arguments: 1...40, [RecoveryPolicy.alone, .cluster])
    func equivalence(seed: UInt64, policy: RecoveryPolicy) throws {
        var random = SplitMix64(seed: seed)
        let fixture = try write(&random, policy: policy, packs: seed % 3 == 0)
        let map = try LogMap(fileSystem: fixture.fileSystem, directory: LogFixture.directory)
        let groups = map.groups.filter { $0.path.extension != "packed" && !$0.records.isEmpty }
        for group in groups.shuffled(using: &random).prefix(Int(seed % 8)) {
            let offset = Bool.random(using: &random) ? group.header.lowerBound : group.records[0].bytes.lowerBound
            fixture.fileSystem.change { $0.damage(group.path, at: offset, flipping: 1) }
        }
        guard let whole = try? fixture.inspect() else {
            #expect(throws: LogError.self) { try self.audit(fixture) }
            return
        }
        let audit = try self.audit(fixture)
        let found = audit.recovered
        let lost = whole.accepted.filter { $0.state != .whole }
        #expect(found.accepted.map(\.slot) == lost.map(\.slot))
        #expect(Set(found.report.damages) == Set(whole.report.damages) && found.report.cut == whole.report.cut)
        #expect(
            found.report.groupCount == whole.report.groupCount && found.report.recordCount == whole.report.recordCount)
        #expect(found.highestSlot == whole.highestSlot && found.mayMissRecords == whole.mayMissRecords)
        let gaps = zip(whole.accepted, whole.accepted.dropFirst()).map { $0.slot.next..<$1.slot }
        #expect(audit.gaps == RangeSet(gaps))
    }

    @Test("a copy at the end of the log replaces a corrupt record at its start")
    func distantCopy() throws {
        var random = SplitMix64(seed: 1)
        let fixture = try LogFixture(write(&random, policy: .alone, packs: false).fileSystem.image, policy: .cluster)
        let group = try LogMap(fileSystem: fixture.fileSystem, directory: LogFixture.directory).groups[5]
        fixture.fileSystem.change { $0.damage(group.path, at: group.records[0].bytes.lowerBound, flipping: 1) }
        let lost = try audit(fixture).recovered.accepted
        try #require(!lost.isEmpty)
        let (log, _) = try fixture.open(firstSlotNeeded: 241)
        for entry in lost { try log.accept(entry.slot.rawValue) }
        log.flush()
        log.close()
        #expect(try audit(fixture).recovered.accepted.isEmpty)
    }
}
