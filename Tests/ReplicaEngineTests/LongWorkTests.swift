import Consensus
import CoreTypes
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

/// Large jobs are split into steps, and the elapsed time limits the steps that a tick performs.
@Suite("Long work")
struct LongWorkTests {
    /// A tick of this many milliseconds does 500 steps.
    private let period: UInt64 = 5

    /// Opens an engine that takes no time-based checkpoint during the test.
    private func open(after former: EngineDriver? = nil, stepSize: Int = 1_024) throws(EngineError) -> EngineDriver {
        var options = EngineDriver.options()
        options.checkpointIntervalMilliseconds = 24 * 3_600_000
        options.znodeCountPerStep = stepSize
        guard let former else { return try EngineDriver(options: options) }
        return try EngineDriver(fileSystem: former.fileSystem, base: former.base, options: options)
    }

    private func pass(_ driver: EngineDriver, milliseconds: UInt64) {
        driver.engine.tick(now: driver.engine.time.now.adding(milliseconds: milliseconds))
        driver.settle()
    }

    /// Opens sessions that no client keeps alive.
    private func openSessions(_ driver: EngineDriver, count: Int, timeoutMilliseconds: UInt32 = 4_000) {
        for number in 1...count {
            let attachment = driver.engine.makeAttachment(for: driver)
            _ = driver.engine.openSession(
                attachment, timeoutMilliseconds: timeoutMilliseconds, password: EngineDriver.password)
            if number.isMultiple(of: 200) || number == count { driver.settle() }
        }
    }

    @Test("existing sessions are tracked incrementally, and none expires early")
    func findsSessions() throws {
        let first = try open()
        openSessions(first, count: 1_200)
        try first.engine.close()
        let driver = try open(after: first)
        #expect(driver.engine.sessions.expiry.trackedCount == 0)
        for count in [500, 1_000, 1_200, 1_200] {
            pass(driver, milliseconds: period)
            #expect(driver.engine.sessions.expiry.trackedCount == count)
        }
        pass(driver, milliseconds: 3_900)
        #expect(driver.engine.counters.expiredSessions == 0)
        for _ in 0..<8 { pass(driver, milliseconds: 500) }
        #expect(driver.engine.counters.expiredSessions == 1_200)
        #expect(driver.engine.read { $0.sessionCount } == 0)
        try driver.engine.close()
    }

    @Test("sessions that time out together expire a few at a time, weighted by their ephemerals")
    func expiresByWeight() throws {
        let driver = try open()
        pass(driver, milliseconds: 1)
        for number in 0..<4 {
            driver.open(timeoutMilliseconds: 2_000)
            driver.submit(.create) { $0.append(createRequest: "/\(number)", data: nil) }
            for child in 0..<300 {
                driver.submit(.create) {
                    $0.append(createRequest: "/\(number)/\(child)", data: nil, mode: .ephemeral)
                }
            }
            driver.settle()
        }
        #expect(driver.engine.read { $0.ephemeralCount } == 1_200)
        // Advance to just before the sessions are due, and then tick by tick.
        pass(driver, milliseconds: SessionLease.lifetimeMilliseconds(timeout: 2_000) - 1)
        var counts: [Int] = []
        for _ in 0..<60 {
            let count = driver.engine.read { $0.ephemeralCount }
            if counts.last != count { counts.append(count) }
            pass(driver, milliseconds: period)
        }
        #expect(counts == [1_200, 600, 0])
        try driver.engine.close()
    }

    @Test("a session with many ephemerals closes atomically, after a lookup spread over many iterations")
    func findsBeforeItDeletes() throws {
        let cluster = try TestCluster.serving { $0.znodeCountPerStep = 1 }
        let owner = cluster[1]
        owner.create("/e")
        for number in 0..<600 {
            owner.submit(.create) { $0.append(createRequest: "/e/\(number)", data: nil, mode: .ephemeral) }
            if number % 100 == 99 { cluster.settle() }
        }
        func ephemeralCounts() -> [Int?] { cluster.replicas.map { $0.engine?.read { $0.ephemeralCount } } }
        cluster.wait("the ephemerals") { ephemeralCounts() == [600, 600, 600] }
        owner.submit(.closeSession) { _ in }
        cluster.settle()
        #expect(ephemeralCounts() == [600, 600, 600])
        #expect(cluster.replicas.allSatisfy { $0.engine?.maintenance.deferred.isWithinSlot == true })
        // Later writes wait for the close.
        cluster[2].create("/behind")
        var seen: Set<Int?> = []
        for _ in 0..<40 {
            cluster.pass(milliseconds: 10)
            seen.formUnion(ephemeralCounts())
            #expect(!cluster[2].has("/behind") || ephemeralCounts()[1] == 0)
        }
        #expect(seen == [600, 0])
        #expect(cluster[2].has("/behind"))
        #expect(owner.sessionEvents.last == .closed)
        #expect(owner.engine?.hasDeferredWork == true)
        for _ in 0..<600 where cluster.replicas.contains(where: { $0.engine?.hasDeferredWork == true }) {
            cluster.pass(milliseconds: 10)
        }
        #expect(try #require(owner.engine).counters.largeWriteSteps > 600)
        cluster.expectAgreement()
    }

    /// Calls `processCompletions` until no work is left, and returns how much `count` has grown in each call.
    private func growth(of count: () -> Int, _ driver: EngineDriver) -> [Int] {
        driver.engine.endOfInput()
        var steps: [Int] = []
        repeat {
            let before = count()
            while driver.engine.stepLogWriter() {}
            driver.engine.processCompletions()
            steps.append(count() - before)
        } while driver.engine.hasDeferredWork
        return steps
    }

