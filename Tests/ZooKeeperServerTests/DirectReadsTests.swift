import Testing

@testable import ZooKeeperServer

@Suite("direct socket reads")
struct DirectReadsTests {
    private let start: Int64 = 5_000_000_000

    @Test(
        "start after an iteration that answered enough of the connections",
        arguments: [(1, 1, false), (2, 2, true), (2, 16, true), (2, 1_000, false), (64, 1_000, true)])
    func crowd(answeredCount: Int, allCount: Int, isTaken: Bool) {
        let reads = DirectReads()
        reads.channelWasRead(at: start)
        #expect(reads.takeTurn(afterAnswering: answeredCount, of: allCount, at: start) == isTaken)
    }

    @Test("run only shortly after the event loop has read a socket, and one at a time")
    func loopGetsItsTurn() {
        let reads = DirectReads()
        #expect(!reads.takeTurn(afterAnswering: 16, of: 16, at: start))
        reads.channelWasRead(at: start)
        #expect(!reads.takeTurn(afterAnswering: 16, of: 16, at: start + DirectReads.nanosecondsMax))
        #expect(reads.takeTurn(afterAnswering: 16, of: 16, at: start + DirectReads.nanosecondsMax - 1))
        #expect(!reads.takeTurn(afterAnswering: 16, of: 16, at: start + DirectReads.nanosecondsMax - 1))
    }
}
