import TestDoubles
import Testing
import ZooKeeperWire

@testable import CoreTypes
@testable import ZnodeTree

@Suite("The cursor over a view's children")
struct ViewCursorTests {
    private let parent = Array("/p".utf8)

    private func name(_ number: Int) -> [UInt8] { Array("\(10_000 + number)".utf8) }
    private func path(_ number: Int) -> String { "/p/\(10_000 + number)" }

    private func makeDriver(count: Int) throws -> TreeDriver {
        let driver = try TreeDriver()
        try driver.open()
        try driver.create("/p")
        for number in 0..<count { try driver.create(path(number)) }
        try checkpoint(driver)
        return driver
    }

    private func checkpoint(_ driver: TreeDriver) throws {
        driver.base.writeCheckpoint(driver.tree.freeze())
        try driver.tree.dropFrozen()
    }

    private func open(_ driver: TreeDriver) -> TreeView {
        driver.tree.openView(until: Tick(rawValue: 1), byteCountMax: .max)
    }

    private func delete(_ numbers: Range<Int>, _ driver: TreeDriver) throws {
        for number in numbers { try driver.run(.delete) { $0.append(deleteRequest: path(number), version: -1) } }
    }

    private func pages(_ range: ChildRange, _ view: TreeView, _ driver: TreeDriver) throws -> [[[UInt8]]] {
        var scan = ChildScan(range)
        var pages: [[[UInt8]]] = []
        while let next = scan.next {
            let page = try driver.tree.children(of: parent, next, in: view)
            pages.append(page.children.map(\.name))
            scan.add(page)
        }
        return pages
    }

    private func count(_ range: ChildRange, _ view: TreeView, _ driver: TreeDriver) throws -> [Int] {
        var rest = range
        var counts: [Int] = []
        while true {
            let part = try driver.tree.count(of: parent, rest, in: view)
            counts.append(part.count)
            guard let key = part.resumeKey else { return counts }
            rest.advance(past: key)
        }
    }

    @Test("decodes no row outside its result", arguments: [false, true], [false, true])
    func decodesOnlyResults(isDescending: Bool, hasLimit: Bool) throws {
        let driver = try makeDriver(count: 600)
        let wanted = (50..<55).map(name)
        for (index, row) in driver.base.rows.enumerated()
        where row.key.count == 13 && row.key[8] == UInt8(ascii: "1") && !wanted.contains(Array(row.key[8...])) {
            driver.base.damage(rowAt: index, flippingBitOf: 0)
        }
        try driver.tree.renewReader()
        let view = open(driver)
        let range = ChildRange(
            after: hasLimit && isDescending ? nil : name(49), before: hasLimit && !isDescending ? nil : name(55),
            limit: hasLimit ? 5 : .max, isDescending: isDescending, detail: .data)
        #expect(try pages(range, view, driver) == [isDescending ? wanted.reversed() : wanted])
        #expect(try count(ChildRange(after: name(49), before: name(55)), view, driver) == [5])
        #expect(throws: TreeFailure.self) { try count(ChildRange(after: name(49), before: name(56)), view, driver) }
    }

    @Test("ends a page or a count at its limit of work")
    func boundsWork() throws {
        let total = ViewCursor.countedCountMax + 10
        let driver = try makeDriver(count: total)
        let former = open(driver)
        #expect(try count(ChildRange(), former, driver) == [ViewCursor.countedCountMax, 10])
        #expect(try pages(ChildRange(limit: 513), former, driver).map(\.count) == [512, 1])
        try delete(0..<total - 1, driver)
        let current = open(driver)
        #expect(try pages(ChildRange(after: [0]), current, driver) == [[], [name(total - 1)]])
        // The second listing from the start begins where the first has stopped.
        #expect(try pages(ChildRange(), current, driver).count == 2)
        #expect(try pages(ChildRange(), current, driver).count == 1)
        #expect(try Array(pages(ChildRange(), former, driver).joined()) == (0..<total).map(name))
        #expect(try count(ChildRange(), former, driver).reduce(0, +) == total)
    }

    @Test("does not take a cached parent for the one that has replaced it")
    func replacedParent() throws {
        let driver = try makeDriver(count: 1)
        let child = Array(path(0).utf8)
        let first = try #require(try driver.tree.committedZnode(at: child))
        let former = open(driver)
        #expect(try driver.tree.znode(at: child, in: nil) == first)
        try delete(0..<1, driver)
        try driver.run(.delete) { $0.append(deleteRequest: "/p", version: -1) }
        let between = open(driver)
        try driver.create("/p")
        try driver.create(path(0))
        for _ in 0..<2 {
            #expect(try driver.tree.znode(at: child, in: former) == first)
            #expect(try driver.tree.committedZnode(at: child)?.stat.czxid == driver.tree.lastZxid.wireValue)
            #expect(try driver.tree.znode(at: child, in: between) == nil)
        }
    }

