import Testing
import ZooKeeperWire

@Suite("Priority tickets")
struct TicketQueueTests {
    @Test("abandoned tickets hold priority in order, for three seconds each, and for half of the time")
    func flood() {
        var queue = TicketQueue()
        let holders = (0..<1_000).compactMap {
            queue.holder(among: Array(1...100), at: .milliseconds(300 * $0))
        }
        #expect(holders == holders.sorted() && holders.count { $0 == 7 } == 10)
        #expect((490...520).contains(holders.count))
    }
}
