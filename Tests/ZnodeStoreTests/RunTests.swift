import CoreTypes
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
        options.tuning.tableByteCountMin = 6_000
        options.tuning.combinedRunCount = TableSet.runCountMax + 1
        return options
    }

    /// The same thresholds, but a few runs are combined, in several steps.
    static var miniatureWithCombinations: ZnodeStoreOptions {
        var options = miniature
        options.tuning.combinedRunCount = 2
        return options
    }
}

/// A store of 600 children of `/dir`, with two runs that change and delete some of them.
func makeStoreWithRuns(_ directory: FilePath, tableByteCount: Int = 12_000) throws -> StoreDriver {
    var options = ZnodeStoreOptions.miniature
    options.tuning.tableByteCountMin = tableByteCount
    let driver = try StoreDriver(directory, options: options)
    try driver.open()
    try driver.create("/dir")
    for number in 100..<700 { try driver.create("/dir/z\(number)", data: [UInt8](repeating: 1, count: 100)) }
    try driver.checkpoint()
    try driver.store.compact()
    for round in 2...3 {
        for number in stride(from: 100, to: 700, by: 50) { try driver.set("/dir/z\(number)", [UInt8(round)]) }
        try driver.delete("/dir/z\(600 + round)")
        try driver.checkpoint()
    }
    return driver
}

