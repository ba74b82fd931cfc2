import CoreTypes
import Testing

@testable import ReplicaEngine

struct SpaceDemandTests {
    @Test("writes that have been refused for three seconds take the space of the job that would make room for them")
    func blockedWrites() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity, free: Int = 1 << 20, at time: UInt64) -> Int {
            demand.note(activity, free: free, deficit: 150 << 20, now: Tick(rawValue: time))
        }
        var failing = SpaceDemand.Activity(isJobFailing: true, reliefByteCount: 32 << 20)
        #expect(note(failing, at: 0) == 0 && note(failing, at: 10_000) == 0)
        #expect(note(.init(hasRefused: true), at: 10_000) == 0)
        #expect([12_999, 13_000].map { note(failing, at: $0) } == [0, 31 << 20])
        #expect(note(failing, free: 40 << 20, at: 14_000) == 0)
        failing.hasJobFailed = true
        #expect(note(failing, free: 40 << 20, at: 15_000) == 1)
        failing.reliefByteCount = 0
        #expect(note(failing, at: 16_000) == 0)
    }

    @Test("a job gets history only if it then fits, and if the jobs would end a refusal")
    func relief() {
        var space = DiskSpace(
            freeByteCount: 1 << 20, historyByteCount: 95 << 20, segmentByteCount: 16 << 20, copyByteCount: 100 << 20,
            newestSnapshotByteCount: 87 << 20)
        #expect(space.room(for: .overwrite) < 0)
        #expect(space.reliefByteCount(for: .compaction, obsoleteByteCount: 40 << 20) == 32 << 20)
        #expect(space.reliefByteCount(for: .compaction, obsoleteByteCount: 1 << 20) == 0)
        #expect(space.reliefByteCount(for: .snapshot, obsoleteByteCount: 40 << 20) == 0)
        space.historyByteCount = 500 << 20
        #expect(space.reliefByteCount(for: .compaction, obsoleteByteCount: 40 << 20) == 0)
    }

    @Test("a job that delays no write waits 30 seconds for history, and each payment a second for its effect")
    func waits() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity, at time: UInt64) -> Int {
            demand.note(activity, free: 0, deficit: 1 << 20, now: Tick(rawValue: time))
        }
        for _ in 0..<2 { #expect(note(.init(writtenByteCount: 1), at: 0) == 0) }
        #expect([29_999, 30_000].map { note(.init(hasJobFailed: true), at: $0) } == [0, 1])
        demand.paid(now: Tick(rawValue: 30_000))
        #expect([30_999, 31_000].map { note(.init(hasJobFailed: true), at: $0) } == [0, 1])
    }
}
