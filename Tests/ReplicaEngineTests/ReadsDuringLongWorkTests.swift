import CoreTypes
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ReplicaEngine

/// No read does the remaining work of a large write in one piece.
@Suite("Reads during long work")
struct ReadsDuringLongWorkTests {
    private func open(childCount: Int, mode: CreateMode = .persistent) throws -> EngineDriver {
        var options = EngineDriver.options()
        (options.znodeCountPerStep, options.runsMaintenanceThreads) = (1, false)
        let driver = try EngineDriver(options: options)
        driver.open(timeoutMilliseconds: 600_000)
        create(["/d", "/d/kept", "/other", "/other/kept"], driver)
        for number in 0..<childCount {
            driver.submit(.create) { $0.append(createRequest: "/d/\(number)", data: nil, mode: mode) }
        }
        run(driver) { !driver.engine.hasDeferredWork }
        return driver
    }

    private func create(_ paths: [String], _ driver: EngineDriver) {
        for path in paths { driver.submit(.create) { $0.append(createRequest: path, data: nil) } }
    }

    private func run(_ driver: EngineDriver, until isDone: () -> Bool) {
        for _ in 0..<10_000 {
            driver.settle()
            if isDone() { return }
        }
        Issue.record("the engine did not reach the expected state")
    }

    @Test("only a read of the usage completes a quota count")
    func quotaCount() throws {
        let driver = try open(childCount: 200)
        let quota = "/zookeeper/quota/d"
        create([quota, quota + "/zookeeper_limits", quota + "/zookeeper_stats"], driver)
        run(driver) { driver.engine.isCountingQuota }
        let (top, parent, stats) = (Array("/zookeeper".utf8), Array(quota.utf8), Array("\(quota)/zookeeper_stats".utf8))
        try driver.engine.read { tree in
            let bytes = ByteBuilder()
            _ = try tree.listRecursive(
                top.span.bytes, countMax: 100, identities: RawSpan(), byteCountMax: .max, into: bytes)
            _ = try tree.stat(parent.span.bytes, identities: RawSpan())
            let isVisible = try tree.isVisible(stats.span.bytes, identities: RawSpan())
            let wasCounting = tree.isCountingQuota
            let usage = try tree.node(stats.span.bytes, identities: RawSpan()).data
            #expect(isVisible && wasCounting && usage == Array("count=202,bytes=0".utf8))
        }
        try driver.engine.close()
    }

    @Test("an embedded reader completes a quota count only for the usage, and then reads again")
    func embeddedQuotaCount() throws {
        let driver = try open(childCount: 200)
        let quota = "/zookeeper/quota/d"
        create([quota, quota + "/zookeeper_limits", quota + "/zookeeper_stats"], driver)
        run(driver) { driver.engine.isCountingQuota }
        func read(_ text: String) throws -> ViewedZnode? {
            let path = Array(text.utf8)
            var znode: ViewedZnode?
            try driver.engine.shared.readLatest(path.span.bytes, identities: RawSpan(), needsView: true, ViewLimits()) {
                cursor throws(TreeFailure) in znode = try cursor.znode(at: path.span.bytes, wantsData: true)
            }
            return znode
        }
        #expect(try read(quota) != nil && driver.engine.read { $0.isCountingQuota })
        #expect(try read(quota + "/zookeeper_stats")?.data == Array("count=202,bytes=0".utf8))
        try driver.engine.close()
    }

    @Test("a list of children with their data completes a quota count")
    func listedUsage() throws {
        let driver = try open(childCount: 200)
        let quota = "/zookeeper/quota/d"
        create([quota, quota + "/zookeeper_limits", quota + "/zookeeper_stats"], driver)
        run(driver) { driver.engine.isCountingQuota }
        let path = Array(quota.utf8)
        var last: [UInt8] = []
        try driver.engine.read { tree in
            _ = try tree.forEachChild(of: path.span.bytes, identities: RawSpan(), after: []) { child in
                last = [UInt8](copying: child.data)
                return true
            }
        }
        #expect(last == Array("count=202,bytes=0".utf8))
        try driver.engine.close()
    }

    @Test("the search for quotas visits a bounded number of znodes")
    func quotaSearch() throws {
        let driver = try open(childCount: 0)
        let quota = "/zookeeper/quota/other"
        create((0..<20).map { "/zookeeper/quota/\($0)" }, driver)
        create([quota, quota + "/zookeeper_limits", quota + "/zookeeper_stats"], driver)
        run(driver) { !driver.engine.hasDeferredWork }
        let counts = try [2, 10].map { limit in try driver.engine.read { try $0.quotas(countMax: limit).count } }
        #expect(counts == [0, 1])
        try driver.engine.close()
    }

    @Test("a list waits while it would copy or sort the rows of a large clean-up")
    func cleanup() throws {
        let driver = try open(childCount: 300, mode: .ephemeral)
        func waiting(_ path: String) -> [ListAccess] {
            let bytes = Array(path.utf8)
            return [.page, .directory, .subtree].filter { driver.engine.shouldPostpone($0, of: bytes.span.bytes) }
        }
        // Only rows that are in the store leave tombstones.
        driver.engine.maintenance.scheduler.requestCheckpoint()
        run(driver) { driver.engine.threads.step() }
        #expect(waiting("/d") == [])
        driver.submit(.closeSession) { _ in }
        run(driver) { driver.sessionEvents.last == .closed }
        #expect(waiting("/d") == [.page])
        run(driver) { waiting("/d") == [.page, .directory, .subtree] }
        #expect(waiting("/other") == [.subtree])
        driver.engine.maintenance.scheduler.requestCheckpoint()
        run(driver) { !driver.engine.hasDeferredWork }
        #expect(waiting("/d") == [.page])
        run(driver) { !driver.engine.threads.step() }
        #expect(waiting("/d") == [])
        try driver.engine.close()
    }
}
