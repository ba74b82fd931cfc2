import CoreTypes
import LMDB
import TestDoubles
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

@Suite("Combining small runs")
struct CombinedRunTests {
    /// Opens the store of `makeStoreWithRuns`, whose two runs have 13 rows each.
    private func reopen(_ directory: ScratchDirectory, combiningUpTo byteCount: Int) throws -> StoreDriver {
        let (model, sequence) = try {
            let first = try makeStoreWithRuns(directory.path)
            return (first.model, first.sequence)
        }()
        let driver = try StoreDriver(directory.path, options: .miniature(combiningUpTo: byteCount), model: model)
        driver.sequence = sequence
        return driver
    }

    /// Changes twelve znodes in different pages, and returns the number of runs afterwards.
    private func checkpoint(_ driver: StoreDriver, offset: Int) throws -> Int {
        for number in stride(from: 100 + offset, to: 700, by: 50) { try driver.set("/dir/z\(number)", [UInt8(offset)]) }
        try driver.checkpoint(allowsRuns: true)
        return driver.store.status.runCount
    }

    @Test("four checkpoints of one size share a run, unless it would exceed the limit", arguments: [1_000, 1_000_000])
    func counts(byteCountMax: Int) throws {
        let directory = try ScratchDirectory("runs-combined")
        let driver = try reopen(directory, combiningUpTo: byteCountMax)
        let counts = try (10..<18).map { try checkpoint(driver, offset: $0) }
        #expect(counts == (byteCountMax == 1_000 ? Array(3...10) : [2, 2, 2, 3, 3, 3, 3, 4]))
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
        #expect(try driver.store.verify().findings == [])
    }

    @Test("a partly merged run keeps its tombstones, takes the newer rows, and is then merged completely")
    func partlyMerged() throws {
        let directory = try ScratchDirectory("runs-combined-merge")
        let driver = try reopen(directory, combiningUpTo: 1_000_000)
        for _ in 0..<2 { _ = try driver.store.maintain() }
        try driver.set("/dir/z650", [9])
        #expect(try checkpoint(driver, offset: 10) == 2)
        let expected = driver.model.rows.map { StoredRow($0) }
        #expect(try driver.store.nodeRows() == expected)
        while driver.store.status.runCount > 0 { _ = try driver.store.maintain() }
        #expect(try driver.store.nodeRows() == expected)
    }

    @Test("checkpoints that repeat the same keys add runs, so that the merge advances")
    func repeatedKeys() throws {
        let directory = try ScratchDirectory("runs-combined-repeated")
        let driver = try reopen(directory, combiningUpTo: 1_000_000)
        #expect(try (0..<4).map { _ in try checkpoint(driver, offset: 10) } == [2, 3, 4, 5])
    }

    @Test("an old reader keeps the rows of a run that was replaced in the same database")
    func oldReader() throws {
        let directory = try ScratchDirectory("runs-combined-reader")
        let driver = try reopen(directory, combiningUpTo: 1_000_000)
        let (old, buffer, name) = (try driver.store.makeReader(), ZnodeBuffer(), Array("z650".utf8))
        let parent = try #require(try driver.tree.znode(at: Array("/dir".utf8).span.bytes)).id
        try driver.set("/dir/z650", [9])
        #expect(try checkpoint(driver, offset: 10) == 2)
        #expect(try old.read(parent: parent, keyName: name.span.bytes, includingLargeData: true, into: buffer))
        #expect(buffer.data.copied == [3])
        #expect(try driver.data("/dir/z650") == [9])
    }

    @Test(
        "a run with a corrupt or lost row is not rewritten, so verification still finds it", arguments: [true, false])
    func corrupt(isLost: Bool) throws {
        let directory = try ScratchDirectory("runs-combined-corrupt")
        let driver = try reopen(directory, combiningUpTo: 1_000_000)
        let newest = try #require(try StoreView(driver.store.file).runs?.databases.first)
        let row = try #require(try driver.store.rows(newest).last)
        let (key, value) = (row.key, row.value.map { ~$0 })
        var transaction = try driver.store.file.beginWriting()
        try transaction.remove(newest, key.span.bytes)
        if !isLost { try transaction.put(newest, key.span.bytes, value.span.bytes) }
        try transaction.commit()
        #expect(try checkpoint(driver, offset: 10) == 3)
        #expect(try driver.store.verify().findings != [])
    }
}
