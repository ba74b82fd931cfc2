import CoreTypes
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("Quotas")
struct QuotaTests {
    private func text(_ driver: TreeDriver, _ path: String) throws -> String {
        String(decoding: try driver.data("/zookeeper/quota\(path)/zookeeper_stats"), as: UTF8.self)
    }

    /// Sets a quota in the same way as ZooKeeper's own client.
    private func setQuota(_ driver: TreeDriver, _ path: String, _ limits: String) throws {
        var parent = "/zookeeper/quota"
        for name in path.split(separator: "/") {
            parent += "/\(name)"
            _ = try driver.create(parent, data: [])
        }
        #expect(try driver.create("\(parent)/zookeeper_limits", data: Array(limits.utf8))?.error == .ok)
        #expect(try driver.create("\(parent)/zookeeper_stats", data: Array("count=0,bytes=0".utf8))?.error == .ok)
    }

    private func makeDriver(enforces: Bool = true) throws -> TreeDriver {
        let driver = try TreeDriver()
        (driver.version, driver.enforcesQuotas) = (2, enforces)
        try driver.open()
        return driver
    }

    @Test("every change counts towards each quota that covers its path")
    func counting() throws {
        let driver = try makeDriver()
        _ = try driver.create("/a", data: [1, 2, 3])
        _ = try driver.create("/a/b", data: [1])
        try setQuota(driver, "/a", "count=-1,bytes=-1")
        #expect(try text(driver, "/a") == "count=2,bytes=4")
        try setQuota(driver, "/a/b", "count=-1,bytes=-1")
        _ = try driver.create("/a/b/c", .ephemeralSequential, data: nil)
        _ = try driver.create("/ab", data: [9])
        try driver.run(.setData) { $0.append(setDataRequest: "/a/b", data: [1, 2, 3, 4, 5], version: -1) }
        #expect(try text(driver, "/a") == "count=3,bytes=8")
        #expect(try text(driver, "/a/b") == "count=2,bytes=5")
        // A multi that fails leaves no trace.
        try driver.run(.multi) { body in
            MultiHeader(operation: .delete, error: .ok).encode(into: body)
            body.append(deleteRequest: "/a/b/c0000000000", version: -1)
            MultiHeader(operation: .delete, error: .ok).encode(into: body)
            body.append(deleteRequest: "/nothing", version: -1)
            MultiHeader.end.encode(into: body)
        }
        #expect(try text(driver, "/a") == "count=3,bytes=8")
        // Ending a session deletes its ephemerals.
        try driver.apply(
            CommandHeader(.expireSession, session: driver.session, attachment: driver.attachment), body: ByteBuilder())
        #expect(try text(driver, "/a") == "count=2,bytes=8")
        #expect(try text(driver, "/a/b") == "count=1,bytes=5")
    }

    @Test("a create in a multi sees the parent and the quotas that earlier operations have left")
    func siblingsInMulti() throws {
        let driver = try makeDriver()
        for path in ["/a", "/b", "/c"] { _ = try driver.create(path, data: []) }
        try setQuota(driver, "/b/2", "count=-1,bytes=-1")
        /// A path that begins with a minus sign is deleted.
        func multi(_ paths: String...) throws {
            try driver.run(.multi) { body in
                for path in paths {
                    let isDelete = path.hasPrefix("-")
                    MultiHeader(operation: isDelete ? .delete : .create, error: .ok).encode(into: body)
                    if isDelete {
                        body.append(deleteRequest: String(path.dropFirst()), version: -1)
                    } else {
                        body.append(createRequest: path, data: [])
                    }
                }
                MultiHeader.end.encode(into: body)
            }
        }
        try multi("/b/1", "/b/2", "/b/3")
        #expect(try text(driver, "/b/2") == "count=1,bytes=0")
        let quota = "/zookeeper/quota/a"
        try multi("/a/1", "/a/2", quota, "\(quota)/zookeeper_limits", "\(quota)/zookeeper_stats", "/a/3", "/a/4")
        #expect(try text(driver, "/a") == "count=5,bytes=0")
        try multi("/c/1", "-/c/1", "-/c", "/c/2")
        #expect(try driver.create("/c", data: [])?.error == .nodeExists, "the multi has failed")
    }

    @Test("a hard limit applies if the leader enforces quotas, and a soft limit is only reported")
    func limits() throws {
        let driver = try makeDriver()
        _ = try driver.create("/a", data: [])
        try setQuota(driver, "/a", "count=2,bytes=-1=;byteHardLimit=10;countHardLimit=3")
        #expect(try driver.create("/a/1", data: [1])?.error == .ok)
        #expect(driver.output.exceededQuota == nil)
        #expect(try driver.create("/a/2", data: [1])?.error == .ok)
        #expect(driver.output.exceededQuota?.isRefused == false && driver.output.exceededQuota?.nodeCount == 3)
        #expect(try driver.create("/a/3", data: [1])?.error == .quotaExceeded)
        #expect(driver.output.exceededQuota?.isRefused == true)
        func set(_ count: Int) throws -> ErrorCode? {
            let data = [UInt8](repeating: 7, count: count)
            return try driver.run(.setData) { $0.append(setDataRequest: "/a/1", data: data, version: -1) }?.error
        }
        #expect(try set(10) == .quotaExceeded)
        #expect(try set(9) == .ok)
        driver.enforcesQuotas = false
        #expect(try driver.create("/a/3", data: [1, 2, 3, 4])?.error == .ok)
        driver.enforcesQuotas = true
        // Usage is still above the limit, but this write reduces it.
        #expect(try set(8) == .ok)
        #expect(try text(driver, "/a") == "count=4,bytes=13")
    }

