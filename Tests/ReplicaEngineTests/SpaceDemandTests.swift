import CoreTypes
import Testing

@testable import ReplicaEngine

struct SpaceDemandTests {
    @Test("refused writes take the space of the job that would make room for them, each time that it fails")
    func blockedWrites() {
        var demand = SpaceDemand()
        func note(_ activity: SpaceDemand.Activity, free: Int = 1 << 20) -> Int {
            demand.note(activity, free: free, deficit: 150 << 20, now: Tick(rawValue: 1))
        }
        let failure = SpaceDemand.Activity(hasJobFailed: true, isJobFailing: true, reliefByteCount: 32 << 20)
        #expect(note(.init()) == 0 && note(failure) == 0)
        #expect(note(.init(hasRefused: true, isJobFailing: true, reliefByteCount: 32 << 20)) == 0)
        #expect(note(failure) == 31 << 20)
        #expect(note(failure, free: 40 << 20) == 1)
        #expect(note(.init(hasRefused: true, hasJobFailed: true, isJobFailing: true)) == 0)
    }

    @Test("jobs make room for writes that filled the store with obsolete rows, but not for those that a neighbor blocks")
    func relief() {
        var space = DiskSpace(
            freeByteCount: 1 << 20, historyByteCount: 95 << 20, segmentByteCount: 16 << 20, copyByteCount: 100 << 20,
            newestSnapshotByteCount: 87 << 20)
        #expect(space.room(for: .overwrite) < 0 && space.awaitsJobs(obsoleteByteCount: 40 << 20))
        #expect(!space.awaitsJobs(obsoleteByteCount: 1 << 20))
        space.historyByteCount = 500 << 20
        #expect(!space.awaitsJobs(obsoleteByteCount: 40 << 20))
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
