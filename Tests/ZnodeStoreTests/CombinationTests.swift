import CoreTypes
import LMDB
import PosixIO
import SystemPackage
import TestDoubles
import TestSupport
import Testing
import ZnodeTree

@testable import ZnodeStore

@Suite("Combinations of runs")
struct CombinationTests {
    /// A compacted store that is too large for a few writes to pay for a merge.
    private func makeDriver(_ directory: ScratchDirectory, options: ZnodeStoreOptions = .init()) throws -> StoreDriver {
        let driver = try StoreDriver(directory.path, options: options)
        try driver.open()
        try driver.create("/old")
        for number in 0..<100 { try driver.create("/large\(number)", data: [UInt8](repeating: 7, count: 40_000)) }
        try driver.checkpoint()
        try driver.store.compact()
        return driver
    }

    private func settle(_ driver: StoreDriver) throws {
        while driver.store.shape.backlog.isDue { try driver.store.perform(.merge) }
        try driver.tree.renewReader()
    }

    @Test("keep the runs of a light load few, and rewrite no partition")
    func lightLoad() throws {
        let directory = try ScratchDirectory("combination-light")
        let driver = try makeDriver(directory)
        let partitions = driver.store.tables.manifest.partitions.map(\.table)
        for round in 0..<70 {
            try driver.create("/\(round)", data: [UInt8](repeating: 7, count: 900))
            try driver.checkpoint()
            try settle(driver)
            #expect(driver.store.status.runCount <= 16)
        }
        #expect(driver.store.tables.manifest.partitions.map(\.table) == partitions)
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }

    @Test("keep a tombstone only while it hides a row")
    func tombstones() throws {
        let directory = try ScratchDirectory("combination-tombstones")
        let driver = try makeDriver(directory)
        try driver.delete("/old")
        for round in 0..<8 {
            if round < 7 { try driver.create("/\(round)") }
            try driver.delete("/\(round - 1)")
            try driver.checkpoint()
        }
        try settle(driver)
        let count = try driver.store.makeReader().tombstoneCount(below: .root, after: RawSpan(), countMax: 9) { _ in
            true
        }
        #expect(driver.store.status.runCount == 1 && count == 1)
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }

    /// A store whose combination of eight runs has done one of many steps.
    private func makeCombiningDriver(_ directory: ScratchDirectory) throws -> StoreDriver {
        var options = ZnodeStoreOptions()
        options.tuning.tableByteCountMin = 30_000
        let driver = try StoreDriver(directory.path, options: options)
        try driver.open()
        for round in 0..<9 {
            for number in 0..<150 {
                try driver.create("/\(number)-\(round)", data: [UInt8](repeating: 7, count: number == 0 ? 9_000 : 400))
            }
            try driver.checkpoint()
        }
        try driver.store.perform(.merge)
        #expect(try directory.tableNames().count == driver.store.tables.files.count + 1)
        return driver
    }

    @Test("have valid checksums on the disk, although LMDB reuses the pages of earlier steps")
    func checksums() throws {
        let directory = try ScratchDirectory("combination-checksums")
        let driver = try makeCombiningDriver(directory)
        var stepCount = 0
        while driver.store.status.runCount > 2 {
            try driver.store.perform(.merge)
            stepCount += 1
        }
        let reopened = try ZnodeStore.open(directory.path)
        #expect(stepCount > 10 && reopened.tables.manifest.baseByteCount == 0)
        #expect(try reopened.verify().findings == [])
        #expect(try reopened.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }

    @Test("fail if the disk changes their file between two steps")
    func changedFile() throws {
        let directory = try ScratchDirectory("combination-changed")
        let driver = try makeCombiningDriver(directory)
        let listed = driver.store.tables.files.map(\.path)
        let name = try #require(try directory.tableNames().first { !listed.contains(directory.file($0).string) })
        let byte: [UInt8] = [0xA5]
        try RealFileSystem().open(directory.file(name), .write).write(byte.span.bytes, at: 3 * 4_096 + 4_000)
        #expect(throws: StoreError.self) { try driver.store.perform(.merge) }
        try settle(driver)
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }

    enum Ending: CaseIterable { case cancellation, compaction, restart }

    @Test("leave no file and lose no row if they end early", arguments: Ending.allCases)
    func unfinished(ending: Ending) throws {
        let directory = try ScratchDirectory("combination-unfinished")
        let driver = try makeCombiningDriver(directory)
        var store = driver.store
        switch ending {
        case .cancellation: #expect(throws: StoreError.self) { try store.perform(.merge) { _ in false } }
        case .compaction: try store.compact()
        case .restart: store = try ZnodeStore.open(directory.path)
        }
        #expect(try directory.tableNames().count == store.tables.files.count)
        #expect(try store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }
}
