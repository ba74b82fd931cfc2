import CoreTypes
import DurableLog
import PosixIO
import SystemPackage
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ReplicaEngine

@Suite("A disk that fills up")
struct FillingDiskTests {
    @Test(
        "every accepted write is answered, however late the log notices the full disk",
        arguments: 0...2, [false, true])
    func acceptedWritesAreAnswered(preparedCount: Int, isNoticedBeforeProposal: Bool) throws {
        for noticedAt in 0..<30 {
            let driver = try EngineDriver()
            let log = driver.engine.log
            defer { driver.engine.abandon() }
            driver.open()
            while log.status.preparedCount < preparedCount { #expect(log.stepPreparer()) }
            driver.fileSystem.limit(toByteCount: .max - (try driver.fileSystem.freeByteCount("/data")))
            let (before, data) = (driver.replies.count, [UInt8](repeating: 1, count: 6_000))
            var count = 0
            while driver.submit(.create, { $0.append(createRequest: "/n\(count)", data: data) }) == .accepted {
                if isNoticedBeforeProposal, count >= noticedAt { _ = log.stepPreparer() }
                driver.settle()
                // A writer that has run out of segments waits for the preparer.
                if count >= noticedAt || log.waitingByteCount > 0 { _ = log.stepPreparer() }
                driver.settle()
                count += 1
                try #require(driver.replies.count == before + count, "noticed at write \(noticedAt)")
            }
            #expect(count > 0)
            guard log.status.preparedCount > 0 else { continue }
            for _ in 0..<4 { driver.open() }
            #expect(driver.sessionEvents.count == 5, "noticed at write \(noticedAt)")
        }
    }

    @Test("a sole voter whose checkpoints fail answers the writes that it accepted, and takes none from its observer")
    func failingCheckpoints() throws {
        let cluster = try TestCluster.serving(count: 1, observers: 1)
        let engine = try #require(cluster[1].engine)
        func failCheckpoint() {
            engine.maintenance.scheduler.ended(.checkpoint, failure: MaintenanceFailure("no space"), now: cluster.now)
            engine.maintenance.scheduler.apply(0, delta: engine.options.deltaByteCountMax)
        }
        cluster[1].create("/accepted")
        failCheckpoint()
        cluster.settle()
        #expect(cluster[1].has("/accepted"))
        failCheckpoint()
        cluster[2].create("/forwarded")
        cluster.pass(milliseconds: 1_000)
        #expect(!cluster[1].has("/forwarded"))
        cluster.wait("the resent write") { cluster[1].has("/forwarded") }
    }
}
