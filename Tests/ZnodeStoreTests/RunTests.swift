import CoreTypes
import Foundation
import LMDB
import PosixIO
import SnapshotFile
import SystemPackage
import TestDoubles
import TestSupport
import Testing
import ZnodeTree
import ZooKeeperWire

@testable import ZnodeStore

extension ZnodeStoreOptions {
    /// Thresholds at which a few hundred rows reach runs, partial merges and compactions of many steps.
    static var miniature: ZnodeStoreOptions {
        var options = ZnodeStoreOptions()
        options.tuning.pageCreditByteCount = 1
        options.tuning.pagesPerMergeStep = 2
        options.tuning.rowsPerMergeStep = 12
        options.tuning.bytesPerCompactionStep = 6_000
        options.tuning.combinedRunByteCounts = 0...0
        return options
    }

    /// The same thresholds, but checkpoints combine small runs up to this size.
    static func miniature(combiningUpTo byteCount: Int) -> ZnodeStoreOptions {
        var options = miniature
        options.tuning.combinedRunByteCounts = byteCount...byteCount
        return options
    }
}

/// A store of 600 children of `/dir`, with two runs that change and delete some of them.
func makeStoreWithRuns(_ directory: FilePath) throws -> StoreDriver {
    let driver = try StoreDriver(directory, options: .miniature)
    try driver.open()
    try driver.create("/dir")
    for number in 100..<700 { try driver.create("/dir/z\(number)", data: [UInt8](repeating: 1, count: 100)) }
    try driver.checkpoint()
    for round in 2...3 {
        for number in stride(from: 100, to: 700, by: 50) { try driver.set("/dir/z\(number)", [UInt8(round)]) }
        try driver.delete("/dir/z\(600 + round)")
        try driver.checkpoint(allowsRuns: true)
    }
    return driver
}

