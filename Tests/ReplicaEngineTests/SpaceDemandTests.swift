import CoreTypes
import Testing

@testable import ReplicaEngine

struct SpaceDemandTests {
    @Test("history pays for earlier writes at once if a failing job makes the server refuse further ones")
    func blockedWrites() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity) -> Int {
            demand.note(activity, free: 75 << 20, deficit: 66 << 20, now: Tick(rawValue: 1))
        }
        #expect(note(.init()) == 0 && note(.init(writtenByteCount: 14 << 20)) == 0)
        #expect(note(.init(hasRefused: true)) == 0)
        #expect(note(.init(hasRefused: true, isJobFailing: true)) == 56 << 20)
    }
}
