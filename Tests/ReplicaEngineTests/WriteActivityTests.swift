import CoreTypes
import Testing

@testable import ReplicaEngine

@Suite("Write activity")
struct WriteActivityTests {
    @Test("writes are rare only after five seconds with fewer than 500 in each", arguments: [400, 600] as [UInt64])
    func rate(perSecond: UInt64) {
        var activity = WriteActivity()
        for step in 0...UInt64(200) {
            let now = Tick(rawValue: step * 100)
            activity.note(commandCount: step * perSecond / 10, now: now)
            if step > 10 { #expect(activity.isQuiet(now: now) == (perSecond < 500)) }
        }
        #expect(activity.isQuiet(now: Tick(rawValue: 25_000)))
    }
}