    @Test("an iteration applies a fixed number of commands, however they are spread over slots", arguments: [7, 1_000])
    func boundsCommands(slotSize: Int) throws {
        let driver = try open(stepSize: 10)
        driver.open(timeoutMilliseconds: 600_000)
        for number in 1...200 {
            driver.submit(.create) { $0.append(createRequest: "/\(number)", data: nil) }
            if number.isMultiple(of: slotSize) { driver.engine.endBatch() }
        }
        let steps = growth(of: { driver.replies.count }, driver)
        #expect(steps.count >= 5 && steps.allSatisfy { $0 <= 42 })
        #expect(driver.replies == Array(repeating: "executed 0", count: 200))
        try driver.engine.close()
    }

    @Test("a standalone engine takes short steps only on request", arguments: [false, true])
    func shortSteps(isPreferred: Bool) throws {
        let driver = try open()
        driver.open(timeoutMilliseconds: 600_000)
        driver.engine.preferShortSteps(isPreferred)
        for number in 1...200 { driver.submit(.create) { $0.append(createRequest: "/\(number)", data: nil) } }
        let steps = growth(of: { driver.replies.count }, driver)
        #expect(steps == (isPreferred ? [64, 64, 64, 8] : [200]))
        try driver.engine.close()
    }

    @Test("a cluster member never takes short steps, which would make its reads stale")
    func noShortStepsInCluster() throws {
        let engine = try #require(try TestCluster.serving { _ in }[1].engine)
        engine.preferShortSteps(true)
        #expect(engine.maintenance.deferred.costMax == 4_096)
    }

    @Test("a close in the middle of a slot completes it, and takes a checkpoint")
    func closesWithinSlot() throws {
        let cluster = try TestCluster.serving { $0.znodeCountPerStep = 1 }
        let owner = cluster[1]
        for number in 0..<400 { owner.create("/\(number)") }
        cluster.settle()
        try #require(owner.engine?.maintenance.deferred.isWithinSlot == true)
        try owner.close()
        try owner.start(now: cluster.now)
        #expect(owner.engine?.replay.slotCount == 0 && owner.has("/399"))
    }

    @Test("an iteration fires a fixed number of watches, and watchers wait until all have fired")
    func boundsEvents() throws {
        let driver = try open(stepSize: 10)
        driver.open(timeoutMilliseconds: 600_000)
        let (watcher, other) = (driver.engine.makeAttachment(for: driver), driver.engine.makeAttachment(for: driver))
        for number in 0..<1_000 {
            let path = Array("/\(number)".utf8)
            driver.submit(.create) { $0.append(createRequest: "/\(number)", data: nil, mode: .ephemeral) }
            driver.settle()
            driver.engine.watches.add(watcher, .data, path: path.span.bytes)
        }
        driver.submit(.closeSession) { _ in }
        let engine = driver.engine
        func firedCount() -> Int {
            let (left, isClosed) = (engine.watches.count(of: watcher), engine.read { $0.ephemeralCount } == 0)
            #expect(engine.awaitsDelivery(watcher, maySetWatch: false) == (isClosed && left > 0))
            #expect(!engine.awaitsDelivery(other, maySetWatch: false))
            engine.tick(now: engine.time.now)
            #expect(engine.hasYielded || !engine.isDeliveryPaused)
            #expect(left == 0 || driver.sessionEvents.last != .closed)
            return 1_000 - left
        }
        let steps = growth(of: firedCount, driver)
        #expect(steps.reduce(0, +) == 1_000 && steps.allSatisfy { $0 <= 160 })
        try driver.engine.close()
    }

    @Test("containers that become empty are deleted promptly, a few at a time")
    func reaps() throws {
        let driver = try open()
        driver.open(timeoutMilliseconds: 600_000)
        for number in 0..<1_200 {
            driver.submit(.createContainer) { $0.append(createRequest: "/\(number)", data: nil, mode: .container) }
            driver.submit(.create) { $0.append(createRequest: "/\(number)/x", data: nil) }
            driver.submit(.delete) { $0.append(deleteRequest: "/\(number)/x", version: -1) }
            if number % 100 == 99 { driver.settle() }
        }
        let count = driver.engine.read { $0.nodeCount }
        for gone: UInt64 in [500, 1_000, 1_200, 1_200] {
            pass(driver, milliseconds: 250)
            #expect(driver.engine.read { $0.nodeCount } == count - gone)
            pass(driver, milliseconds: 250)
            #expect(driver.engine.read { $0.nodeCount } == count - gone)
        }
        try driver.engine.close()
    }

    @Test("a closed connection's watches are removed incrementally, and no longer fire")
    func clearsWatches() throws {
        let driver = try open()
        driver.open(timeoutMilliseconds: 600_000)
        let other = driver.engine.makeAttachment(for: driver)
        for number in 0..<1_200 {
            let path = Array("/\(number)".utf8)
            driver.engine.watches.add(other, .data, path: path.span.bytes)
        }
        driver.engine.detach(other)
        #expect(driver.engine.watches.isEmpty)
        driver.submit(.create) { $0.append(createRequest: "/7", data: nil) }
        driver.settle()
        #expect(driver.replies == ["executed 0"])
        for count in [700, 200, 0] {
            pass(driver, milliseconds: period)
            #expect(driver.engine.watches.pathCount == count)
        }
        try driver.engine.close()
    }

    @Test("a delayed driver does not catch up in a single tick")
    func heldUp() throws {
        let first = try open()
        let stepCountMax = Int(ReplicaEngine.stepMillisecondsMax) * ReplicaEngine.stepCountPerMillisecond
        openSessions(first, count: stepCountMax + 10)
        try first.engine.close()
        let driver = try open(after: first)
        pass(driver, milliseconds: 3_600_000)
        #expect(driver.engine.sessions.expiry.trackedCount == stepCountMax)
        try driver.engine.close()
    }
}
