import CoreTypes
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import DurableLog

@Suite("The durable position")
struct PositionTests {
    private static let latest = LogFixture.directory.appending("durable-position.latest")
    private static let synced = LogFixture.directory.appending("durable-position")

    /// The disk after a kill. Each slot has its own group, and those after the third have ballot 2.
    private func killed(slotCount: UInt64 = 6, syncsPosition: Bool = false) throws -> DiskImage {
        let fixture = try LogFixture()
        let (log, _) = try fixture.open()
        for slot in 1...slotCount {
            try log.accept(slot, slot > 3 ? 2 : 1)
            _ = try log.append(chosenThrough: Slot(rawValue: slot - 1))
            log.flush()
            if syncsPosition { log.stepPosition() }
        }
        return fixture.fileSystem.image
    }

    private func map(_ image: DiskImage) throws -> LogMap {
        try LogMap(fileSystem: MemoryFileSystem(image: image), directory: LogFixture.directory)
    }

    /// Zeroes the group of a slot and all later ones.
    private func zeroing(from slot: UInt64, _ image: DiskImage) throws -> DiskImage {
        var image = image
        for group in try map(image).groups.drop(while: { $0.highestSlot.rawValue < slot }) {
            image.zero(group.path, blocks: group.bytes)
        }
        return image
    }

    private func withoutPosition(_ image: DiskImage) -> DiskImage {
        var image = image
        image.lose(Self.latest)
        image.lose(Self.synced)
        return image
    }

    private func refusal(_ image: DiskImage) throws -> LogDamage.Part? {
        let fixture = try LogFixture(image)
        do throws(LogError) {
            _ = try fixture.open()
            return nil
        } catch {
            guard case .damaged(let damage) = error else { throw error }
            #expect(fixture.fileSystem.image.paths == image.paths)
            return damage.part
        }
    }

    private func end(_ last: UInt64, _ synced: UInt64) -> LogDamage.Part {
        .end(last: Slot(rawValue: last), synced: Slot(rawValue: synced))
    }

    @Test("a standalone log refuses to open without any suffix of its slots")
    func zeroedEnd() throws {
        let image = try killed(slotCount: 30)
        for slot in 1...30 as ClosedRange<UInt64> {
            #expect(try refusal(zeroing(from: slot, image)) == end(slot - 1, 30))
        }
        #expect(try refusal(withoutPosition(zeroing(from: 20, image))) == nil)
    }

    @Test("the synced copy reveals missing segments after a power failure")
    func missingSegments() throws {
        var image = try killed(slotCount: 30, syncsPosition: true).crashed { _ in .lost }
        let groups = try map(image).groups
        let last = try #require(groups.last { $0.path == groups[0].path })
        for segment in try map(image).segments.dropFirst() { image.lose(segment.path) }
        #expect(try refusal(image) == end(last.highestSlot.rawValue, 30))
    }

    @Test("a flipped bit in the last group is corruption, and no torn write")
    func flippedBit() throws {
        var image = try killed()
        let group = try #require(try map(image).groups.last)
        image.damage(group.path, at: group.records[0].bytes.lowerBound, flipping: 1)
        #expect(try refusal(image) == .payload(Slot(rawValue: 6)))
        let entry = try LogFixture(image, policy: .cluster).inspect().accepted.last
        #expect(entry?.state == .faulty && entry?.isTorn == false)
    }

    @Test("groups after a long gap at the start of a segment are found, even without a position")
    func longGap() throws {
        var fixture = try LogFixture()
        fixture.options.segmentByteCount = 4 << 20
        let (log, _) = try fixture.open()
        for slot in 1...5 as ClosedRange<UInt64> {
            try log.accept(slot, count: 600_000)
            log.flush()
        }
        var image = withoutPosition(fixture.fileSystem.image)
        let groups = try map(image).groups
        image.zero(groups[0].path, blocks: 4_096..<groups[groups.count - 1].bytes.lowerBound)
        #expect(try refusal(image) == .groups(first: 1, last: 6))
    }

    @Test("a member adopts the promise, and reports the lost slots until it has them again", arguments: [5, 14, 30])
    func member(slot: UInt64) throws {
        let first = try LogFixture(zeroing(from: 3, killed(slotCount: slot)), policy: .cluster)
        let (log, recovered) = try first.open()
        #expect(recovered.promised == ballot(2))
        #expect(recovered.highestSlot.rawValue == slot)
        #expect(recovered.accepted.map(\.state) == [.whole, .uncertain] + (3...slot).map { _ in .faulty })
        #expect(recovered.accepted.allSatisfy { !$0.isTorn })
        #expect(try log.bytes(2)?.entry.state == .uncertain)

        // The log itself now shows the loss.
        let second = try LogFixture(withoutPosition(first.fileSystem.image.crashed { _ in .lost }), policy: .cluster)
        let (reopened, again) = try second.open()
        #expect(again.accepted == recovered.accepted && again.promised == ballot(2))
        for slot in 2...slot { try reopened.accept(slot, 2) }
        reopened.flush()
        #expect(try second.inspect().accepted.map(\.state) == (1...slot).map { _ in .whole })
    }

