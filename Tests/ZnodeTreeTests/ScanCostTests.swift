import CoreTypes
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("The estimated cost of a scan")
struct ScanCostTests {
    private func makeTree(_ paths: [String]) throws -> TreeDriver {
        let driver = try TreeDriver()
        driver.version = CommandVersion.quotas
        try driver.open()
        for path in paths { #expect(try driver.create(path)?.error == .ok) }
        return driver
    }

    private func cost(ofCounting path: String, _ driver: TreeDriver) -> Int {
        let bytes = Array(path.utf8)
        return ScanCost.ofListing(bytes.span.bytes, isRecursive: true, &driver.tree)
    }

    @Test("includes the long names of descendants")
    func longNames() throws {
        let driver = try makeTree(["/a", "/a/b", "/a/b/" + String(repeating: "n", count: 10_240)])
        #expect(cost(ofCounting: "/a", driver) == 12)
    }

    @Test("includes the deleted children of a nested directory until the next checkpoint")
    func nestedTombstones() throws {
        let children = (0..<320).map { "/a/b/\($0)" }
        let driver = try makeTree(["/a", "/a/b"] + children)
        driver.base.writeCheckpoint(driver.tree.freeze())
        try driver.tree.dropFrozen()
        for path in children.dropLast() { try driver.run(.delete) { $0.append(deleteRequest: path, version: -1) } }
        #expect(cost(ofCounting: "/a", driver) == 1 + 319 / 16)
    }

    @Test("includes each recursive delete of a multi")
    func removals() throws {
        let (driver, body) = (try makeTree(["/a", "/a/1", "/a/2", "/b", "/b/1"]), ByteBuilder())
        for (operation, path) in [(OpCode.removeRecursive, "/a"), (.delete, "/"), (.removeRecursive, "/b")] {
            MultiHeader(operation: operation, error: .ok).encode(into: body)
            body.append(deleteRequest: path, version: 100)
        }
        MultiHeader.end.encode(into: body)
        #expect(ScanCost.ofRemovals(.multi, body: body.bytes, &driver.tree) == 5)
    }
}