    @Test("skips the deleted start of a queue once, also in a view that is not current")
    func skipsHeadOnce() throws {
        let total = ViewCursor.countedCountMax + 1_000
        let driver = try makeDriver(count: total)
        try delete(0..<total - 900, driver)
        let view = open(driver)
        try delete(total - 900..<total - 890, driver)
        #expect(try pages(ChildRange(limit: 1), view, driver) == [[], [name(total - 900)]])
        #expect(try pages(ChildRange(limit: 1), view, driver) == [[name(total - 900)]])
        #expect(try pages(ChildRange(limit: 1), open(driver), driver) == [[name(total - 890)]])
        // The older view must not move the head past a child that it does not see.
        try driver.create(path(0))
        #expect(try pages(ChildRange(limit: 1), view, driver).last == [name(total - 900)])
        #expect(try pages(ChildRange(limit: 1), open(driver), driver) == [[name(0)]])
    }

    @Test("skips the deleted start of a queue whose parent's path is too long to be cached")
    func skipsHeadBelowLongPath() throws {
        let top = "/" + String(repeating: "t", count: PathCache.pathByteCountMax)
        let queue = "\(top)/queue"
        let total = ViewCursor.countedCountMax + 1_000
        let driver = try makeDriver(count: 0)
        for path in [top, queue] { try driver.create(path) }
        let items = (0..<total).map { "\(queue)/\(10_000 + $0)" }
        for item in items { try driver.create(item) }
        try checkpoint(driver)
        for item in items.dropLast(900) { try driver.run(.delete) { $0.append(deleteRequest: item, version: -1) } }
        let view = open(driver)
        func firstPage() throws -> [[UInt8]] {
            try driver.tree.children(of: Array(queue.utf8), ChildRange(limit: 1), in: view).children.map(\.name)
        }
        #expect(try firstPage() == [])
        #expect(try firstPage() == [name(total - 900)])
    }

    @Test("merges changed values that exceed one excerpt", arguments: [100, 60_000])
    func exceedsExcerpt(byteCount: Int) throws {
        let driver = try makeDriver(count: 2_000)
        let changed = 1_000..<1_040
        let value = [UInt8](repeating: 7, count: byteCount)
        for number in changed {
            try driver.run(.setData) { $0.append(setDataRequest: path(number), data: value, version: -1) }
        }
        let view = open(driver)
        var scan = ChildScan(ChildRange(after: name(989), limit: 60, detail: .data))
        while let next = scan.next { scan.add(try driver.tree.children(of: parent, next, in: view)) }
        #expect(scan.found.children.map(\.name) == (990..<1_050).map(name))
        #expect(scan.found.children.map { $0.znode?.data == value } == (990..<1_050).map(changed.contains))
    }

    @Test("frees a page's buffer at its next use if it has grown beyond the limit", arguments: [900_000, 1_100_000])
    func freesLargeBuffer(byteCount: Int) throws {
        let driver = try makeDriver(count: 1)
        try driver.create(path(1), data: [UInt8](repeating: 7, count: byteCount))
        let view = open(driver)
        let large = try driver.tree.children(of: parent, ChildRange(after: name(0), detail: .data), in: view)
        #expect(large.rows.first?.data?.count == byteCount)
        _ = try driver.tree.children(of: parent, ChildRange(limit: 1), in: view)
        let capacity = try #require(driver.tree.openGate?.caches.page.capacity)
        #expect((capacity >= byteCount) == (byteCount < ReaderCaches.keptByteCountMax))
    }

    /// With many changed children, the deltas need their sorted orders, and a page needs several excerpts.
    @Test(
        "matches a model across the store, both deltas and several views", arguments: 1...3 as ClosedRange<UInt64>,
        [1, 6])
    func matchesModel(seed: UInt64, scale: Int) throws {
        var random = SplitMix64(seed: seed)
        func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
        let driver = try makeDriver(count: 40 * scale)
        var numbers = Set(0..<40 * scale)
        var views = [(view: open(driver), numbers: numbers)]
        for _ in 0..<1_500 {
            let number = draw(60 * scale)
            if numbers.remove(number) != nil {
                try delete(number..<number + 1, driver)
            } else {
                numbers.insert(number)
                try driver.create(path(number))
            }
            if draw(40 * scale) == 0 {
                if driver.tree.frozenDelta == nil {
                    driver.base.writeCheckpoint(driver.tree.freeze())
                } else {
                    try driver.tree.dropFrozen()
                }
            }
            if draw(15 * scale) == 0 { views.append((open(driver), numbers)) }
            if views.count > 4 { driver.tree.views.close(views.remove(at: draw(5)).view) }
            let (view, seen) = views[draw(views.count)]
            let range = ChildRange(
                after: draw(3) == 0 ? nil : name(draw(40 * scale)),
                before: draw(3) == 0 ? nil : name(20 * scale + draw(40 * scale)),
                limit: 1 + draw(50), isDescending: draw(2) == 0)
            try #require(Array(try pages(range, view, driver).joined()) == range.select(from: seen.map(name)))
            let whole = ChildRange(after: range.after, before: range.before)
            try #require(try count(whole, view, driver) == [seen.map(name).count(where: whole.contains)])
        }
    }
}
