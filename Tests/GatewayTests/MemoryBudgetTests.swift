import Gateway
import Testing

@Suite("The memory for buffered requests")
struct MemoryBudgetTests {
    @Test(
        "follows the container's limit, and has room for the largest request",
        arguments: [(65_536, 1, 512, 256), (1_024, 1, 256, 128), (128, 64, 128, 16)] as [(Int, Int, Int, Int)])
    func mebibytes(memory: Int, frame: Int, largeFrames: Int, backlog: Int) {
        var settings = GatewaySettings()
        (settings.memoryByteCount, settings.frameByteCountMax) = (memory << 20, frame << 20)
        #expect(settings.largeFramesByteCountMax >> 20 == largeFrames)
        #expect(settings.totalBacklogByteCount >> 20 == backlog)
    }
}
