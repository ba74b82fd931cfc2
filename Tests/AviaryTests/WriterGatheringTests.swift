import Testing

@testable import Aviary

@Suite("Waiting for resumed writers")
struct WriterGatheringTests {
    private func note(_ count: Int, of releasedCount: Int, in gathering: inout WriterGathering) {
        gathering.noteGathered(count, of: releasedCount, missing: releasedCount, nanoseconds: 1_000)
    }

    /// Counts the iterations, each resuming two writers, that pass before the driver waits again.
    private func pause(_ gathering: inout WriterGathering) -> Int {
        var count = 0
        while !gathering.waits(afterReleasing: 2) { count += 1 }
        return count
    }

    @Test("the driver never waits for a single writer, and waits for several from the start")
    func lonely() {
        var gathering = WriterGathering()
        let waits = [0, 1, 2, 64].map { gathering.waits(afterReleasing: $0) }
        #expect(waits == [false, false, true, true])
    }

    @Test("writes that arrived during the sync do not stand in for the resumed writers")
    func earlyWrites() {
        var gathering = WriterGathering()
        gathering.earlyCount = 8
        let missing = [0, 8, 11, 16].map { gathering.missingCount(of: 8, arrivedCount: $0) }
        #expect(missing == [8, 8, 5, 0])
    }

    @Test("each wasted wait quadruples the back-off up to a limit; a useful wait halves it")
    func pauses() {
        var gathering = WriterGathering()
        var pauses: [Int] = []
        for _ in 0..<9 {
            note(2, of: 4, in: &gathering)
            pauses.append(pause(&gathering))
        }
        #expect(pauses == [0, 2, 8, 32, 128, 512, 1_024, 1_024, 1_024])
        note(3, of: 4, in: &gathering)
        pauses = [pause(&gathering)]
        note(0, of: 2, in: &gathering)
        pauses.append(pause(&gathering))
        #expect(pauses == [0, 512])
    }

    @Test(
        "the driver keeps waiting if one of eight waits is wasted, and rarely waits if every second one is",
        arguments: [8, 2])
    func wastedShare(period: Int) {
        var (gathering, waitCount) = (WriterGathering(), 0)
        for _ in 0..<10_000 where gathering.waits(afterReleasing: 4) {
            waitCount += 1
            note(waitCount.isMultiple(of: period) ? 0 : 4, of: 4, in: &gathering)
        }
        #expect(period == 8 ? waitCount == 10_000 : waitCount < 100)
    }

    @Test("iterations with no writers to wait for do not count towards the back-off")
    func idleTurns() {
        var gathering = WriterGathering()
        for _ in 0..<3 { note(0, of: 2, in: &gathering) }
        for _ in 0..<100 { _ = gathering.waits(afterReleasing: 1) }
        let left = pause(&gathering)
        #expect(left == 8)
    }

    @Test("the next poll comes after half of the missing writers' expected time")
    func looks() {
        var gathering = WriterGathering()
        let first = [64, 2, 1, 0].map { gathering.nanosecondsToNextPoll(missing: $0) }
        #expect(first == [32_000, 1_000, 500, 0])
        for _ in 0..<100 { gathering.noteGathered(64, of: 64, missing: 32, nanoseconds: 64_000) }
        let learned = gathering.nanosecondsToNextPoll(missing: 10)
        #expect(9_900...10_000 ~= learned)
    }

    @Test("an incomplete or empty wait does not change the estimate, and the estimate is bounded")
    func looksAfterVainWaits() {
        var gathering = WriterGathering()
        gathering.noteGathered(63, of: 64, missing: 32, nanoseconds: 900_000)
        gathering.noteGathered(64, of: 64, missing: 0, nanoseconds: 900_000)
        let unchanged = gathering.nanosecondsToNextPoll(missing: 2)
        #expect(unchanged == 1_000)
        for _ in 0..<200 { gathering.noteGathered(2, of: 2, missing: 2, nanoseconds: 60_000_000_000) }
        let bounded = gathering.nanosecondsToNextPoll(missing: 2)
        #expect(99_000...100_000 ~= bounded)
    }
}
