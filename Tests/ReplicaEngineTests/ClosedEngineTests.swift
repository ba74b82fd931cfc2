import CoreTypes
import PosixIO
import SystemPackage
import TestSupport
import Testing

@testable import ReplicaEngine

@Suite("A closed engine")
struct ClosedEngineTests {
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
            engine.requestSnapshot(to: nil) { if case .failure = $0 { refused() } }
        }
        #expect(engine.status.stopReason == "the store is closed")
        try ReplicaEngine.open(directory: scratch.file("data").string, options: EngineOptions()) {}.close()
    }
}
