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
        }
    }
}
