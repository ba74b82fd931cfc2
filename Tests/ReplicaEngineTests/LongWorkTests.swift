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
    private func open(after former: EngineDriver? = nil) throws(EngineError) -> EngineDriver {
        var options = EngineDriver.options()
        options.checkpointIntervalMilliseconds = 24 * 3_600_000
        guard let former else { return try EngineDriver(options: options) }
        return try EngineDriver(fileSystem: former.fileSystem, base: former.base, options: options)
    }

    private func pass(_ driver: EngineDriver, milliseconds: UInt64) {
        driver.engine.tick(now: driver.engine.now.adding(milliseconds: milliseconds))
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
        #expect(driver.engine.sessions.tracker.count == 0)
        for count in [500, 1_000, 1_200, 1_200] {
            pass(driver, milliseconds: period)
            #expect(driver.engine.sessions.tracker.count == count)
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
        let due = driver.engine.now.adding(milliseconds: 2_500).rawValue / 500 * 500
        pass(driver, milliseconds: due - 1 - driver.engine.now.rawValue)
        #expect(driver.engine.read { $0.ephemeralCount } == 1_200)
        for left in [600, 0] {
            pass(driver, milliseconds: period)
            #expect(driver.engine.read { $0.ephemeralCount } == left)
        }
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
        cluster.pass(milliseconds: 100)
        owner.submit(.closeSession) { _ in }
        cluster.settle()
        func ephemeralCounts() -> [Int?] { cluster.replicas.map { $0.engine?.read { $0.ephemeralCount } } }
        #expect(ephemeralCounts() == [600, 600, 600])
        #expect(cluster.replicas.allSatisfy { $0.engine?.deferred.isPreparing == true })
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

    @Test("a leader keeps sending heartbeats while it deletes many ephemerals, and stays the leader")
    func keepsInTouch() throws {
        let clock = TestReplica.Clock()
        let cluster = try TestCluster.serving { options in
            options.znodeCountPerStep = .max
            options.clock = { Tick(rawValue: UInt64(clock.time.rawValue)) }
        }
        let leader = try #require(cluster.leader)
        leader.create("/e")
        for number in 0..<9_000 {
            leader.submit(.create) { $0.append(createRequest: "/e/\(number)", data: nil, mode: .ephemeral) }
            if number % 100 == 99 { cluster.settle() }
        }
        cluster.settle()
        leader.submit(.closeSession) { _ in }
        // Advance the clock by more than the heartbeat interval.
        clock.time = WallClockTime(rawValue: Int64(cluster.now.rawValue) + 60_000)
        var heartbeats = 0
        cluster.loses = { sender, _, body in
            if sender == leader.identity.replica, body.first == 19 { heartbeats += 1 }
            return false
        }
        cluster.settle()
        #expect(leader.engine?.read { $0.ephemeralCount } == 0)
        #expect(heartbeats >= 2)
        // Simulate that the deletion took a second on every replica.
        cluster.skip(milliseconds: 1_000)
        cluster.pass(milliseconds: 50)
        #expect(leader.isServing)
        #expect(cluster.replicas.allSatisfy { $0.engine?.counters.leaderChanges == 1 })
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
        pass(driver, milliseconds: 499)
        #expect(driver.engine.read { $0.nodeCount } == count)
        for gone: UInt64 in [500, 1_000, 1_200, 1_200] {
            pass(driver, milliseconds: 500)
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
        #expect(driver.engine.sessions.tracker.count == stepCountMax)
        try driver.engine.close()
    }
}