    @Test("quotas set before command version 2 are counted once that version is active")
    func versions() throws {
        let driver = try TreeDriver()
        try driver.open()
        try setQuota(driver, "/a/b", "count=5,bytes=-1")
        _ = try driver.create("/a", data: [1])
        _ = try driver.create("/a/b", data: [1, 2])
        #expect(try text(driver, "/a/b") == "count=0,bytes=0")
        driver.version = 2
        _ = try driver.create("/a/b/c", data: [3])
        #expect(try text(driver, "/a/b") == "count=2,bytes=3")
    }

    @Test("a failed multi keeps the quotas that it would have deleted")
    func undone() throws {
        let driver = try makeDriver()
        _ = try driver.create("/a", data: [])
        try setQuota(driver, "/a", "count=-1,bytes=-1")
        try driver.run(.multi) { body in
            for path in ["/a/zookeeper_limits", "/a/zookeeper_stats", "/a"] {
                MultiHeader(operation: .delete, error: .ok).encode(into: body)
                body.append(deleteRequest: "/zookeeper/quota\(path)", version: -1)
            }
            MultiHeader(operation: .create, error: .ok).encode(into: body)
            body.append(createRequest: "/x", data: [])
            MultiHeader(operation: .delete, error: .ok).encode(into: body)
            body.append(deleteRequest: "/nothing", version: -1)
            MultiHeader.end.encode(into: body)
        }
        _ = try driver.create("/a/b", data: [1])
        #expect(try text(driver, "/a") == "count=2,bytes=1")
    }

    @Test("one request may count the tree a few times, but not without bound")
    func effort() throws {
        let driver = try makeDriver()
        _ = try driver.create("/a", data: [])
        for number in 0..<2_000 { _ = try driver.create("/a/\(number)", data: []) }
        _ = try driver.create("/zookeeper/quota/a", data: [])
        _ = try driver.create("/zookeeper/quota/a/zookeeper_limits", data: [])
        func codes(_ count: Int) throws -> [Int32] {
            let result = try driver.run(.multi) { body in
                for _ in 0..<count {
                    let path = "/zookeeper/quota/a/zookeeper_stats"
                    MultiHeader(operation: .create, error: .ok).encode(into: body)
                    body.append(createRequest: path, data: [])
                    MultiHeader(operation: .delete, error: .ok).encode(into: body)
                    body.append(deleteRequest: path, version: -1)
                }
                MultiHeader.end.encode(into: body)
            }
            let output = driver.output
            var reader = JuteReader(output.body(of: try #require(result)))
            var codes: [Int32] = []
            while let header = try? MultiHeader(from: &reader), !header.isDone, header.operation == .error {
                codes.append(try reader.int32())
            }
            return codes
        }
        #expect(try codes(10).isEmpty)
        #expect(try codes(60).contains(ErrorCode.badArguments.rawValue))
    }

    @Test("a recursive delete respects the client's limit on the number of znodes")
    func removal() throws {
        let driver = try makeDriver()
        _ = try driver.create("/a", data: [])
        for number in 0..<50 { _ = try driver.create("/a/\(number)", data: []) }
        func remove(_ countMax: Int32) throws -> ErrorCode? {
            try driver.run(.removeRecursive) { $0.append(deleteRequest: "/a", version: countMax) }?.error
        }
        #expect(try remove(50) == .notEmpty)
        #expect(try driver.children("/a").count == 50)
        #expect(try remove(51) == .ok)
        #expect(driver.tree.nodeCount == 4)
    }

    @Test("long names keep their keys where there are quotas")
    func longNames() throws {
        let driver = try makeDriver()
        _ = try driver.create("/zookeeper/quota/a", data: [])
        let parent = "/" + String(repeating: "p", count: 600)
        let child = parent + "/" + String(repeating: "c", count: 600)
        _ = try driver.create(parent, data: [])
        try setQuota(driver, parent, "count=-1,bytes=-1")
        #expect(try driver.create(child, .ephemeral, data: [1])?.error == .ok)
        #expect(try driver.stat(child).dataLength == 1)
        #expect(try driver.create(child, data: [])?.error == .nodeExists)
        #expect(try text(driver, parent) == "count=2,bytes=1")
        try driver.apply(
            CommandHeader(.expireSession, session: driver.session, attachment: driver.attachment), body: ByteBuilder())
        #expect(throws: TreeFailure.refused(.noNode)) { try driver.stat(child) }
        #expect(try text(driver, parent) == "count=1,bytes=0")
    }

    @Test("a session may own both a quota and the znode that it applies to")
    func quotaOfASession() throws {
        let driver = try makeDriver()
        _ = try driver.create("/zookeeper/quota/a", data: [])
        let before = driver.tree.approximateByteCount
        _ = try driver.create("/zookeeper/quota/a/zookeeper_limits", .ephemeral, data: [])
        _ = try driver.create("/zookeeper/quota/a/zookeeper_stats", .ephemeral, data: [])
        _ = try driver.create("/a", .ephemeral, data: [1])
        #expect(try text(driver, "/a") == "count=1,bytes=1")
        let data = [UInt8](repeating: 7, count: 100_000)
        try driver.run(.setData) {
            $0.append(setDataRequest: "/zookeeper/quota/a/zookeeper_stats", data: data, version: -1)
        }
        try driver.apply(
            CommandHeader(.expireSession, session: driver.session, attachment: driver.attachment), body: ByteBuilder())
        #expect(driver.tree.approximateByteCount == before)
        #expect(driver.tree.nodeCount == 5)
    }
}