@Suite("Runs and compaction")
struct RunTests {
    @Test(
        "hold the model's rows through random checkpoints, merges, compactions and restarts", arguments: 1...4,
        [0, 3_000])
    func model(seed: UInt64, combinedByteCount: Int) throws {
        let options = ZnodeStoreOptions.miniature(combiningUpTo: combinedByteCount)
        var random = SplitMix64(seed: 0x5255_4E00 + seed)
        let directory = try ScratchDirectory("runs-model")
        var driver: StoreDriver? = try StoreDriver(directory.path, options: options)
        let model = try #require(driver?.model)
        var (mostRuns, compactionCount) = (0, 0)
        try driver?.open()
        for parent in 0..<8 { try driver?.create("/p\(parent)") }
        for round in 0..<70 {
            if round % 35 == 34 {
                let sequence = driver?.sequence ?? 0
                driver = nil
                driver = try StoreDriver(directory.path, options: options, model: model)
                driver?.sequence = sequence
            }
            let driver = try #require(driver)
            for _ in 0..<(round == 0 ? 500 : Int.random(in: 1..<25, using: &random)) { try change(driver, &random) }
            try driver.checkpoint(allowsRuns: round > 0 && round % 9 != 0)
            mostRuns = max(mostRuns, driver.store.status.runCount)
            for step in 0..<Int.random(in: 0...(2 * Int(seed) + 2), using: &random) {
                if try driver.store.maintain(compacts: step == 0 && round % 4 == 0) != nil { compactionCount += 1 }
            }
            try driver.tree.renewReader()
            try compare(driver, isThorough: round % 7 == 0, "seed \(seed) round \(round)")
        }
        let last = try #require(driver)
        while last.store.status.runCount > 0 || last.store.shape.copy != nil {
            if try last.store.maintain() != nil { compactionCount += 1 }
        }
        try compare(last, isThorough: true, "seed \(seed), merged")
        #expect(
            mostRuns >= (combinedByteCount == 0 ? 4 : 3) && compactionCount >= 1,
            "\(mostRuns) runs, \(compactionCount) compactions")
        #expect(try last.store.systemRows().filter { $0.key[0] < 97 }.map(\.key) == [StoreMarker.key])
    }

    private func change(_ driver: StoreDriver, _ random: inout SplitMix64) throws {
        let path = "/p\(Int.random(in: 0..<8, using: &random))/\(Int.random(in: 0..<60, using: &random))"
        let size = Int.random(in: 0..<25, using: &random) == 0 ? 2_500 : Int.random(in: 0..<200, using: &random)
        let data = [UInt8](repeating: UInt8.random(in: 0...255, using: &random), count: size)
        let kind = Int.random(in: 0..<8, using: &random)
        if kind < 2 { try driver.delete(path) }
        if kind > 0, try driver.create(path, kind == 7 ? .ephemeral : .persistent, data: data) != .ok {
            try driver.set(path, data)
        }
    }

    private func compare(_ driver: StoreDriver, isThorough: Bool, _ note: Comment) throws {
        let rows = driver.model.rows.map { StoredRow($0) }
        #expect(try driver.store.nodeRows() == rows, note)
        guard isThorough else { return }
        #expect(try driver.store.verify().findings == [], note)
        let system = try driver.store.systemRows().filter { $0.key[0] >= 97 }
        #expect(system == driver.model.systemRows.map { StoredRow($0) }, note)
        let (reader, buffer) = (try driver.store.makeReader(), ZnodeBuffer())
        for (prefix, children) in Dictionary(grouping: rows, by: { Array($0.key.prefix(8)) }) {
            let parent = NodeID(rawValue: prefix.reduce(0) { $0 << 8 | UInt64($1) })
            guard parent != .none else { continue }
            var listed: [StoredRow] = []
            try reader.forEachChild(of: parent, after: RawSpan()) { name, value in
                listed.append(StoredRow(key: prefix + name.copied, value: value.copied))
                return true
            }
            #expect(listed == children, note)
            var (descending, rest) = ([[UInt8]](), ChildRange(limit: 7, isDescending: true))
            while case let keys = rest.select(from: try reader.lastKeyNames(of: parent, before: rest.before, count: 7)),
                let last = keys.last
            {
                descending += keys
                rest.advance(past: last)
            }
            #expect(Set(descending.map { prefix + $0 }).isSuperset(of: children.map(\.key)), note)
            for name in (0..<60).map({ Array("\($0)".utf8) }) {
                let isFound = try reader.read(
                    parent: parent, keyName: name.span.bytes, includingLargeData: true, into: buffer)
                let expected = children.first { $0.key == prefix + name }?.value
                let checksum = expected.map { $0.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) } }
                #expect((isFound ? buffer.rowChecksum : nil) == checksum, note)
            }
        }
    }

    @Test("take scattered rows, which then copy few pages; dense rows go to the main database")
    func scattered() throws {
        let directory = try ScratchDirectory("runs-scattered")
        var options = ZnodeStoreOptions()
        options.tuning.pageCreditByteCount = 8_192
        let driver = try StoreDriver(directory.path, options: options)
        let data = [UInt8](repeating: 7, count: 100)
        try driver.open()
        for number in 0..<3_000 { try driver.create("/\(10_000 + number)", data: data) }
        try driver.checkpoint(allowsRuns: true)
        let pageCount = try driver.store.leafPageCount()
        for number in 0..<3_000 { try driver.set("/\(10_000 + number)", data) }
        try driver.checkpoint(allowsRuns: true)
        #expect(driver.store.status.runCount == 0)
        #expect(try driver.store.leafPageCount() <= pageCount + 2, "the first change of each znode splits no page")
        for number in stride(from: 0, to: 3_000, by: 30) { try driver.set("/\(10_000 + number)", data) }
        try driver.checkpoint(allowsRuns: true)
        let counts = try #require(driver.store.status.last)
        #expect(counts.deferredRowCount > 90 && counts.writtenByteCount < 10 * 4_096, "\(counts)")
    }

    @Test("are limited in number, even if the caller never merges")
    func bounded() throws {
        let directory = try ScratchDirectory("runs-bounded")
        let driver = try makeStoreWithRuns(directory.path)
        for round in 0..<50 {
            for number in [100, 350, 650] { try driver.set("/dir/z\(number)", [UInt8(round)]) }
            try driver.checkpoint(allowsRuns: true)
            #expect(driver.store.status.runCount <= RunTable.slotCount)
            if round == 30 { #expect(driver.store.shape.backlog.runs.count > MergeBacklog.runsPerPassMax) }
        }
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }

    @Test("do not change a snapshot, and raise the format version only while they exist")
    func layout() throws {
        let directory = try ScratchDirectory("runs-layout")
        let driver = try makeStoreWithRuns(directory.path)
        var (snapshots, versions): ([[UInt8]], [UInt8?]) = ([], [])
        for name in ["with", "without"] {
            _ = try driver.store.writeSnapshot(
                to: directory.file(name), origin: sampleOrigin, fileSystem: RealFileSystem())
            snapshots.append(try directory.read(name))
            versions.append(try driver.store.systemRows().first { $0.key == StoreMarker.key }?.value[8])
            while driver.store.status.runCount > 0 { _ = try driver.store.maintain() }
        }
        #expect(snapshots[0] == snapshots[1])
        #expect(versions == [2, 1])
    }

    @Test("of the golden store are read, and are written again byte for byte")
    func golden() throws {
        let path = FilePath(#filePath).removingLastComponent().appending("Golden/store-version-2.mdb")
        let (directory, other) = (try ScratchDirectory("runs-golden"), try ScratchDirectory("runs-expected"))
        let expected = try makeStoreWithRuns(other.path).store
        let isThere = try RealFileSystem().exists(path)
        if !isThere {
            let bytes = Array(try other.read("znodes.mdb").prefix(expected.usedByteCount))
            try RealFileSystem().replaceFile(path, with: bytes.span.bytes)
            Issue.record("the golden file was missing and was written: look at it before it is committed")
        }
        try directory.write(try RealFileSystem().readFile(path, byteCountMax: 1 << 24), to: "znodes.mdb")
        let driver = try StoreDriver(directory.path)
        #expect(driver.store.status.runCount == 2)
        #expect(try driver.data("/dir/z650") == [3])
        #expect(throws: TreeFailure.self) { try driver.data("/dir/z602") }
        #expect(try driver.store.verify().findings == [])
        #expect(try driver.store.systemRows() == expected.systemRows())
        #expect(try driver.store.runRows() == expected.runRows())
    }

    @Test("have filters that pass all of their keys and few others")
    func filter() {
        var random = SplitMix64(seed: 0xF117E4)
        let hashes = (0..<10_000).map { _ in random.next() }
        let filter = RunFilter(hashes: hashes)
        withExtendedLifetime(filter) {
            let passes = { filter.blocks.mayContain(RunFilter.Probe(hash: $0)) }
            let (isComplete, falseCount) = (
                hashes.allSatisfy(passes), (0..<20_000).count { _ in passes(random.next()) }
            )
            #expect(isComplete && falseCount < 60, "\(falseCount) false positives")
        }
    }

    @Test("keep their filters intact for an old reader, while newer runs replace them")
    func sharedFilters() throws {
        let directory = try ScratchDirectory("runs-banks")
        let driver = try makeStoreWithRuns(directory.path)
        let (old, buffer) = (try driver.store.makeReader(), ZnodeBuffer())
        let parent = try #require(try driver.tree.znode(at: Array("/dir".utf8).span.bytes)).id
        for round in 1...45 {
            let paths = stride(from: 100 + round + 3, to: 700, by: 50).map { "/dir/z\($0)" }
            for path in paths { try driver.set(path, [UInt8(round)]) }
            try driver.checkpoint(allowsRuns: true)
            for path in paths { #expect(try driver.data(path) == [UInt8(round)]) }
        }
        for number in stride(from: 100, to: 700, by: 50) {
            let name = Array("z\(number)".utf8)
            #expect(try old.read(parent: parent, keyName: name.span.bytes, includingLargeData: true, into: buffer))
            #expect(buffer.data.copied == [3])
        }
        #expect(try driver.store.verify().findings == [])
    }

    @Test("return the space of deleted znodes, while an old reader and a hard link keep the old file")
    func space() throws {
        let directory = try ScratchDirectory("runs-space")
        var options = ZnodeStoreOptions.miniature
        options.tuning.bytesPerCompactionStep = 100_000
        let driver = try StoreDriver(directory.path, options: options)
        try driver.open()
        for number in 0..<200 { try driver.create("/\(number)", data: [UInt8](repeating: 7, count: 40_000)) }
        try driver.checkpoint()
        #expect(!driver.store.isWorthCompacting)
        var old: (any ZnodeBaseReader)? = try driver.store.makeReader()
        for number in 20..<200 { try driver.delete("/\(number)") }
        try driver.checkpoint()
        try directory.link("znodes.mdb", as: "backup")
        let before = try directory.read("backup")
        #expect(driver.store.isWorthCompacting)
        #expect(try driver.store.compact().byteCount < before.count / 8)
        try driver.tree.renewReader()
        _ = try driver.store.maintain()
        let name = Array("199".utf8)
        #expect(
            try old?.read(parent: .root, keyName: name.span.bytes, includingLargeData: true, into: ZnodeBuffer())
                == true)
        old = nil
        while driver.store.shape.retiredByteCount > 0 { _ = try driver.store.maintain() }
        #expect(try directory.read("backup") == before)
        #expect(try directory.fileSystem.list(directory.path).sorted() == ["backup", "znodes.mdb"])
        #expect(#expect(throws: StoreError.self) { try ZnodeStore.open(directory.path) }?.kind == .inUse)
        #expect(try driver.store.verify().findings == [])
    }

    @Test("compact once when scattered deletions leave pages mostly empty", arguments: [100, 1_000])
    func sparsePages(dataByteCount: Int) throws {
        let directory = try ScratchDirectory("runs-sparse")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        let paths = (10_000..<10_000 + 1_000_000 / dataByteCount).map { "/\($0)" }
        for path in paths { try driver.create(path, data: [UInt8](repeating: 7, count: dataByteCount)) }
        try driver.checkpoint()
        let before = driver.store.usedByteCount
        // Small checkpoints reuse their pages, so the file has few free pages.
        for (index, path) in paths.enumerated() {
            if !index.isMultiple(of: 3) { try driver.delete(path) }
            if index.isMultiple(of: paths.count / 20) { try driver.checkpoint() }
        }
        try driver.checkpoint()
        #expect(driver.store.isWorthCompacting)
        _ = try driver.store.compact()
        #expect(!driver.store.isWorthCompacting)
        #expect(driver.store.usedByteCount < before / 2)
    }

    @Test("return the space behind tombstones without waiting for the merge")
    func spaceBehindTombstones() throws {
        let directory = try ScratchDirectory("runs-tombstones")
        var options = ZnodeStoreOptions()
        options.tuning.pageCreditByteCount = 0
        let driver = try StoreDriver(directory.path, options: options)
        try driver.open()
        let paths = (10_000..<13_000).map { "/\($0)" }
        for path in paths { try driver.create(path, data: [UInt8](repeating: 7, count: 400)) }
        try driver.checkpoint()
        for (index, path) in paths.enumerated() where !index.isMultiple(of: 10) { try driver.delete(path) }
        try driver.checkpoint(allowsRuns: true)
        #expect(driver.store.status.runCount == 1)
        #expect(driver.store.isWorthCompacting)
    }

    @Test("take only scattered deletions, whose tombstones count towards a list and a compaction step")
    func tombstoneCost() throws {
        let directory = try ScratchDirectory("runs-tombstone-cost")
        var options = ZnodeStoreOptions()
        (options.tuning.pageCreditByteCount, options.tuning.bytesPerCompactionStep) = (8_192, 1_000)
        options.tuning.combinedRunByteCounts = 0...0
        let (driver, root) = (try StoreDriver(directory.path, options: options), Array("/".utf8))
        try driver.open()
        for number in 1_000..<3_000 { try driver.create("/\(number)", data: [UInt8](repeating: 7, count: 100)) }
        try driver.checkpoint()
        for number in 2_000..<3_000 { try driver.delete("/\(number)") }
        try driver.checkpoint(allowsRuns: true)
        #expect(driver.store.status.runCount == 0)
        for round in 0..<25 {
            for number in stride(from: 1_000 + round, to: 2_000, by: 25) { try driver.delete("/\(number)") }
            try driver.checkpoint(allowsRuns: true)
        }
        let cost = ScanCost.ofListing(root.span.bytes, isRecursive: false, &driver.tree)
        #expect(cost > 800, "the root has one child, and its other rows are tombstones")
        let skippedCount = try driver.store.makeReader().forEachChild(
            of: .root, after: RawSpan(), end: Array("1100".utf8)
        ) { _, _ in true }
        #expect((1...100).contains(skippedCount), "only the tombstones before the bound that are not merged yet")
        let compaction = try Compaction(of: driver.store.file, in: directory.path, options)
        try compaction.step(driver.store.file)
        #expect(compaction.position.section == .nodes)
    }

    @Test("keep large values packed when they are overwritten", arguments: [10, 60_000, 100_000, 150_000])
    func overwrittenValues(formerByteCount: Int) throws {
        let directory = try ScratchDirectory("runs-overwritten")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        for number in 0..<20 { try driver.create("/\(number)", data: [UInt8](repeating: 7, count: formerByteCount)) }
        try driver.create("/last", data: [UInt8](repeating: 7, count: 5_000))
        try driver.checkpoint()
        for number in 0..<20 { try driver.set("/\(number)", [UInt8](repeating: 8, count: 100_000)) }
        try driver.checkpoint()
        #expect(try driver.store.verify().findings == [])
        let live = driver.store.shape.liveByteCount
        _ = try driver.store.compact()
        #expect(live < driver.store.shape.liveByteCount / 8 * 9)
    }

    @Test("do not replace the file if a row or a chunk was lost", arguments: [false, true])
    func lostRow(isChunk: Bool) throws {
        let directory = try ScratchDirectory("runs-lost-row")
        let driver = try makeStoreWithRuns(directory.path)
        try driver.create("/large", data: [UInt8](repeating: 7, count: 9_000))
        try driver.checkpoint()
        let file = driver.store.file
        let database = isChunk ? file.databases.chunks : file.databases.nodes
        let key = try #require(try driver.store.rows(database).last).key
        var transaction = try file.beginWriting()
        try transaction.remove(database, key.span.bytes)
        try transaction.commit()
        #expect(#expect(throws: StoreError.self) { try driver.store.compact() }?.kind == .damaged)
        #expect(driver.store.file === file)
        #expect(try directory.fileSystem.list(directory.path) == ["znodes.mdb"])
    }
}

extension ZnodeStore {
    fileprivate var isWorthCompacting: Bool { shape.usedByteCount > shape.packedByteCount * 9 / 5 }

    func runRows() throws -> [[StoredRow]] { try file.runDatabases.map { try rows($0) } }
}

extension ScratchDirectory {
    fileprivate func link(_ name: String, as other: String) throws {
        try FileManager.default.linkItem(atPath: file(name).string, toPath: file(other).string)
    }
}
