import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing

@testable import ReplicaEngine

@Suite("A closed engine")
struct ClosedEngineTests {
    @Test("has recorded every applied slot as chosen, so that its log alone restores them")
    func recordsChosen() throws {
        let cluster = try TestCluster.serving()
        cluster[1].create("/last")
        cluster.settle()
        #expect(cluster[1].has("/last"))
        let applied = cluster[1].engine?.appliedSlot
        try cluster[1].close()
        let log = try DurableLog.inspect(
            fileSystem: cluster[1].disk, directory: "/data/log", policy: .cluster, firstSlotNeeded: .none)
        #expect(log.chosenThrough == applied)
    }

    @Test("ignores the wake-ups, timers and requests that outlive its close")
    func lateCalls() async throws {
        let scratch = try ScratchDirectory("closed")
        let engine = try ReplicaEngine.open(directory: scratch.file("data").string, options: EngineOptions()) {}
        try engine.close()
        engine.processCompletions()
        engine.tick(now: MonotonicClock.tick.adding(milliseconds: 3_600_000))
        engine.endOfInput(writesLog: true)
        engine.requestCheckpoint()
        await confirmation { refused in
            engine.requestSnapshot { if case .failure = $0 { refused() } }
        }
        #expect(engine.status.stopReason == "the store is closed")
        try ReplicaEngine.open(directory: scratch.file("data").string, options: EngineOptions()) {}.close()
    }
}
