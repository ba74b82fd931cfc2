import CoreTypes
import Testing

@testable import ReplicaEngine

struct SpaceDemandTests {
    @Test("history pays for earlier writes at once if a failing job makes the server refuse further ones")
    func blockedWrites() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity) -> Int {
            demand.note(activity, free: 75 << 20, deficit: 66 << 20, history: 1 << 30, now: Tick(rawValue: 1))
        }
        #expect(note(.init()) == 0 && note(.init(writtenByteCount: 14 << 20)) == 0)
        #expect(note(.init(hasRefused: true)) == 0)
        #expect(note(.init(hasRefused: true, isJobFailing: true)) == 56 << 20)
    }

    @Test("so it does for a burst that ended just before the shortage, but not for older writes", arguments: [0, 5])
    func burstBeforeShortage(idleSeconds: UInt64) {
        var demand = SpaceDemand()
        var now = Tick(rawValue: 1)
        func note(_ activity: SpaceDemand.Activity, deficit: Int) -> Int {
            now = now.adding(milliseconds: 250)
            return demand.note(activity, free: 6 << 20, deficit: deficit, history: 1 << 30, now: now)
        }
        #expect(note(.init(writtenByteCount: 2 << 20), deficit: 0) == 0)
        for _ in 0..<4 * idleSeconds { #expect(note(.init(), deficit: 0) == 0) }
        #expect(note(.init(hasRefused: true), deficit: 130 << 20) == 0)
        let byteCount = note(.init(hasRefused: true, isJobFailing: true), deficit: 130 << 20)
        #expect(idleSeconds == 0 ? byteCount > 4 << 20 : byteCount == 0)
    }

    @Test("a burst counts half after a second")
    func forgetting() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity, deficit: Int, at time: UInt64) -> Int {
            demand.note(activity, free: 0, deficit: deficit, history: 1 << 30, now: Tick(rawValue: time))
        }
        #expect(note(.init(writtenByteCount: 8 << 20), deficit: 0, at: 0) == 0)
        #expect(note(.init(), deficit: 100 << 20, at: 1_000) == 0)
        #expect(note(.init(hasRefused: true, isJobFailing: true), deficit: 100 << 20, at: 1_000) == 16 << 20)
    }

    @Test("a job that delays no write waits 30 seconds for history, and each payment a second for its effect")
    func waits() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity, at time: UInt64) -> Int {
            demand.note(activity, free: 0, deficit: 1 << 20, history: 1 << 30, now: Tick(rawValue: time))
        }
        for _ in 0..<2 { #expect(note(.init(writtenByteCount: 1), at: 0) == 0) }
        #expect([29_999, 30_000].map { note(.init(hasJobFailed: true), at: $0) } == [0, 1])
        demand.paid(now: Tick(rawValue: 30_000))
        #expect([30_999, 31_000].map { note(.init(hasJobFailed: true), at: $0) } == [0, 1])
    }

    @Test("later history pays what the earlier history could not, but only for blocked writes")
    func partialPayment() {
        var demand = SpaceDemand()
        func note(written: Int = 0, isBlocked: Bool = false, history: Int) -> Int {
            let activity = SpaceDemand.Activity(
                writtenByteCount: written, hasRefused: isBlocked, isJobFailing: isBlocked)
            return demand.note(activity, free: 1 << 20, deficit: 100 << 20, history: history, now: Tick(rawValue: 1))
        }
        #expect(note(history: 0) == 0 && note(written: 10 << 20, history: 8 << 20) == 40 << 20)
        #expect(note(history: 90 << 20) == 0)
        #expect(note(isBlocked: true, history: 90 << 20) == 32 << 20 && note(isBlocked: true, history: 58 << 20) == 0)
    }
}
