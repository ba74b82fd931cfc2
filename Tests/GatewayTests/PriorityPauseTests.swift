import Testing

@testable import Gateway

struct PriorityPauseTests {
    @Test("all writes of a connection together wait a quarter of its session timeout for a ticket")
    func limit() {
        var pause = PriorityPause()
        let waits = (0..<4).map { (second: Int64) in
            pause.hasWaited = false
            return pause.waits(for: 7, at: second * 1_000_000_000, sessionMilliseconds: 8_000)
        }
        #expect(waits == [true, true, false, false])
    }
}
