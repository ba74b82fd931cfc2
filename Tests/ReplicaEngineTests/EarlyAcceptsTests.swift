import Consensus
import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Accepts that arrive too early")
struct EarlyAcceptsTests {
    @Test(
        "just beyond either limit, only the oldest is dropped",
        arguments: [(Limits.earlySlotCountMax, 1), (16, 1 << 20)])
    func limits(count: Int, byteCount: Int) throws {
        let sender = try #require(TestCluster.serving().leader).identity
        let payload = [UInt8](repeating: 0, count: byteCount)
        for extraCount in 0...1 {
            var early = EarlyAccepts()
            for number in 1...UInt64(count + extraCount) {
                let accept = Accept(ballot: .none, slot: Slot(rawValue: number), value: .noOp, chosenThrough: .none)
                early.append(EarlyAccepts.Entry(accept: accept, payload: payload, sender: sender))
            }
            var slots: [Int] = []
            while let entry = early.popFirst(through: Slot(rawValue: .max)) {
                slots.append(Int(entry.accept.slot.rawValue))
            }
            #expect(slots == Array(1 + extraCount...count + extraCount))
        }
    }
}
