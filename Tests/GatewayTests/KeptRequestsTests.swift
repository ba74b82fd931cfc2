import CoreTypes
import Testing
import ZooKeeperWire

@testable import Gateway

@Suite("the queue of waiting requests")
struct KeptRequestsTests {
    @Test("is full sooner with multiReads than with single reads", arguments: [(OpCode.getData, 64), (.multiRead, 8)])
    func capacity(operation: OpCode, count: Int) {
        var kept = KeptRequests()
        while !kept.isFull(countMax: 64) { kept.append(RawSpan(), of: operation) }
        #expect(kept.count == count)
        _ = kept.popFirst(of: operation)
        #expect(!kept.isFull(countMax: 64))
    }

    @Test("holds more requests if their replies are small")
    func smallReplies() {
        var kept = KeptRequests()
        while !kept.isFull(countMax: 64) { kept.append(RawSpan(), of: .getData, replyByteCount: 100) }
        #expect(kept.count == 1_024)
        while kept.count > 0 { #expect(kept.popFirst(of: .getData).isEmpty) }
        while !kept.isFull(countMax: 64) { kept.append(RawSpan(), of: .getData) }
        #expect(kept.count == 64)
    }

    @Test("holds few requests if their replies are large")
    func largeReplies() {
        var kept = KeptRequests()
        while !kept.isFull(countMax: 64) { kept.append(RawSpan(), of: .getData, replyByteCount: 1 << 20) }
        #expect(kept.count == 4)
        while kept.count > 0 { _ = kept.popFirst(of: .getData) }
        #expect(kept.replyByteCount == 0)
    }

    @Test("bodies come out in order, and a removed body stays intact", arguments: 1...8 as ClosedRange<UInt64>)
    func likeAQueue(seed: UInt64) {
        var generator = SplitMix64(seed: seed)
        var kept = KeptRequests()
        var waiting: [[UInt8]] = []
        var out: (body: ArraySlice<UInt8>, bytes: [UInt8])?
        for step in 0..<1500 {
            // With even seeds the queue is rarely empty, so megabytes are popped from one buffer.
            let popsFrom = seed.isMultiple(of: 2) ? 4 : 1
            let choice = Int.random(in: 0..<200, using: &generator)
            if choice == 0 {
                kept.removeAll()
                waiting = []
            } else if choice < 100 || waiting.count < popsFrom {
                let byteCount = [0, 1, 30, 900, 150_000][Int.random(in: 0..<5, using: &generator)]
                let bytes = [UInt8](repeating: UInt8(truncatingIfNeeded: step), count: byteCount)
                kept.append(bytes.span.bytes, of: .getData)
                waiting.append(bytes)
            } else {
                let (body, bytes) = (kept.popFirst(of: .getData), waiting.removeFirst())
                #expect(Array(body) == bytes)
                out = choice > 195 ? (body, bytes) : nil
            }
            if let out { #expect(Array(out.body) == out.bytes) }
            #expect(kept.count == waiting.count && kept.byteCount == waiting.reduce(0) { $0 + 8 + $1.count })
        }
    }
}
