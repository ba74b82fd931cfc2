import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Store warmth")
struct StoreWarmthTests {
    @Test("a store counts as warm only under a steady load without misses")
    func evidence() {
        var warmth = StoreWarmth()
        func isWarm(atSecond second: UInt64, commandCount: UInt64) -> Bool {
            warmth.tick(now: Tick(rawValue: second * 1_000), commandCount: commandCount)
            return warmth.isWarm
        }
        #expect(!isWarm(atSecond: 60, commandCount: 0))
        #expect(isWarm(atSecond: 61, commandCount: 5_000))
        #expect(!isWarm(atSecond: 62, commandCount: 5_100))
        #expect(isWarm(atSecond: 63, commandCount: 10_000))
        warmth.noteMiss(now: Tick(rawValue: 63_000))
        #expect(!warmth.isWarm && !isWarm(atSecond: 72, commandCount: 20_000))
        #expect(isWarm(atSecond: 73, commandCount: 30_000))
    }
}