    @Test("a member that crashes while it opens such a log finds the same loss")
    func memberCrashes() throws {
        let image = try zeroing(from: 3, killed(slotCount: 30, syncsPosition: true)).crashed { _ in .kept }
        let fixture = try LogFixture(image, policy: .cluster)
        let moments = CrashWorkload.Moments()
        fixture.fileSystem.observe { _, image in moments.note(image) }
        let (_, recovered) = try fixture.open()
        #expect(moments.all.count > 5)
        for (number, moment) in moments.all.enumerated() {
            for crashed in crashes(of: moment.image, seed: UInt64(number)).prefix(8) {
                let again = try LogFixture(crashed, policy: .cluster).inspect()
                #expect(again.accepted == recovered.accepted && again.promised == recovered.promised)
            }
        }
    }

    @Test("a corrupt copy stops no start, and the other copy still protects the log", arguments: [0, 4_096])
    func corruptCopy(offset: UInt64) throws {
        var image = try killed(syncsPosition: true).crashed { _ in .lost }
        image.damage(Self.synced, at: offset + 60, flipping: 1)
        #expect(try refusal(image) == nil)
        #expect(try refusal(zeroing(from: 5, image)) != nil)
        image.makeUnreadable(Self.synced, at: 4_096 - offset)
        #expect(try refusal(image) == nil)
    }

    @Test("a standalone log that has lost only a promise opens, and forgets the old position")
    func lostPromise() throws {
        let fixture = try LogFixture(killed())
        let (log, _) = try fixture.open()
        for round in 3...6 as ClosedRange<UInt64> {
            _ = try log.append(promise: ballot(round))
            log.flush()
            log.stepPosition()
        }
        var image = fixture.fileSystem.image
        for group in try map(image).groups.suffix(4) { image.zero(group.path, blocks: group.bytes) }
        let again = try LogFixture(image)
        let (reopened, recovered) = try again.open()
        #expect(recovered.promised == ballot(6))
        try reopened.accept(7, 6)
        reopened.flush()
        #expect(try refusal(zeroing(from: 7, again.fileSystem.image)) == end(6, 7))
    }

    @Test("a position is obsolete once release 0.6 has truncated the log and continued it")
    func rollback() throws {
        let image = try killed(slotCount: 12, syncsPosition: true)
        let former = try LogFixture(withoutPosition(zeroing(from: 5, image)))
        let (log, _) = try former.open()
        try log.accept(5, 3)
        log.flush()
        var upgraded = former.fileSystem.image
        upgraded.revert(to: image) { $0 == Self.latest || $0 == Self.synced }
        #expect(try LogFixture(upgraded).open().1.accepted.map(\.state) == (1...5).map { _ in .whole })
    }

    @Test("the position of another log is ignored")
    func otherLog() throws {
        var fixture = try LogFixture()
        fixture.options.randomSeed = 2
        _ = try fixture.open()
        var image = fixture.fileSystem.image
        image.revert(to: try killed(syncsPosition: true)) { $0 == Self.latest || $0 == Self.synced }
        #expect(try refusal(image) == nil)
    }

    @Test("a commit does not sync the position, and does not depend on it")
    func cost() throws {
        let fixture = try LogFixture(mode: .syncCall)
        let (log, _) = try fixture.open()
        log.stepPosition()
        fixture.fileSystem.inject(FaultInjection(.write, errno: .noSpace, isPersistent: true, pathPart: "position"))
        let syncCount = fixture.fileSystem.callCount(.sync)
        let sequence = try log.accept(1)
        log.flush()
        #expect(log.durableSequence == sequence && log.status.positionFailure?.errno == .noSpace)
        #expect(fixture.fileSystem.callCount(.sync) == syncCount + 1)
        log.stepPosition()

        fixture.fileSystem.inject()
        try log.accept(2)
        log.flush()
        log.stepPosition()
        #expect(log.status.positionFailure == nil)
        let part = try refusal(zeroing(from: 2, fixture.fileSystem.image.crashed { _ in .lost }))
        #expect(part == end(1, 2))
    }
}