@Suite("Runs and compaction")
struct RunTests {
    @Test(
        "hold the model's rows through random checkpoints, merges, compactions and restarts", arguments: 1...4,
        [false, true])
    func model(seed: UInt64, combines: Bool) throws {
        let options: ZnodeStoreOptions = combines ? .miniatureWithCombinations : .miniature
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
            try driver.checkpoint()
            mostRuns = max(mostRuns, driver.store.status.runCount)
            for _ in 0..<Int.random(in: 0...Int(seed) + (combines ? 8 : 2), using: &random) {
                if try driver.store.perform(round % 4 == 0 ? .compact : .merge).compaction != nil {
                    compactionCount += 1
                }
            }
            try driver.tree.renewReader()
            try compare(driver, isThorough: round % 7 == 0, "seed \(seed) round \(round)")
        }
        let last = try #require(driver)
        while last.store.status.runCount > 0 { try last.store.perform(.merge) }
        try compare(last, isThorough: true, "seed \(seed), merged")
        #expect(
            mostRuns >= (combines ? 3 : 4) && compactionCount >= 1,
            "\(mostRuns) runs, \(compactionCount) compactions")
        #expect(try directory.tableNames().count == last.store.tables.files.count)
    }

    @Test("know by how much a compaction enlarges the store before it drops them")
    func growth() throws {
        let directory = try ScratchDirectory("runs-growth")
        let driver = try makeStoreWithRuns(directory.path, tableByteCount: 200_000)
        // Two of these do not fit in a page, so the files are much larger than the rows.
        for number in 100..<700 {
            try driver.create("/dir/z\(number)+", data: [UInt8](repeating: 1, count: 2_100))
            if number % 200 == 99 { try driver.checkpoint() }
        }
        let start = driver.store.shape
        var largest = start.usedByteCount
        while try driver.store.perform(.compact).compaction == nil {
            largest = max(largest, driver.store.shape.usedByteCount)
        }
        #expect(start.unmergedByteCount > 600 * 2_100 && driver.store.shape.unmergedByteCount == 0)
        #expect(largest - start.usedByteCount <= start.unmergedByteCount / 10 * 11)
    }

    private func change(_ driver: StoreDriver, _ random: inout SplitMix64) throws {
        let path = "/p\(Int.random(in: 0..<8, using: &random))/\(Int.random(in: 0..<60, using: &random))"
        let size =
            Int.random(in: 0..<25, using: &random) == 0
            ? Int.random(in: 1_000..<9_000, using: &random) : Int.random(in: 0..<200, using: &random)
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
        let system = try driver.store.systemRows()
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

    @Test("are limited in number, even if the caller never merges")
    func bounded() throws {
        let directory = try ScratchDirectory("runs-bounded")
        let driver = try makeStoreWithRuns(directory.path)
        for round in 0..<70 {
            for number in [100, 350, 650] { try driver.set("/dir/z\(number)", [UInt8(round)]) }
            try driver.checkpoint()
            #expect(driver.store.status.runCount <= TableSet.runCountMax)
            if round == 55 { #expect(driver.store.shape.backlog.overdueByteCount > 0) }
        }
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }

    @Test("return each large value after repeated reads and overwrites")
    func largeValues() throws {
        let directory = try ScratchDirectory("runs-large")
        let driver = try StoreDriver(directory.path)
        var random = SplitMix64(seed: 0x1A26E)
        var values = (0..<6).map { [UInt8](repeating: $0, count: 5_000) }
        try driver.open()
        for (number, value) in values.enumerated() { try driver.create("/\(number)", data: value) }
        for round: UInt8 in 10..<30 {
            try driver.checkpoint()
            for number in (0..<8).map({ _ in Int.random(in: values.indices, using: &random) }) {
                #expect(try driver.data("/\(number)") == values[number])
            }
            values[Int(round) % 6] = [UInt8](repeating: round, count: 5_000)
            try driver.set("/\(Int(round) % 6)", values[Int(round) % 6])
        }
    }

    @Test("do not change a snapshot")
    func layout() throws {
        let directory = try ScratchDirectory("runs-layout")
        let driver = try makeStoreWithRuns(directory.path)
        var snapshots: [[UInt8]] = []
        for name in ["with", "without"] {
            _ = try driver.store.writeSnapshot(
                to: directory.file(name), origin: sampleOrigin, fileSystem: RealFileSystem())
            snapshots.append(try directory.read(name))
            try driver.store.compact()
        }
        #expect(snapshots[0] == snapshots[1])
    }

    @Test("have filters that pass all of their keys and few others", arguments: [0, 1_100_000])
    func filter(byteCountMax: Int) {
        var random = SplitMix64(seed: 0xF117E4)
        let hashes = (0..<10_000).map { _ in random.next() }
        var builder = RunFilterBuilder(filterByteCountMax: byteCountMax)
        for hash in hashes { builder.add(hash) }
        let filter = builder.makeFilter()
        #expect(filter.bytes.byteCount <= 4 * hashes.count)
        withExtendedLifetime(filter) {
            let passes = { filter.blocks.mayContain(RunFilter.Probe(hash: $0)) }
            let (isComplete, falseCount) = (
                hashes.allSatisfy(passes), (0..<20_000).count { _ in passes(random.next()) }
            )
            #expect(isComplete && falseCount < 60, "\(falseCount) false positives")
        }
    }

    @Test("are merged only into the partitions that they change, and no finished table is modified")
    func untouchedPartitions() throws {
        let directory = try ScratchDirectory("runs-untouched")
        let driver = try makeStoreWithRuns(directory.path, tableByteCount: 6_000)
        try driver.store.compact()
        let before = try directory.tableNames().map { ($0, try directory.read($0)) }
        try driver.set("/dir/z300", [9])
        try driver.checkpoint()
        try driver.store.compact()
        // The other partition has the meta row.
        #expect(before.count > 8 && before.count { (try? directory.read($0)) == $1 } == before.count - 2)
    }

    @Test("return the space of deleted znodes, once no reader has the old tables", arguments: [400, 40_000])
    func space(dataByteCount: Int) throws {
        let directory = try ScratchDirectory("runs-space")
        var options = ZnodeStoreOptions()
        options.tuning.tableByteCountMin = 200_000
        let driver = try StoreDriver(directory.path, options: options)
        let store = driver.store
        let numbers = 0..<1_200_000 / dataByteCount
        try driver.open()
        for number in numbers { try driver.create("/\(number)", data: [UInt8](repeating: 7, count: dataByteCount)) }
        try driver.checkpoint()
        let before = try store.compact().byteCount
        var old: (any ZnodeBaseReader)? = try store.makeReader()
        for number in numbers where number % 10 != 0 { try driver.delete("/\(number)") }
        try driver.checkpoint()
        #expect(store.shape.packedByteCount < before / 5)
        while store.shape.backlog.isDue { try store.perform(.merge) }
        #expect(store.usedByteCount < before / 4 && store.tables.files.count <= 3)
        try driver.tree.renewReader()
        try store.perform(.release)
        #expect(store.shape.retiredByteCount == before)
        let name = Array("19".utf8)
        let isFound = try old?.read(
            parent: .root, keyName: name.span.bytes, includingLargeData: true, into: ZnodeBuffer())
        old = nil
        try store.perform(.release)
        #expect(isFound == true && store.shape.retiredByteCount == 0)
    }

    @Test("are merged when values have shrunk")
    func shrinkage() throws {
        let directory = try ScratchDirectory("runs-shrinkage")
        let driver = try StoreDriver(directory.path)
        try driver.open()
        for number in 0..<900 { try driver.create("/\(number)", data: [UInt8](repeating: 7, count: 1_000)) }
        try driver.checkpoint()
        let before = try driver.store.compact().byteCount
        for number in 0..<300 { try driver.set("/\(3 * number)", []) }
        try driver.checkpoint()
        #expect(driver.store.shape.backlog.isDue && driver.store.shape.packedByteCount < before * 3 / 4)
    }

    @Test("count their tombstones towards the cost of a list, and towards the limit of a merge step")
    func tombstoneCost() throws {
        let directory = try ScratchDirectory("runs-tombstone-cost")
        let driver = try StoreDriver(directory.path, options: .miniature)
        let root = Array("/".utf8)
        try driver.open()
        for number in 1_000..<2_000 { try driver.create("/\(number)", data: [UInt8](repeating: 7, count: 100)) }
        try driver.checkpoint()
        for number in 1_000..<2_000 { try driver.delete("/\(number)") }
        try driver.checkpoint()
        let cost = ScanCost.ofListing(root.span.bytes, isRecursive: false, &driver.tree)
        var tombstoneCount = 0
        try driver.store.makeReader().forEachRow(below: .root, after: RawSpan(), before: nil) { _, value in
            if value.isEmpty { tombstoneCount += 1 }
            return tombstoneCount < 100
        }
        #expect(cost >= 1_000 && tombstoneCount == 100)
        try driver.store.perform(.merge)
        #expect(driver.store.status.runCount == 2)
    }

    @Test("of a temporary store have no names")
    func temporary() throws {
        let directory = try ScratchDirectory("runs-temporary")
        let driver = try makeStoreWithRuns(directory.path)
        try driver.store.makeTemporary()
        try driver.set("/dir/z300", [9])
        try driver.checkpoint()
        try driver.store.compact()
        #expect(try directory.fileSystem.list(directory.path) == [])
        #expect(try driver.store.nodeRows() == driver.model.rows.map { StoredRow($0) })
    }
}
