import Testing

@testable import Gateway

@Suite("The memory for the buffers of all connections")
struct MemoryBudgetTests {
    @Test(
        "follows the container's limit, and has room for the largest request",
        arguments: [(65_536, 1, 512, 256), (1_024, 1, 256, 64), (128, 64, 128, 8)] as [(Int, Int, Int, Int)])
    func mebibytes(memory: Int, frame: Int, largeFrames: Int, backlog: Int) {
        var settings = GatewaySettings()
        (settings.memoryByteCount, settings.frameByteCountMax) = (memory << 20, frame << 20)
        #expect(settings.largeFramesByteCountMax >> 20 == largeFrames)
        #expect(settings.totalBacklogByteCount >> 20 == backlog)
        let limits = settings.memoryLimits
        #expect(limits.closeByteCount > limits.waitByteCount + settings.frameByteCountMax)
    }

    private var budget = MemoryBudget(MemoryBudget.Limits(waitByteCount: 100, closeByteCount: 200))

    @Test("makes requests wait before it closes a client that proceeds")
    mutating func waiting() {
        #expect(budget.note([.init(byteCount: 99, isStalled: true)]).isEmpty && !budget.isTight)
        #expect(budget.note([.init(byteCount: 120), .init(byteCount: 80)]).isEmpty && budget.isTight)
        #expect(budget.note([.init(byteCount: 90), .init(byteCount: 120), .init(byteCount: 1)]) == [1])
    }

    @Test("closes only as many stalled clients as it must, the heaviest first")
    mutating func stalled() {
        let stalled = [10, 60, 20].map { MemoryBudget.Use(byteCount: $0, isStalled: true) }
        #expect(budget.note(stalled + [.init(byteCount: 65)]) == [1] && !budget.isTight)
    }

    @Test("takes a transfer for stalled only after two measurements without progress")
    func newTransfer() {
        var watch = TransferWatch()
        let verdicts = [(false, 1), (true, 9), (true, 10), (true, 11)].map { isPending, second in
            watch.isStalled(at: 500, isPending: isPending, now: Int64(second) * 1_000_000_000)
        }
        #expect(verdicts == [false, false, false, true])
    }

    @Test("expects a large value only while its write is in flight, and none from a recursive delete")
    func largestWrite() {
        var writes = WritesInFlight()
        writes.add(byteCount: 1_000)
        writes.add(byteCount: 20, share: 1 << 30)
        #expect(writes.largestByteCount == 1_000)
        writes.removeFirst()
        writes.removeFirst()
        #expect(writes.largestByteCount == 0)
    }

    @Test("is measured again as soon as a tight budget has room")
    mutating func release() {
        budget.release(byteCount: 500)
        #expect(!budget.isMeasurementDue)
        #expect(budget.note([.init(byteCount: 110)]).isEmpty && !budget.isMeasurementDue)
        budget.release(byteCount: 20)
        #expect(budget.isMeasurementDue)
    }

    @Test("is not kept tight by the input that waits for it")
    mutating func waitingInput() {
        #expect(budget.note([.init(byteCount: 150, waitingByteCount: 150)]).isEmpty && !budget.isTight)
    }
}
