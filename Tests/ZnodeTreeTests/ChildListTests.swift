import CoreTypes
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("The cache of child lists")
struct ChildListTests {
    private let driver: TreeDriver
    private let path = Array("/q".utf8)

    init() throws {
        driver = try TreeDriver()
        try driver.open()
        try driver.create("/q")
    }

    private func delete(_ name: String) throws {
        try driver.run(.delete) { $0.append(deleteRequest: "/q/" + name, version: -1) }
    }

    private func checkpoint() throws {
        driver.base.writeCheckpoint(driver.tree.freeze())
        try driver.tree.dropFrozen()
    }

    private func cached() throws -> [String]? {
        try CachedLists.list(at: path.span.bytes, identities: RawSpan(), &driver.tree)?.names.names(in: ChildRange())
            .map { String(decoding: $0, as: UTF8.self) }
    }

    @Test("follows creates, deletes and failed multis without another scan", arguments: 1...3 as ClosedRange<UInt64>)
    func changes(seed: UInt64) throws {
        var (random, names) = (SplitMix64(seed: seed), Set(["0"]))
        try driver.create("/q/0")
        #expect(try driver.children("/q") == ["0"])
        for _ in 0..<600 {
            let name = String(repeating: "\(random.next() % 12)", count: [1, 2, 600][Int(random.next() % 3)])
            if random.next() % 4 == 0 {
                try driver.run(.multi) { body in
                    for path in ["/q/" + name, "/missing/child"] {
                        MultiHeader(operation: .create, error: .ok).encode(into: body)
                        body.append(createRequest: path, data: [])
                    }
                    MultiHeader.end.encode(into: body)
                }
            } else if names.insert(name).inserted {
                try driver.create("/q/" + name)
            } else {
                try delete(names.remove(name) ?? "")
            }
            if random.next() % 50 == 0 { try checkpoint() }
            if random.next() % 8 == 0 { #expect(try cached() == names.sorted()) }
        }
    }

    @Test("takes over a list that was read from a view while the children changed")
    func backgroundRead() throws {
        for name in ["a", "b"] { try driver.create("/q/" + name) }
        let view = try SubtreeView(of: &driver.tree, directory: path.span.bytes, for: RawSpan())
        CachedLists.expect(path.span.bytes, &driver.tree)
        try delete("a")
        try driver.create("/q/c")
        try view.read {
            try $0.getChildren(path.span.bytes, identities: RawSpan(), withStat: false, into: ByteBuilder())
        }
        #expect(try cached() == nil)
        view.passLists(to: &driver.tree)
        #expect(try cached() == ["b", "c"])
    }

    @Test("is filled by a page of a drained queue, after which a list costs nothing for the deleted children")
    func drainedQueue() throws {
        for number in 100..<420 { try driver.create("/q/\(number)") }
        try checkpoint()
        for number in 100..<420 where number % 100 != 0 { try delete("\(number)") }
        #expect(ScanCost.ofNames(path.span.bytes, &driver.tree) == 316 / 16)
        _ = try driver.tree.forEachChild(of: path.span.bytes, identities: RawSpan(), after: []) { _ in true }
        var page: [[UInt8]] = []
        _ = try driver.tree.forEachChild(of: path.span.bytes, identities: RawSpan(), after: Array("150".utf8)) {
            child in
            page.append([UInt8](copying: child.name))
            return page.count < 2
        }
        #expect(page == [Array("200".utf8), Array("300".utf8)])
        #expect(ScanCost.ofNames(path.span.bytes, &driver.tree) == 0)
    }

    @Test("stays within its budget, and drops a list that nobody reads")
    func budget() throws {
        driver.tree.lists.byteCountMax = 8_000
        for number in 0..<100 {
            for suffix in ["", "/child"] { try driver.create("/q/\(number)" + suffix) }
            #expect(try driver.children("/q/\(number)") == ["child"])
            #expect((1...8_000).contains(driver.tree.lists.byteCount))
        }
        driver.tree.lists = ChildListCache()
        #expect(try driver.children("/q").count == 100)
        for _ in 0...ChildListCache.changeCountMax { try driver.create("/q/n", .persistentSequential) }
        #expect(driver.tree.lists.byteCount == 0)
    }
}
